import { parseNodeAddress } from '@undermoon/cluster-meta';
import { findValkey, RawClient, startRedis, startRedisCluster } from '@undermoon/testkit';
import { expect, it } from 'vitest';

import { parseImportSource } from '../src/import/import-source.ts';
import { findClusterMasters, parseClusterMasters } from '../src/import/redis-cluster.ts';

const SLOTS = [
  [0, 5000],
  [5001, 16_383],
];

it('does not mistake a stalled cluster node for a standalone server', async () => {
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

it.each([
  ['redis://10.0.0.9:6379/3', 'includes all databases'],
  ['redis://:100%sure@10.0.0.9:6379', '"%25"'],
])('explains what is wrong with %s', (url, advice) => {
  expect(() => parseImportSource(url)).toThrow(advice);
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
  const queried = parseNodeAddress('10.0.0.3:6379');
  expect(queried === null ? [] : parseClusterMasters(nodes, queried)).toEqual([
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

it.each([
  ['--cluster-enabled', 'yes', 'does not serve all slots'],
  ['--replicaof', '127.0.0.1 1', 'is a replica'],
])('rejects a server with %s %s', async (name, value, reason) => {
  await using server = await startRedis({ args: [name, value] });
  const source = parseImportSource(`redis://${server.address}`);
  await expect(source.servers()).rejects.toThrow(reason);
});

it.each([
  '10.0.0.1:6379',
  'rediss://',
  'redis://h:1/3',
  'redis://',
  'http://h',
  'http://h:1/no%20name',
  'http://h:1/%',
])('rejects %s as a source', (text) => {
  expect(() => parseImportSource(text)).toThrow('expected redis://');
});

it.each([
  ['redis://:s3cret@h:1/3', 'redis://(redacted)@h:1/3'],
  ['http://s3cret@h:1/demo', 'Set UNDERMOON_SOURCE_TOKEN'],
])('rejects %s without repeating its secret', (text, expected) => {
  expect(() => parseImportSource(text)).toThrow(expected);
  expect(() => parseImportSource(text)).not.toThrow('s3cret');
});
