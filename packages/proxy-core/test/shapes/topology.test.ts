import { getAddressPort, parseNodeAddress } from '@undermoon/cluster-meta';
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { expect, onTestFinished, test } from 'vitest';
import { SHORT_HOLD } from '../fixture.ts';
import { query } from '../use-replicated.ts';
import { connect, POLL, ShapeFixture } from './shape-fixture.ts';

const KEYS = Array.from({ length: 60 }, (_, index) => `key:${index}`);
const OPTIONS = { standaloneAddress: '127.0.0.1:0', replicaAddress: '127.0.0.1:0' };

const getPort = (address: string | null): number => getAddressPort(parseNodeAddress(address)!);

/** Writes every key, and waits until each replica that the proxies list serves those of its shard. */
async function writeKeys({ proxies, shards }: ShapeFixture): Promise<void> {
  const writer = await connect(proxies[0]!.standaloneAddress);
  for (const key of KEYS) await query(writer, `SET ${key} ${key}`);
  for (const { master, replicas } of shards) {
    const keys = (await query(await connect(master.redis.address), 'KEYS key:*')).slice(1, -1);
    for (const { proxy } of replicas) {
      const reader = await connect(proxy.replicaAddress ?? proxy.address);
      await query(reader, 'READONLY');
      // Unlike a single read, a transaction is never forwarded to the master.
      const read = (key: string) =>
        Promise.all(['MULTI', `GET ${key}`, 'EXEC'].map((line) => query(reader, line)));
      for (const key of keys.split(' '))
        await expect.poll(() => read(key), POLL).toContain(`[${key}]`);
    }
  }
}

test.each([
  // Each proxy replicates both others, and the first has two masters.
  {
    name: 'a ring',
    servers: [3, 3, 3],
    shards: [
      [0, 1],
      [0, 2],
      [1, 2],
      [2, 0],
    ],
  },
  {
    name: 'shards with two replicas',
    servers: [2, 2, 2],
    shards: [
      [0, 1, 2],
      [2, 0, 1],
    ],
  },
])('stock clients read from the replicas of $name without redirects', async (shape) => {
  const fixture = await ShapeFixture.start(shape, OPTIONS);
  await writeKeys(fixture);
  const seed = { host: '127.0.0.1', port: getPort(fixture.proxies[0]!.address) };
  const ioredis = new Cluster([seed], { scaleReads: 'slave', maxRedirections: 0 });
  const nodeRedis = createCluster({
    rootNodes: [{ socket: seed }],
    useReplicas: true,
    maxCommandRedirections: 0,
  });
  await nodeRedis.connect();
  onTestFinished(() => {
    ioredis.disconnect();
    nodeRedis.destroy();
  });
  for (const key of KEYS) {
    expect([await ioredis.get(key), await nodeRedis.get(key), await nodeRedis.get(key)]).toEqual([
      key,
      key,
      key,
    ]);
  }

  // New metadata does not interrupt the reads, even while a master's proxy is down.
  const [first, second] = fixture.proxies;
  const reader = await connect(second!.replicaAddress);
  await query(reader, 'READONLY');
  fixture.push();
  first!.destroy();
  expect(await query(reader, 'GET b')).toBe('null');
});

test('lists a replica for its own slots, and under the master with most of them', async () => {
  const shape = { servers: [3, 1, 3], shards: [[1, 2], [0, 2], [0, 2], [0]] };
  const fixture = await ShapeFixture.start(shape, { ...OPTIONS, threads: 2 });
  const addresses = fixture.proxies.map((proxy, i) =>
    i === 2 ? proxy.replicaAddress : proxy.address,
  );
  const ports = addresses.map(getPort);
  for (const address of addresses) {
    const client = await connect(address);
    const slots = (await query(client, 'CLUSTER SLOTS')).replaceAll(
      /\[127\S+ (\d+) \w+ \[\]\]/g,
      '$1',
    );
    expect(slots).toBe(
      `[[0 4095 ${ports[1]} ${ports[2]}] [4096 12287 ${ports[0]} ${ports[2]}] [12288 16383 ${ports[0]}]]`,
    );
  }
  const [master, replica] = await Promise.all([0, 2].map((i) => connect(addresses[i]!)));
  const id = await query(master!, 'CLUSTER MYID');
  expect(await query(replica!, 'CLUSTER NODES')).toContain(`myself,slave ${id} `);
  expect(await query(replica!, 'CLUSTER NODES')).toContain(' connected 4096-16383\n');
  expect(await query(replica!, 'ROLE')).toContain(`slave 127.0.0.1 ${ports[0]} `);
  expect(await query(master!, 'CLUSTER INFO')).toContain('cluster_known_nodes:3');

  // Every event loop serves the slots of that master that have no replica here, such as that of "a".
  await writeKeys(fixture);
  await query(master!, 'SET a forwarded');
  for (let i = 0; i < 4; i++) {
    const reader = await connect(addresses[2]!);
    await query(reader, 'READONLY');
    expect(await query(reader, 'GET a')).toBe('forwarded');
  }

  // The main address stays a master, which has no keys.
  const empty = await connect(fixture.proxies[2]!.address);
  expect(await query(empty, 'CLUSTER NODES')).toMatch(/myself,master - .* connected\n/);
  expect(await query(empty, 'HELLO')).toContain('role master');
  expect(await query(empty, 'INFO replication')).toContain('role:master');
  const replies = ['DBSIZE', 'KEYS *', 'SCAN 0', 'FLUSHALL'].map((line) => query(empty, line));
  expect(await Promise.all(replies)).toEqual([
    '0',
    '[]',
    '[0 []]',
    expect.stringContaining('READONLY'),
  ]);
});

test('reports its zone, and serves the reader port from a replica in it', async () => {
  const shape = { servers: [1, 1, 1], shards: [[0, 1, 2]] };
  const fixture = await ShapeFixture.start(shape, { ...OPTIONS, readerAddress: '127.0.0.1:0' });
  fixture.zones = ['east', 'west', 'east'];
  fixture.push();
  await writeKeys(fixture);
  const client = await connect(fixture.proxies[1]!.replicaAddress);
  expect(await query(client, 'INFO server')).toContain('\r\navailability_zone:west\r\n');
  expect(await query(client, 'HELLO')).toContain('availability_zone west]');
  const [far, near] = await Promise.all(
    fixture.shards[0]!.replicas.map(({ redis }) => connect(redis.address)),
  );
  const read = async (): Promise<string> => {
    await query(await connect(fixture.proxies[0]!.readerAddress), 'STRLEN a');
    return query(near!, 'INFO commandstats');
  };
  await expect.poll(read, POLL).toContain('cmdstat_strlen:calls=4');
  expect(await query(far!, 'INFO commandstats')).not.toContain('cmdstat_strlen');
});

test('without replica addresses, lists a proxy with only replicas for their slots, and ignores its spare', async () => {
  const shape = { servers: [2, 2], shards: [[0, 1], [0]] };
  const fixture = await ShapeFixture.start(shape, { standaloneAddress: '127.0.0.1:0' });
  await writeKeys(fixture);
  const clients = await Promise.all(fixture.proxies.map(({ address }) => connect(address)));
  for (const client of clients) {
    const reply = await client.command('CLUSTER', 'SLOTS');
    const bounds = [
      { items: [{ value: 0 }, { value: 8191 }, {}, {}] },
      { items: [{ value: 8192 }, {}, {}] },
    ];
    expect(reply).toMatchObject({ items: bounds });
    expect(await query(client, 'UMCTL READY')).toBe('1');
  }
  expect(await query(clients[1]!, 'ROLE')).toMatch(/^\[master /);
});

test('commands for all servers cover every master once, and no spare', async () => {
  const fixture = await ShapeFixture.start(
    { servers: [4, 2], shards: [[0], [1], [0], [1], [0]] },
    OPTIONS,
  );
  await writeKeys(fixture);
  const spare = await connect(fixture.spares[0]!.redis.address);
  await query(spare, 'SET unrelated value');
  const scan = async (address: string | null): Promise<string[]> => {
    const client = await connect(address);
    const keys: string[] = [];
    let cursor = '0';
    do {
      const [next = '', ...page] = (await query(client, `SCAN ${cursor} COUNT 3`)).match(
        /[\w:]+/g,
      )!;
      keys.push(...page);
      cursor = next;
    } while (cursor !== '0');
    expect(await query(client, 'DBSIZE')).toBe(`${keys.length}`);
    expect(await query(client, 'INFO keyspace')).toContain(`db0:keys=${keys.length},`);
    return keys;
  };
  const [first, second] = fixture.proxies;
  expect([...(await scan(first!.address)), ...(await scan(second!.address))].toSorted()).toEqual(
    KEYS.toSorted(),
  );
  expect((await scan(second!.standaloneAddress)).toSorted()).toEqual(KEYS.toSorted());
  const standalone = await connect(second!.standaloneAddress);
  expect(await query(standalone, `MGET ${KEYS.join(' ')}`)).toBe(`[${KEYS.join(' ')}]`);
  await query(standalone, 'FLUSHALL');
  expect([await query(standalone, 'KEYS *'), await query(spare, 'DBSIZE')]).toEqual(['[]', '1']);
});

test('publishes through another master while one is down', async () => {
  const fixture = await ShapeFixture.start({ servers: [2], shards: [[0], [0]] }, SHORT_HOLD);
  const { address } = fixture.proxies[0]!;
  const [publisher, subscriber] = await Promise.all([connect(address), connect(address)]);
  await query(subscriber, 'SUBSCRIBE news');
  const received = subscriber.reply();
  const servers = fixture.shards.map(({ master }) => master.redis);
  await servers.toSorted((a, b) => (a.address < b.address ? -1 : 1))[0]!.stop();
  await expect.poll(() => query(publisher, 'PUBLISH news text'), POLL).toBe('1');
  expect(await received).toMatchObject({ items: [{}, {}, { value: Buffer.from('text') }] });
});
