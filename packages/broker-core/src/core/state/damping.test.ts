import { metaStoreSchema, metaStoreToJson } from '@undermoon/broker-api';
import { beforeEach, expect, test } from 'vitest';
import {
  buildStatuses,
  buildSyncRequest,
  type CheckedStore,
  DEMO,
  listDemoShards,
  proxyAt,
  storeWithCluster,
} from '../../../test/store-fixture.ts';

let store: CheckedStore;
beforeEach(() => {
  store = storeWithCluster(2, 4);
  store.context = { ...store.context, replacementDelayMs: 60_000 };
  markInSync();
});

function markInSync(): void {
  const requests = listDemoShards(store.state).map((each) =>
    buildSyncRequest(each, 'mark-in-sync'),
  );
  store.must({ kind: 'sync-shards', requests });
}

/** Lets a proxy fail and return. Its replicas are then out of sync. */
function crash(n: number): void {
  const [address, statuses] = [proxyAt(n), buildStatuses(store.state)];
  store.report(n, 'r');
  store.step({
    kind: 'failover',
    address,
    node: null,
    statuses,
    isForced: false,
    onlyIfDown: true,
  });
  const requests = listDemoShards(store.state).map((each) =>
    buildSyncRequest(each, 'mark-out-of-sync'),
  );
  store.must({ kind: 'sync-shards', requests });
  store.must({ kind: 'withdraw-report', address, reporterId: 'r' });
}

/** Balances the cluster after this much stable time, and returns the number of masters on the first proxy. */
function countMastersAfter(seconds: number, { skipDamped = true } = {}): number {
  markInSync();
  store.pass(seconds);
  const statuses = buildStatuses(store.state);
  store.must({ kind: 'balance', name: DEMO, statuses, isForced: false, skipDamped });
  markInSync();
  return listDemoShards(store.state).filter(({ masterProxy }) => masterProxy === proxyAt(1)).length;
}

/** Checks whether the first proxy gets its master back after exactly this much stable time. */
function waitsMinutes(minutes: number): boolean {
  return countMastersAfter(60 * minutes - 1) === 0 && countMastersAfter(1) === 1;
}

test('returns masters after five stable minutes, and doubles that after each relapse', () => {
  for (const minutes of [5, 10, 20, 40, 80, 80]) {
    crash(1);
    expect(waitsMinutes(minutes)).toBe(true);
  }
  expect(metaStoreSchema.parse(metaStoreToJson(store.state)).proxies).toEqual(store.state.proxies);
  store.pass(2 * 3600);
  crash(1);
  expect(waitsMinutes(5)).toBe(true);
});

test('counts an outage during the wait, although it causes no failover', () => {
  crash(1);
  expect(countMastersAfter(200)).toBe(0);
  crash(1);
  expect(waitsMinutes(10)).toBe(true);
});

test('counts one outage until the replicas are in sync again', () => {
  crash(1);
  store.pass(3600);
  crash(1);
  expect(waitsMinutes(5)).toBe(true);
});

test('returns masters at once on request, and still counts the outage', () => {
  crash(1);
  expect(countMastersAfter(0, { skipDamped: false })).toBe(1);
  crash(1);
  expect(waitsMinutes(10)).toBe(true);
});

test('ends the wait when the proxy is undrained', () => {
  crash(1);
  store.must({ kind: 'undrain', address: proxyAt(1) });
  expect(countMastersAfter(0)).toBe(1);
});

test('keeps the wait when a procedure ends its own drain', () => {
  const drain = { address: proxyAt(1), owner: 'reboot' };
  crash(1);
  store.must({ kind: 'drain', ...drain, statuses: [] });
  store.must({ kind: 'undrain', ...drain });
  expect(waitsMinutes(5)).toBe(true);
});

test('lets a damped proxy take over in a failure', () => {
  crash(1);
  markInSync();
  crash(2);
  expect(countMastersAfter(0)).toBe(2);
});

test('does not count the restart of a drained proxy', () => {
  store.must({ kind: 'drain', address: proxyAt(1), statuses: buildStatuses(store.state) });
  crash(1);
  expect(store.state.proxies.get(proxyAt(1))).not.toHaveProperty('damping');
});

test('ignores a wait that a broker with a wrong clock has stored', () => {
  crash(1);
  expect(countMastersAfter(-86_400)).toBe(1);
});

/** Fails over the first proxy's master as an operator does, or with `isWhole`, the proxy. */
function failOver({ isWhole = false } = {}): void {
  const [address, statuses] = [proxyAt(1), buildStatuses(store.state)];
  const node = isWhole ? null : (listDemoShards(store.state)[0]?.servers[0]?.address ?? null);
  store.step({ kind: 'failover', address, node, statuses, isForced: false });
}

test.for([false, true])("keeps an operator's failover until a balance is requested", (isWhole) => {
  failOver({ isWhole });
  expect(countMastersAfter(86_400)).toBe(0);
  expect(metaStoreSchema.parse(metaStoreToJson(store.state)).proxies).toEqual(store.state.proxies);
  expect(countMastersAfter(0, { skipDamped: false })).toBe(1);
  crash(1);
  expect(waitsMinutes(5)).toBe(true);
});

test("ends an operator's failover with an undrain, unless that is a procedure's", () => {
  const drain = { address: proxyAt(1), owner: 'reboot' };
  failOver();
  store.must({ kind: 'drain', ...drain, statuses: [] });
  store.must({ kind: 'undrain', ...drain });
  expect(countMastersAfter(0)).toBe(0);
  store.must({ kind: 'undrain', address: proxyAt(1) });
  expect(countMastersAfter(0)).toBe(1);
});

test('keeps a master that a failure has moved, once an operator asks for that', () => {
  crash(1);
  markInSync();
  failOver();
  expect(countMastersAfter(86_400)).toBe(0);
});

test('fails over a master that an operator has chosen', () => {
  failOver();
  markInSync();
  crash(2);
  expect(countMastersAfter(0)).toBe(2);
  expect(store.state.proxies.get(proxyAt(2))).not.toHaveProperty('pinnedMasters');
});
