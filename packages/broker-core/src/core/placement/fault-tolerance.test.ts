import { expect, test } from 'vitest';
import { addProxyCommand, address, CheckedStore, proxyAt } from '../../../test/store-fixture.ts';
import { analyzeFaultTolerance } from './fault-tolerance.ts';

/** Each shard is given as the names of its hosts. */
function analyze(...shards: readonly string[]) {
  const store = new CheckedStore();
  for (const [index, zone] of ['x', 'x', 'y', undefined, 'z'].entries()) {
    store.must(addProxyCommand(index + 1, 'abcde'[index], null, zone ? { zone } : {}));
  }
  const toServer = (host: string) => ({
    address: address(`${host}:7001`),
    proxy: proxyAt('abcde'.indexOf(host) + 1),
    host,
  });
  return analyzeFaultTolerance(
    store.state,
    shards.map((hosts, index) => ({ id: index + 1, servers: hosts.split('').map(toServer) })),
  );
}

test('lists the shards that each host, zone and pair of hosts would lose', () => {
  expect(analyze('ba', 'ab', 'cd', 'd', 'abc')).toEqual({
    toleratedHostFailures: 0,
    hosts: [
      { name: 'a', lostShards: [] },
      { name: 'b', lostShards: [] },
      { name: 'c', lostShards: [] },
      { name: 'd', lostShards: [4] },
    ],
    zones: [
      { name: 'x', lostShards: [1, 2] },
      { name: 'y', lostShards: [] },
    ],
    fatalHostPairs: [
      { hosts: ['a', 'b'], lostShards: [1, 2] },
      { hosts: ['c', 'd'], lostShards: [3] },
    ],
  });
});

test.each([
  { shards: ['abc', 'cde'], tolerated: 2 },
  { shards: ['abc', 'cd'], tolerated: 1 },
  { shards: ['abc', 'dd'], tolerated: 0 },
])('$shards survives the failure of any $tolerated hosts', ({ shards, tolerated }) => {
  expect(analyze(...shards).toleratedHostFailures).toBe(tolerated);
});
