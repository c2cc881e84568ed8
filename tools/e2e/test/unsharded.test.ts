// A cluster without sharding serves database 0 as one server on every port of every host, and keeps its only shard.
import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { getProxy, startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT = { timeoutMs: 60_000 };
const WRITE = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])";
const READ = "return redis.call('EXISTS', KEYS[1], KEYS[2])";

const running = useCluster(() => startIdleCluster({ shards: 1, sharding: false, spareProxies: 1 }));

async function send(address: string | null, ...command: string[]) {
  await using client = await RawClient.connect(address ?? '');
  return await client.command(...command);
}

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
    expect(await replica.command('EVAL', WRITE, '2', 'a', 'b')).toHaveProperty('value', 4);
    expect(await spare.command('EVAL', WRITE, '2', 'a', 'b')).toHaveProperty('value', 5);

    await broker.changeClusterConfig(name, { sharding: true });
    for (const client of [replica, spare])
      expect(await client.command('EVAL', WRITE, '2', 'a', 'b')).toHaveProperty('type', 'integer');
  },
);
