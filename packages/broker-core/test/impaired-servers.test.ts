import type { BrokerMonitor } from '@undermoon/broker-api';
import { toLinkTarget } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import { findImpairedServers } from '../src/core/state/link-plan.ts';
import { addProxies, startBroker } from './http-fixture.ts';
import { storeWithServers, syncReplicas } from './shard-fixture.ts';
import {
  address,
  buildSyncRequest,
  type CheckedStore,
  DEMO,
  forceFailover,
  listDemoShards,
  proxyAt,
} from './store-fixture.ts';

const listServers = (n: number) => [7001, 7002].map((port) => address(`10.0.0.${n}:${port}`));

test.each([
  [
    'a target',
    [
      [1, 3],
      [2, 3],
    ],
    listServers(3),
  ],
  [
    'a source',
    [
      [1, 2],
      [1, 3],
    ],
    listServers(1),
  ],
  ['both ends of a single link', [[1, 2]], [...listServers(1), ...listServers(2)]],
  ['nothing if the target is down', [[1, 9]], []],
] as const)('broken links are blamed on %s', (_, cuts, expected) => {
  const { proxies } = storeWithServers([2, 2, 2]).state;
  const failure = { error: { kind: 'timeout', message: '' }, failingForMs: 3000 } as const;
  const reports = cuts.map(([from, to]) => ({
    kind: 'proxy' as const,
    name: proxyAt(from),
    links: [{ ...toLinkTarget('control', proxyAt(to)), ...failure }],
  }));
  const findOwner = (name: string) => proxies.get(address(name));
  expect(findImpairedServers({ reports, clocks: [] }, findOwner)).toEqual(expected);
});

describe.each([
  ['shards', { shards: 1, replicas: 1 }],
  ['chunks', { nodeNumber: 4 }],
])('a cluster of %s', (_, size) => {
  const create = (count: number, impaired: readonly number[]): CheckedStore => {
    const store = storeWithServers(Array<number>(count).fill(2));
    store.context = { ...store.context, impairedServers: impaired.flatMap(listServers) };
    store.must({ kind: 'create-cluster', name: DEMO, ...size });
    return store;
  };

  test('starts on impaired servers only as a last resort', () => {
    expect(create(3, [1]).cluster.proxies).not.toContain(proxyAt(1));
    expect(create(2, [1]).cluster.proxies).toContain(proxyAt(1));
  });

  test.each([
    [4, 4],
    [3, 3],
  ])('on %d hosts with an impaired third one is repaired with host %d', (count, expected) => {
    const store = create(count, [3]);
    syncReplicas(store);
    store.must(forceFailover(proxyAt(2)));
    const requests = listDemoShards(store.state).map((each) =>
      buildSyncRequest(each, 'mark-out-of-sync'),
    );
    store.must({ kind: 'sync-shards', requests });
    expect(store.cluster.proxies.toSorted()).toEqual([proxyAt(1), proxyAt(expected)]);
  });
});

test('a broker avoids the servers whose proxy has found a full disk', async () => {
  const monitor: BrokerMonitor = {
    start: () => undefined,
    stop: () => undefined,
    listProblems: async () => null,
    getRedundancy: () => [],
    getAvailability: () => [],
  };
  const { broker, client } = await startBroker({
    monitor,
    proxyGateway: {
      checkLinks: async (proxy, targets) => {
        const isFull = (name: string) => proxy === proxyAt(1) && name.startsWith('10.0.0.1:');
        const results = targets.map((each) => ({
          ...each,
          error: null,
          isDiskFull: isFull(each.name),
        }));
        const check = {
          time: 0,
          durationMs: 0,
          clockOffsetMs: 0,
          standaloneAddress: null,
          results,
        };
        return { error: null, check };
      },
    },
  });
  await addProxies(client, 3);
  const { controlPlane } = await client.call('members', { query: { checkLinks: true } });
  expect(controlPlane?.links?.fullDisks).toEqual(listServers(1));
  await client.createCluster(DEMO, { nodeNumber: 4 });
  expect(broker.state().clusters.get(DEMO)?.proxies.toSorted()).toEqual([proxyAt(2), proxyAt(3)]);
});
