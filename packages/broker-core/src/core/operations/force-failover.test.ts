import { describe, expect, test } from 'vitest';
import { storeWithShards, syncReplicas } from '../../../test/shard-fixture.ts';
import { address, buildStatuses, type CheckedStore, proxyAt } from '../../../test/store-fixture.ts';
import type { BackendStatus } from '../state/proxy-status.ts';
import { listBlockedFailovers } from './blocked-failover.ts';
import { listProxiesToCheckForFailover } from './failover-ops.ts';

/** The servers of a shard on the proxies 1, 2 and 3, master first, with `null` for a lost host. */
type Copies = readonly (Partial<BackendStatus> | null)[];

const MASTER = address('10.0.0.1:7001');
const RESTARTED = { runId: 'restarted', keyCount: 5 };
const LOADING = { ...RESTARTED, isUp: false, isWaiting: true } as const;

function restartedMaster(restart: 'newest' | 'rival' | 'behind'): Partial<BackendStatus> {
  return { ...RESTARTED, isUp: false, isWaiting: true, restart };
}

function withMarker(timeMs: number): Partial<BackendStatus> {
  return {
    ...RESTARTED,
    marker: { master: MASTER, version: 1, timeMs, sequence: 0 },
  };
}

function createStore(copies: Copies): CheckedStore {
  const store = storeWithShards([1, 1, 1, 1], [copies.map((_, index) => index + 1)]);
  syncReplicas(store);
  for (const [index, copy] of copies.entries())
    if (copy === null || copy.restart) store.report(index + 1);
  if (store.state.failures.has(proxyAt(1))) failOver(store, copies, 1, { isForced: false });
  return store;
}

function failOver(
  store: CheckedStore,
  copies: Copies,
  n: number,
  { withNode = false, isForced = true } = {},
) {
  const request = { node: withNode ? address(`10.0.0.${n}:7001`) : null, isForced };
  const queried = listProxiesToCheckForFailover(store.state, proxyAt(n), request);
  const statuses = buildStatuses(
    store.state,
    ({ node }) => copies[Number(/(\d):/.exec(node)?.[1]) - 1] ?? null,
  ).filter(({ proxy }) => queried.includes(proxy));
  return store.run({ kind: 'failover', address: proxyAt(n), statuses, ...request });
}

describe.each<[string, Copies, number]>([
  ['the master if its replica is lost', [restartedMaster('newest'), null], 1],
  ['the master if both replicas are lost', [restartedMaster('newest'), null, null], 1],
  ['the master if the other survivor is older', [restartedMaster('newest'), null, RESTARTED], 1],
  ['a replica that is newer than the master', [restartedMaster('behind'), null, RESTARTED], 3],
  [
    'a replica that an empty master cannot reach',
    [{ ...restartedMaster('newest'), keyCount: 0 }, RESTARTED],
    2,
  ],
  ['the replica if the master is lost', [null, RESTARTED], 2],
  ['a loading replica before a lost one', [null, null, LOADING], 3],
  ['a replica with keys before an empty one', [null, { ...RESTARTED, keyCount: 0 }, RESTARTED], 3],
  ['the replica with the newer commit marker', [null, withMarker(1), withMarker(2)], 3],
])('a forced failover serves %s', (_, copies, best) => {
  test.each(copies.map((_copy, index) => index + 1))('when proxy %i is named', (n) => {
    for (const withNode of [false, true]) {
      const store = createStore(copies);
      expect(failOver(store, copies, n, { withNode })).toMatchObject({ ok: true });
      expect(store.cluster.shards[0]).toMatchObject({
        master: `10.0.0.${best}:7001`,
        sync: { masterRunId: 'restarted', inSync: [] },
      });
      expect(store.state.failedProxies).not.toContain(proxyAt(best));
    }
  });
});

test.each([
  [1, 2],
  [2, 1],
])('of two copies that cannot be compared, naming proxy %i keeps that of %i', (n, kept) => {
  const copies = [restartedMaster('rival'), RESTARTED];
  const store = createStore(copies);
  failOver(store, copies, n, { withNode: true });
  expect(store.cluster.shards[0]).toMatchObject({
    master: `10.0.0.${kept}:7001`,
    sync: { masterRunId: 'restarted' },
  });
});

test.each<[string, Copies]>([
  ['an empty spare', [{}]],
  ['a lost replica', [{}, null]],
  ['a replica that may lack writes', [{}, RESTARTED]],
])('a running master is not given up for %s', (_, copies) => {
  const store = createStore(copies);
  const { cluster } = store;
  expect(failOver(store, copies, 1)).toMatchObject({ code: 'NO_AVAILABLE_RESOURCE' });
  expect(store.cluster).toBe(cluster);
});

test('a blocked failover warns that forcing it would serve an empty master', () => {
  const copies = [{ ...restartedMaster('newest'), keyCount: 0 }, null];
  const store = createStore(copies);
  failOver(store, [null, null], 1, { withNode: true, isForced: false });
  failOver(store, copies, 1, { withNode: true, isForced: false });
  expect(listBlockedFailovers(store.state)[0]?.loss).toContain('has restarted empty');
});

test('naming a replica does not give up a busy master whose proxy is reported for another server', () => {
  const copies: Copies = [{ isUp: false, isUnresponsive: true, downForMs: 1000 }, RESTARTED];
  const store = createStore(copies);
  store.report(1);
  failOver(store, copies, 2);
  expect(store.cluster.shards[0]?.master).toBe(MASTER);
});

test.each<[string, Copies]>([
  ['the master', [restartedMaster('behind'), LOADING]],
  ['another replica', [null, RESTARTED, LOADING]],
])('a forced failover does not guess between a loading replica and %s', (_, copies) => {
  const store = createStore(copies);
  expect(failOver(store, copies, 1)).toMatchObject({ code: 'FAILOVER_BLOCKED' });
  expect(store.cluster.shards[0]?.master).toBe(MASTER);
});
