import { metaStoreSchema, metaStoreToJson } from '@undermoon/broker-api';
import type { LinkError, LinkReport } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import {
  buildStatuses,
  buildSyncRequest,
  type CheckedStore,
  DEMO,
  listDemoShards,
  proxyAt,
  storeWithCluster,
} from '../../../test/store-fixture.ts';
import { isSpare } from '../placement/proxy-pool.ts';

function createStore(proxyCount: number, nodeNumber: number): CheckedStore {
  const store = storeWithCluster(proxyCount, nodeNumber);
  markInSync(store);
  return store;
}

function markInSync(store: CheckedStore): void {
  const shards = listDemoShards(store.state);
  const requests = shards.map((shard) => buildSyncRequest(shard, 'mark-in-sync'));
  store.must({ kind: 'sync-shards', requests });
}

/** The report of a coordinator that cannot use these proxies. */
function report(
  proxies: readonly number[],
  kind: LinkError['kind'] = 'refused',
  isBlamed = true,
): LinkReport {
  const fields = { error: { kind, message: kind }, failingForMs: 3000, isBlamed };
  const links = proxies
    .map(proxyAt)
    .map((name) => ({ port: 'cluster' as const, name, address: name, ...fields }));
  return { kind: 'coordinator', name: 'r', links };
}

function review(
  store: CheckedStore,
  reports: readonly LinkReport[],
  change?: Parameters<typeof buildStatuses>[1],
): string[] {
  const statuses = buildStatuses(store.state, change);
  return store
    .step({ kind: 'review-client-ports', reports, statuses })
    .events.map(({ kind }) => kind);
}

/** Lets every proxy be usable for this long, balances the cluster, and returns where its masters are. */
function recover(store: CheckedStore, seconds: number): string {
  markInSync(store);
  review(store, [report([])]);
  store.pass(seconds);
  review(store, [report([])]);
  const statuses = buildStatuses(store.state);
  store.must({ kind: 'balance', name: DEMO, statuses, isForced: false, skipDamped: true });
  markInSync(store);
  return store.chunk().rolePosition;
}

const MOVED = ['proxy-unusable', 'replica-promoted', 'proxy-evacuated'];

test('moves the masters of an unusable proxy, and returns them later after each outage', () => {
  const store = createStore(2, 4);
  store.context = { ...store.context, replacementDelayMs: 60_000 };
  expect(review(store, [report([1])])).toEqual(MOVED);
  expect(metaStoreSchema.parse(metaStoreToJson(store.state)).proxies).toEqual(store.state.proxies);
  const { state } = store;
  store.pass(3600);
  // A coordinator that has restarted may not blame the proxy, but cannot use it either.
  review(store, [report([1], 'refused', false)]);
  expect(store.state).toBe(state);
  expect(recover(store, 10)).toBe('SecondChunkMaster');
  expect(recover(store, 299)).toBe('SecondChunkMaster');
  expect(recover(store, 1)).toBe('Normal');

  expect(review(store, [report([1])])).toEqual(MOVED);
  expect(recover(store, 10)).toBe('SecondChunkMaster');
  expect(recover(store, 599)).toBe('SecondChunkMaster');
  store.must({ kind: 'undrain', address: proxyAt(1) });
  expect(recover(store, 0)).toBe('Normal');
});

test.each([
  ['half of the coordinators blame it', [report([1]), report([2])]],
  ['it is not blamed', [report([1], 'refused', false)]],
  ['no proxy is usable', [report([1, 2])]],
])('changes nothing if %s', (_, reports) => {
  const store = createStore(2, 4);
  const { state } = store;
  review(store, reports);
  expect(store.state).toBe(state);
});

test.each([
  ['is disconnected', { isLinked: false }],
  ['gets no leases', { isManaged: false }],
])('moves a master only later if its replica %s', (_, change) => {
  const store = createStore(2, 4);
  expect(review(store, [report([1])], () => change)).toEqual(['proxy-unusable']);
  expect(review(store, [report([1])])).toEqual(MOVED.slice(1));
});

test.each([
  [['r1'], MOVED],
  [['r1', 'r2'], []],
])('with a quorum of two, judges a target that %j report as down', (reporters, events) => {
  const store = createStore(2, 4);
  store.context = { ...store.context, failureQuorum: 2 };
  for (const reporter of reporters) store.report(2, reporter);
  expect(review(store, [report([1]), report([1]), report([1])])).toEqual(events);
});

test('moves no master to a proxy that has begun to fail too', () => {
  const store = createStore(4, 4);
  const [first = 0, second = 0] = store
    .chunk()
    .proxyAddresses.map((address) => [1, 2, 3, 4].find((n) => proxyAt(n) === address));
  const links = [...report([first]).links, ...report([second], 'refused', false).links];
  expect(review(store, [{ ...report([]), links }])).toEqual(['proxy-unusable']);
});

test.each([
  ['files', ['proxy-unusable']],
  ['refused', ['proxy-unusable', 'replica-promoted', 'replica-promoted', 'proxy-evacuated']],
] as const)('moves masters again unless the cause may follow the clients: %s', (kind, events) => {
  const store = createStore(2, 4);
  expect(review(store, [report([1], kind)])).toEqual(MOVED);
  markInSync(store);
  expect(review(store, [report([2], kind)])).toEqual(events.slice(0, 1));
  store.pass(10);
  expect(review(store, [report([2], kind)])).toEqual(['proxy-usable', ...events.slice(1)]);
});

test('does not use a spare until it has been usable for a while', () => {
  const store = createStore(3, 4);
  const n = [1, 2, 3].find((each) => store.state.proxies.get(proxyAt(each))?.cluster === null) ?? 0;
  const isFree = (): boolean => isSpare(store.state, store.state.proxies.get(proxyAt(n))!);
  review(store, [report([n])]);
  recover(store, 9);
  expect(isFree()).toBe(false);
  recover(store, 1);
  expect(isFree()).toBe(true);
});
