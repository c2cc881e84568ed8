import assert from 'node:assert/strict';
import { metaStoreToJson } from '@undermoon/broker-api';
import { describe, expect, test } from 'vitest';
import {
  buildReconcile,
  storeWithShards,
  syncReplicas,
  type StatusOverride,
} from '../../../test/shard-fixture.ts';
import {
  address,
  buildStatuses,
  buildSyncRequest,
  type CheckedStore,
  DEMO,
  listDemoShards,
  proxyAt,
  storeWithCluster,
} from '../../../test/store-fixture.ts';
import type { StoreCommands } from '../state/command.ts';
import { listedReplicas } from '../state/replica-list.ts';
import { parseDump } from '../state/restore.ts';
import { listAwaitedServers } from './replacement-delay.ts';

const PROXY = proxyAt(1);
const isOnProxy = (node: string): boolean => node.startsWith('10.0.0.1:');
const withoutProxy: StatusOverride = ({ node }) => (isOnProxy(node) ? null : {});

function prepare(store: CheckedStore, durability = 'async'): CheckedStore {
  store.context = { ...store.context, replacementDelayMs: 60_000 };
  store.must({ kind: 'change-config', name: DEMO, changes: [['durability', durability]] });
  syncReplicas(store);
  return store;
}

function failOver(store: CheckedStore, options: Partial<StoreCommands['failover']> = {}) {
  const statuses = buildStatuses(store.state, withoutProxy);
  const request = { address: PROXY, node: null, isForced: false, onlyIfDown: true };
  return store.run({ kind: 'failover', statuses, ...request, ...options });
}

function dropReplicas(store: CheckedStore): void {
  const requests = listDemoShards(store.state).map((shard) => {
    const others = shard.replicas.map((each) => each.address).filter((each) => !isOnProxy(each));
    return buildSyncRequest(shard, 'mark-in-sync', others);
  });
  store.must({ kind: 'sync-shards', requests });
}

function hasPlace({ cluster }: CheckedStore): boolean {
  return cluster.shards.some(({ servers }) => servers.some(({ proxy }) => proxy === PROXY));
}

/** Plays an outage of proxy 1 on every automatic route. Returns whether it still has its place. */
function stayDown(store: CheckedStore, seconds: number): boolean {
  for (let second = 0; second <= seconds && hasPlace(store); second++) {
    store.report(1);
    failOver(store, { downForMs: 1000 * second });
    dropReplicas(store);
    store.must(buildReconcile(store.state, withoutProxy));
    store.pass(1);
  }
  return hasPlace(store);
}

describe.each([
  ['chunks', () => storeWithCluster(3, 4)],
  ['shards', () => storeWithShards([1, 1, 1], [[1, 2]])],
])('a proxy that is down in a cluster of %s', (_, create) => {
  test('loses its masters at once, and its place after the delay, even under a new leader', () => {
    const store = prepare(create());
    const until = store.context.nowSeconds + 61;
    stayDown(store, 0);
    expect(store.cluster.shards.some(({ master }) => isOnProxy(master))).toBe(false);
    expect(listedReplicas(store.state, store.cluster)).toEqual([]);
    expect(stayDown(store, 59)).toBe(true);
    const loaded = parseDump(JSON.parse(JSON.stringify(metaStoreToJson(store.state))));
    assert(loaded.ok);
    store.state = loaded.value;
    expect(listAwaitedServers(store.state, store.context)[0]).toMatchObject({ until });
    expect(stayDown(store, 0)).toBe(false);
  });

  test('is in service when it returns, and gets the whole delay again despite a leftover report', () => {
    const store = prepare(create());
    store.context = { ...store.context, reporters: ['r1'] };
    stayDown(store, 55);
    store.report(1, 'stopped');
    store.must({ kind: 'withdraw-report', address: PROXY, reporterId: 'r1' });
    expect(store.state.failedProxies.size).toBe(0);
    expect(stayDown(store, 55)).toBe(true);
  });

  test('gets the whole delay although it has long been reported for one of its masters', () => {
    const store = prepare(create());
    for (let round = 0; round < 10; round++) {
      store.report(1);
      store.pass(10);
    }
    expect(stayDown(store, 55)).toBe(true);
    expect(stayDown(store, 10)).toBe(false);
  });

  test('is replaced at once on request', () => {
    const store = prepare(create());
    stayDown(store, 1);
    expect(failOver(store)).toMatchObject({ reason: 'AWAITED' });
    failOver(store, { onlyIfDown: false });
    expect(hasPlace(store)).toBe(false);
  });

  test('keeps its place in a shard without a record', () => {
    const store = create();
    store.context = { ...store.context, replacementDelayMs: 60_000 };
    expect(stayDown(store, 0)).toBe(true);
  });

  test('gets only the failure timeout if writes fail without it', () => {
    expect(stayDown(prepare(create(), 'replicated_strict'), 4)).toBe(true);
    expect(stayDown(prepare(create(), 'replicated_strict'), 5)).toBe(false);
  });
});

test('replicated_strict waits for the delay while another replica is up', () => {
  const store = prepare(storeWithShards([1, 1, 1, 1], [[1, 2, 3]]), 'replicated_strict');
  expect(stayDown(store, 60)).toBe(true);
});

test.each([
  ['async', 60_000, {}],
  ['replicated_strict', 5000, {}],
  ['replicated_strict', 15_000, { isUnresponsive: true }],
] as const)('with %s, a server of a live proxy gets %i ms: %o', (durability, delayMs, status) => {
  const store = prepare(storeWithShards([1, 1, 1], [[2, 1]]), durability);
  dropReplicas(store);
  const results = [delayMs - 1, delayMs].map((downForMs) => {
    const down = { ...status, isUp: false, downForMs };
    store.must(buildReconcile(store.state, ({ node }) => (isOnProxy(node) ? down : {})));
    return hasPlace(store);
  });
  expect(results).toEqual([true, false]);
});

test('the master next to a dead replica of a chunk stays until the delay has passed', () => {
  const store = prepare(storeWithCluster(3, 4));
  const node = address('10.0.0.1:7001');
  const results = [59_999, 60_000].map((downForMs) => {
    store.report(1);
    const statuses = buildStatuses(store.state, (each) =>
      each.node === '10.0.0.1:7002' ? { isUp: false, downForMs } : {},
    );
    return failOver(store, { node, statuses, forReplacement: true }).ok;
  });
  expect(results).toEqual([false, true]);
});
