import { describe, expect, test } from 'vitest';
import {
  addProxyCommand,
  buildStatuses,
  buildSyncRequest,
  CheckedStore,
  DEMO,
  listDemoShards,
  proxyAt,
  withRoles,
  forceFailover,
  forceBalance,
} from '../../../test/store-fixture.ts';
import type { StoreState } from './model.ts';
import { proxyView } from './query.ts';

function registration(n: number, port: number | null = 6002) {
  const labels = port === null ? {} : { replicaAddress: `10.0.0.${n}:${port}` };
  return addProxyCommand(n, `host-${n}`, null, labels);
}

/** Registers proxies 1…n, each with a replica address, and creates a cluster of `nodeNumber` nodes. */
function listedStore(proxyCount: number, nodeNumber: number): CheckedStore {
  const store = new CheckedStore();
  for (let n = 1; n <= proxyCount; n++) store.must(registration(n));
  store.must({ kind: 'create-cluster', name: DEMO, nodeNumber });
  return store;
}

/** Returns the replica list of proxy `n`, as `<master> < <address>` with host number and port. */
function listReplicas(state: StoreState, n: number): string[] {
  const short = (address: string): string => address.replace('10.0.0.', '');
  return (proxyView(state, proxyAt(n), 0)?.replicas ?? []).map(
    ({ master, address }) => `${short(master)} < ${short(address)}`,
  );
}

describe('listed replicas', () => {
  test('use the replica addresses if both halves host a master', () => {
    const { state } = listedStore(4, 8);
    expect(listReplicas(state, 1)).toEqual([
      '1:6001 < 2:6002',
      '2:6001 < 1:6002',
      '3:6001 < 4:6002',
      '4:6001 < 3:6002',
    ]);
    expect(listReplicas(state, 4)).toEqual(listReplicas(state, 1));
  });

  test.each([
    ['FirstChunkMaster', ['1:6001 < 2:6002']],
    ['SecondChunkMaster', ['2:6001 < 1:6002']],
  ] as const)('use the replica address of a half without masters: %s', (position, list) => {
    expect(listReplicas(withRoles(listedStore(2, 4).state, 0, position), 1)).toEqual(list);
  });

  test('are sent only to proxies that have a replica address', () => {
    const store = new CheckedStore();
    store.must(registration(1));
    store.must(registration(2, null));
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
    expect(listReplicas(store.state, 1)).toEqual(['2:6001 < 1:6002']);
    expect(proxyView(store.state, proxyAt(2), 0)?.replicas).toBeNull();
    expect(proxyView(store.state, proxyAt(1), 0)?.replicaAddress).toBe('10.0.0.1:6002');
  });

  test('omit a failed half until it is replaced or registers again', () => {
    const store = listedStore(2, 4);
    store.report(1);
    expect(store.code(forceFailover(proxyAt(1)))).toBe('NO_AVAILABLE_RESOURCE');
    expect(listReplicas(store.state, 2)).toEqual([]);
    const failed = store.epochs;
    expect(store.code(registration(1))).toBe('ALREADY_EXISTED');
    expect(listReplicas(store.state, 2)).toEqual(['2:6001 < 1:6002']);
    expect(store.epochs[1]).toBeGreaterThan(failed[1] ?? 0);
    // It hosts no master now, so only the list changes.
    store.report(1);
    const before = store.epochs;
    store.code(forceFailover(proxyAt(1)));
    expect(listReplicas(store.state, 2)).toEqual([]);
    expect(store.epochs[1]).toBeGreaterThan(before[1] ?? 0);
    store.must(registration(3));
    expect(listReplicas(store.state, 2)).toEqual(['2:6001 < 3:6002']);
  });

  test("use the replacement's replica address after a failover", () => {
    const store = listedStore(3, 4);
    store.report(1);
    store.must(forceFailover(proxyAt(1)));
    expect(listReplicas(store.state, 2)).toEqual(['2:6001 < 3:6002']);
    store.must(forceBalance(DEMO));
    expect(listReplicas(store.state, 2)).toEqual(['3:6001 < 2:6002', '2:6001 < 3:6002']);
  });
});

test('announces the zone of a member with a new epoch, and flags a failed one', () => {
  const store = listedStore(2, 4);
  const before = proxyView(store.state, proxyAt(2), 0);
  store.run(addProxyCommand(2, 'host-2', null, { replicaAddress: '10.0.0.2:6002', zone: 'b' }));
  expect(store.epochs[1]).toBeGreaterThan(before!.epoch);
  store.report(1);
  store.code(forceFailover(proxyAt(1)));
  expect(before?.members).toBeUndefined();
  expect(proxyView(store.state, proxyAt(2), 0)?.members).toEqual([
    { address: proxyAt(1), state: 'failed' },
    { address: proxyAt(2), zone: 'b' },
  ]);
});

test('flags a master for as long as its failover is blocked', () => {
  const store = listedStore(2, 4);
  const address = proxyAt(1);
  const requests = listDemoShards(store.state).map((shard) =>
    buildSyncRequest(shard, 'mark-out-of-sync'),
  );
  store.must({ kind: 'sync-shards', requests });
  store.report(1);
  const reported = proxyView(store.state, proxyAt(2), 0);
  expect(reported?.members).toBeUndefined();
  const statuses = buildStatuses(store.state, () => ({ isUp: false }));
  store.run({ kind: 'failover', address, node: null, isForced: false, statuses });
  const blocked = proxyView(store.state, proxyAt(2), 0);
  expect(blocked?.members).toEqual([{ address, state: 'failed' }]);
  expect(blocked?.epoch).toBeGreaterThan(reported!.epoch);
  store.must({ kind: 'withdraw-report', address, reporterId: 'r1' });
  expect(proxyView(store.state, proxyAt(2), 0)?.members).toBeUndefined();
  expect(store.epochs[1]).toBeGreaterThan(blocked!.epoch);
});

describe('registering a replica address', () => {
  test('bumps the epoch when it changes or is removed, and not otherwise', () => {
    const store = listedStore(3, 4);
    const start = store.state;
    expect(store.code(registration(1))).toBe('ALREADY_EXISTED');
    expect(store.state).toBe(start);
    const { events } = store.step(registration(1, 6009));
    expect(events.map(({ kind }) => kind)).toEqual(['replica-address-changed']);
    expect(listReplicas(store.state, 2)).toEqual(['1:6001 < 2:6002', '2:6001 < 1:6009']);
    const [, changed] = store.epochs;
    expect(changed).toBeGreaterThan(start.clusters.get(DEMO)!.epoch);
    store.run(registration(1, null));
    expect(listReplicas(store.state, 1)).toEqual([]);
    expect(listReplicas(store.state, 2)).toEqual(['1:6001 < 2:6002']);
    expect(store.epochs[1]).toBeGreaterThan(changed ?? 0);
    // A free proxy's document has the global epoch.
    const [globalBefore, clusterBefore] = store.epochs;
    store.run(registration(3, 6009));
    expect(store.epochs).toEqual([globalBefore + 1, clusterBefore]);
    expect(proxyView(store.state, proxyAt(3), 0)?.replicaAddress).toBe('10.0.0.3:6009');
  });

  test.each([
    ['its own address', '10.0.0.3:6001'],
    ['one of its Redis servers', '10.0.0.3:7002'],
    ['another proxy', '10.0.0.1:6001'],
    ['a Redis server of another proxy', '10.0.0.1:7001'],
    ['the second address of another proxy', '10.0.0.1:6002'],
  ])('is rejected if it is %s', (_, replicaAddress) => {
    const store = listedStore(2, 4);
    const before = store.state;
    expect(store.run(addProxyCommand(3, 'h', null, { replicaAddress }))).toMatchObject({
      code: 'INVALID_PROXY_ADDRESS',
      field: 'replica_address',
    });
    expect(store.state).toBe(before);
  });

  test('prevents other proxies from using it as a proxy or Redis address', () => {
    const store = new CheckedStore();
    store.must(addProxyCommand(1, 'h1', null, { replicaAddress: '10.0.0.2:6001' }));
    store.must(addProxyCommand(4, 'h4', null, { replicaAddress: '10.0.0.3:7001' }));
    expect(store.run(addProxyCommand(2))).toMatchObject({ field: 'proxy_address' });
    expect(store.run(addProxyCommand(3))).toMatchObject({ field: 'nodes' });
  });
});
