// A cluster without sharding serves database 0 as one server on every port of every host, and keeps its only shard.
import { planAction } from '@undermoon/admin';
import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { getProxy, startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT = { timeoutMs: 60_000 };
const WRITE = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])";
const READ = "return redis.call('EXISTS', KEYS[1], KEYS[2])";

const running = useCluster(() => startIdleCluster({ shards: 1, sharding: false, spareProxies: 2 }));

async function send(address: string | null, ...command: string[]) {
  await using client = await RawClient.connect(address ?? '');
  return await client.command(...command);
}

it(
  'names the scripts that a second shard would refuse or slow down',
  { timeout: 120_000 },
  async () => {
    const { adminOptions, brokerClient: broker, name, proxies } = running();
    const address = proxies[0]!.standaloneAddress;
    await until('it serves', async () => (await send(address, 'GET', 'a')).type !== 'error', WAIT);
    const move = "redis.call('RPOPLPUSH', KEYS[1], KEYS[2])";
    const calls = [
      [move, '2', 'mail:todo', 'mail:done'],
      [`${move} -- placed`, '2', 'rq:todo', 'rq:done'],
      [READ, '2', 'film:a', 'film:b'],
      ["return redis.call('GET', KEYS[1] .. ':cost')", '1', 'limit:17:calls'],
      ["return redis.call('DBSIZE')", '0'],
    ];
    for (const key of ['mail:todo', 'mail:done', 'rq:todo', 'rq:done'])
      await send(address, 'RPUSH', key, 'a', 'b');
    for (const key of ['film:a', 'film:b']) await send(address, 'SETBIT', key, '40000000', '1');
    for (const call of calls) await send(address, 'EVAL', ...call);
    await broker.changeClusterConfig(name, { sharding: true });
    const action = { kind: 'scale', cluster: name, shards: 2 } as const;
    const { warnings = [] } = await planAction({ ...adminOptions, action });
    await broker.changeClusterConfig(name, { sharding: false });
    await send(address, 'FLUSHDB');
    expect(warnings.filter((warning) => /script/i.test(warning))).toEqual([
      expect.stringMatching(/^Script [\da-f]{40} would be refused, for a command on all keys/),
      expect.stringMatching(/refused, for having to copy "film:b" .* prefix add demo film:"/),
      expect.stringMatching(/would copy "mail:done" .* prefix add demo mail:"/),
      expect.stringMatching(
        /undeclared keys along with "limit:17:calls".* prefix add demo limit:"/,
      ),
    ]);
  },
);

it(
  'serves scripts on members and spares, and through a failover',
  { timeout: 120_000 },
  async () => {
    const cluster = running();
    const { brokerClient: broker, name, proxies } = cluster;
    for (const { standaloneAddress, readerAddress } of proxies) {
      await until(
        `${standaloneAddress} serves`,
        async () => (await send(standaloneAddress, 'GET', 'a')).type !== 'error',
        WAIT,
      );
      expect(await send(standaloneAddress, 'EVAL', WRITE, '2', 'a', 'b')).toHaveProperty(
        'type',
        'integer',
      );
      await until(
        `${readerAddress} runs the script`,
        async () => (await send(readerAddress, 'EVAL', READ, '2', 'a', 'b')).type === 'integer',
        WAIT,
      );
    }
    await expect(broker.changeShape(name, { shards: 2 })).rejects.toThrow('sharding true');

    const nodes = (await broker.cluster(name))?.nodes ?? [];
    const master = getProxy(cluster, nodes.find(({ slots }) => slots.length > 0)?.proxyAddress);
    const others = proxies.filter((proxy) => proxy !== master);
    const lookup = ['SENTINEL', 'GET-MASTER-ADDR-BY-NAME', `${name}-db0`];
    expect(await send(others[0]!.sentinelAddress, ...lookup)).toMatchObject({
      items: master.standaloneAddress.split(':').map((part) => ({ value: Buffer.from(part) })),
    });
    await using replica = await RawClient.connect(others[0]!.standaloneAddress);
    await using spare = await RawClient.connect(others[1]!.standaloneAddress);
    await cluster.killHost(master, WAIT);
    expect(await replica.command('EVAL', WRITE, '2', 'a', 'b')).toHaveProperty('value', 5);
    expect(await spare.command('EVAL', WRITE, '2', 'a', 'b')).toHaveProperty('value', 6);

    await broker.changeClusterConfig(name, { sharding: true });
    for (const client of [replica, spare])
      expect(await client.command('EVAL', WRITE, '2', 'a', 'b')).toHaveProperty('type', 'integer');
  },
);
