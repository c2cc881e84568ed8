import { parseImportSource, findClusterMasters, parseClusterMasters } from '@undermoon/admin';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import { findValkey, freeClusterPort, RawClient, startRedisCluster } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { expect, it } from 'vitest';

import { writeUntilRefused, writtenIn } from './import-writes.ts';
import { Ground, readyOf } from './running-up.ts';

const SLOTS = [
  [0, 5000],
  [5001, 16_383],
];

it(
  'a Redis Cluster is copied from all of its masters, with all that is written meanwhile',
  { timeout: 180_000 },
  async () => {
    const ground = new Ground(await freeClusterPort());
    await using cluster = await startRedisCluster({ slots: SLOTS });
    const [first, second] = cluster.nodes;
    const source = new Cluster([{ host: first.host, port: first.port }], { lazyConnect: true });
    const target = new Cluster([{ host: '127.0.0.1', port: ground.port }], { lazyConnect: true });
    try {
      await readyOf(ground.up('--json', '--spare', '0'));
      await Promise.all([source.connect(), target.connect()]);
      const keys = Array.from({ length: 5000 }, (_, i) => `${i}`);
      await Promise.all(keys.map((key) => source.set(key, key, 'PX', 3_600_000 + Number(key))));
      await Promise.all(keys.map((key) => source.hset(`hash:${key}`, 'field', key)));
      const writing = writeUntilRefused(source);
      const words = ['import', 'demo', `redis://${second!.address}`, '--cut-over'];
      const { code, stderr } = await ground.run([...words, '--broker', ground.broker]);
      expect([code, stderr]).toEqual([0, '']);
      const { written, refusal } = await writing;
      expect(refusal).toContain('NOREPLICAS');
      expect(await writtenIn(target)).toEqual(Array.from({ length: written }, (_, i) => i));
      expect(await Promise.all(keys.map((key) => target.get(key)))).toEqual(keys);
      const fields = keys.map((key) => target.hget(`hash:${key}`, 'field'));
      expect(await Promise.all(fields)).toEqual(keys);
      expect(await target.pexpiretime('1')).toBe(await source.pexpiretime('1'));
    } finally {
      source.disconnect();
      target.disconnect();
      await ground.dispose();
    }
  },
);

it('a node that stalls is not taken for a server of no cluster', async () => {
  await using cluster = await startRedisCluster();
  const [node] = cluster.nodes;
  await using client = await RawClient.connect(node.address);
  await client.command('CLIENT', 'PAUSE', '60000', 'ALL');
  const server = {
    address: parseNodeAddress(node.address)!,
    credentials: null,
    tls: null,
    slots: [],
  };
  await expect(findClusterMasters(server)).rejects.toMatchObject({ code: 'SOURCE_SLOW' });
});

const valkey = findValkey();

it.skipIf(valkey === null)(
  'finds all masters of a Valkey Cluster',
  async () => {
    await using cluster = await startRedisCluster({ slots: SLOTS, engine: valkey! });
    const [first, second] = cluster.nodes;
    expect(await parseImportSource(`redis://${first.address}`).servers()).toMatchObject([
      { address: first.address, slots: [[0, 5000]] },
      { address: second!.address, slots: [[5001, 16_383]] },
    ]);
  },
  60_000,
);

it('finds the masters of a Redis Cluster in the order of their slots', () => {
  const nodes = `c :0@0 myself,master - 0 0 3 connected 5461 5463-16383 [77->-a]
a 10.0.0.1:6379@16379 master - 0 1 2 connected 0-5460 5462
b 10.0.0.2:6379@16379,host-b slave a 0 1 2 connected
d 10.0.0.4:6379@16379 master - 0 1 4 connected
`;
  const asked = parseNodeAddress('10.0.0.3:6379');
  expect(asked === null ? [] : parseClusterMasters(nodes, asked)).toEqual([
    {
      address: '10.0.0.1:6379',
      slots: [
        [0, 5460],
        [5462, 5462],
      ],
    },
    {
      address: '10.0.0.3:6379',
      slots: [
        [5461, 5461],
        [5463, 16_383],
      ],
    },
  ]);
});
