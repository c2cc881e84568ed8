import assert from 'node:assert/strict';
import { metaStoreToJson } from '@undermoon/broker-api';
import { nextEpoch } from '@undermoon/cluster-meta';
import { countSlots } from '@undermoon/slots';
import { describe, expect, test } from 'vitest';
import {
  addServersCommand,
  buildReconcile,
  formatDemo,
  playRound,
  settle,
  SHAPES,
  storeWithServers,
  storeWithShards,
  syncReplicas,
  type StatusOverride,
} from '../../../test/shard-fixture.ts';
import {
  addProxyCommand,
  buildRoleReports,
  buildSyncRequest,
  CheckedStore,
  clusterName,
  CONTEXT,
  DEMO,
  forceFailover,
  listDemoShards,
  proxyAt,
  storeWithCluster,
} from '../../../test/store-fixture.ts';
import type { StoreCommand, StoreCommands } from '../state/command.ts';
import { clusterMigrations } from '../state/query.ts';
import { parseDump } from '../state/restore.ts';
import { getShapeStatus } from '../state/shape.ts';
import { apply } from './apply.ts';
import { planBetween } from './preview.ts';

function create(shards: number, replicas: number) {
  return { kind: 'create-cluster', name: DEMO, shards, replicas } as const;
}

function change(shape: Omit<StoreCommands['change-shape'], 'name'>): StoreCommand {
  return { kind: 'change-shape', name: DEMO, ...shape };
}

function createStore(servers: readonly number[], shards: number, replicas: number): CheckedStore {
  const store = storeWithServers(servers);
  store.must(create(shards, replicas));
  return store;
}

function getMessage(store: CheckedStore, command: StoreCommand): string {
  const { state } = store;
  const outcome = store.run(command);
  assert(!outcome.ok && store.state === state);
  return `${outcome.code}: ${outcome.message}`;
}

function reconcile(store: CheckedStore): string[] {
  return store.step(buildReconcile(store.state)).events.map(({ kind }) => kind);
}

function listSlotCounts({ cluster }: CheckedStore): number[] {
  return cluster.shards.map(({ slots }) => countSlots(slots));
}

describe('creation', () => {
  test.each([
    { servers: [3], shards: 3, replicas: 0, expected: ['1', '1', '1'] },
    { servers: [2, 2, 2], shards: 3, replicas: 1, expected: ['12', '31', '23'] },
    { servers: [1, 1, 1, 1], shards: 1, replicas: 2, expected: ['123'] },
  ])('$shards shards with $replicas replicas', ({ servers, shards, replicas, expected }) => {
    const store = createStore(servers, shards, replicas);
    expect(formatDemo(store)).toEqual(expected);
    expect(getShapeStatus(store.state, store.cluster)).toMatchObject({
      shards,
      replicas,
      phase: 'complete',
    });
  });

  test.each([
    { servers: [4], shards: 2, missing: /need 2 more servers and 1 more host/ },
    { servers: [4, 1], shards: 2, missing: /need 1 more server outside host host-1$/ },
    { servers: [2, 2], shards: 3, missing: /3 shards with 1 replica each: need 2 more servers$/ },
    { servers: [1, 1], shards: 3, missing: /need 4 more servers; .* at most 3 per host$/ },
  ])('says what $servers servers lack', ({ servers, shards, missing }) => {
    expect(getMessage(storeWithServers(servers), create(shards, 1))).toMatch(missing);
  });

  test('is refused next to components of undermoon 0.6', () => {
    const { state } = storeWithServers([2, 2]);
    const withProxy = new CheckedStore(state, { legacyProxies: [proxyAt(2)] });
    expect(getMessage(withProxy, create(1, 1))).toMatch(/10.0.0.2:6001 \(undermoon 0.6\)/);
    const withCoordinator = new CheckedStore(state, { legacyCoordinators: ['old'] });
    expect(getMessage(withCoordinator, create(1, 1))).toMatch(/^VERSIONS_DIFFER: coordinator old/);
  });
});

test('a new shard gets no server that is down', () => {
  const { state } = storeWithShards([1, 1, 1], [[1]]);
  const withOne = new CheckedStore(state, { servers: { [proxyAt(2)]: [null] } });
  withOne.must(change({ shards: 2 }));
  settle(withOne);
  expect(formatDemo(withOne)).toEqual(['1', '3']);
  const servers = { [proxyAt(2)]: [null], [proxyAt(3)]: [null] };
  expect(getMessage(new CheckedStore(state, { servers }), change({ shards: 2 }))).toMatch(
    /cannot use 10.0.0.2:7001 \(it is down\)/,
  );
});

test('replicated_strict is refused without replicas on every route', () => {
  const durability = 'replicated_strict';
  const store = storeWithServers([2, 2]);
  expect(store.code({ ...create(1, 0), durability })).toBe('INVALID_SHAPE');
  store.must(create(1, 0));
  const setStrict = {
    kind: 'change-config',
    name: DEMO,
    changes: [['durability', durability]],
  } as const;
  expect(store.code(setStrict)).toBe('INVALID_SHAPE');
  store.must(change({ replicas: 1 }));
  expect(store.code(setStrict)).toBe('INVALID_SHAPE');
  settle(store);
  store.must(setStrict);
  expect(store.code(change({ replicas: 0 }))).toBe('INVALID_SHAPE');
  const dump = JSON.stringify(metaStoreToJson(store.state)).replace('"replicas":1', '"replicas":0');
  expect(parseDump(JSON.parse(dump))).toMatchObject({ ok: false, code: 'INVALID_BODY' });
});

test('a cluster without sharding has one shard on every route', () => {
  const store = storeWithServers([2, 2, 2, 2]);
  const setSharding = (value: boolean): StoreCommand => ({
    kind: 'change-config',
    name: DEMO,
    changes: [['sharding', `${value}`]],
  });
  const advice = /^INVALID_SHAPE: .*"undermoon cluster config set demo sharding true"/;
  expect(getMessage(store, { ...create(2, 1), sharding: false })).toMatch(/one shard$/);
  const chunks = { kind: 'create-cluster', name: DEMO, nodeNumber: 4, sharding: false } as const;
  expect(getMessage(store, chunks)).toMatch(/one shard$/);
  store.must({ ...create(1, 0), sharding: false });
  expect(getMessage(store, change({ shards: 2 }))).toMatch(advice);
  for (const kind of ['add-nodes', 'add-nodes-up-to', 'scale'] as const)
    expect(store.code({ kind, name: DEMO, nodeNumber: 4 })).toBe('LAYOUT_MISMATCH');
  store.must(change({ replicas: 1 }));
  settle(store);
  // The previous release must refuse this cluster, because it would add shards.
  expect(JSON.stringify(metaStoreToJson(store.state))).toContain(
    '"required_features":"no_sharding"',
  );

  store.must(setSharding(true));
  expect(JSON.stringify(metaStoreToJson(store.state))).not.toContain('required_features');
  store.must(change({ shards: 2 }));
  expect(getMessage(store, setSharding(false))).toMatch(/scale demo --shards 1" first/);
  settle(store);
  expect(getMessage(store, setSharding(false))).toMatch(/scale demo --shards 1" first/);
  const dump = JSON.stringify(metaStoreToJson(store.state)).replace(
    '"durability":',
    '"sharding":false,"durability":',
  );
  expect(parseDump(JSON.parse(dump))).toMatchObject({ ok: false, code: 'INVALID_BODY' });
  store.must(change({ shards: 1 }));
  expect(getMessage(store, setSharding(false))).toMatch(/scale demo --shards 1" first/);
  settle(store);
  store.must(setSharding(false));
});

describe('a change of shape', () => {
  test('grows from one host to three, as previewed and across restarts', () => {
    let store = createStore([2], 2, 0);
    store.must(addServersCommand(2, 2));
    store.must(change({ replicas: 1 }));
    settle(store);
    expect(formatDemo(store).toSorted()).toEqual(['12', '21']);

    store.must(addServersCommand(3, 2));
    const before = store.state;
    store.must(change({ shards: 3 }));
    const plan = planBetween(before, store.state, DEMO, store.context);
    expect(plan).toMatchObject({ addedProxies: [proxyAt(3)], slotCount: 5461, nodeNumber: 6 });
    expect(plan?.shape).toMatchObject({
      addedShards: [3],
      serverChanges: [{ to: { proxy: proxyAt(3) } }],
      faultTolerance: { toleratedHostFailures: 1 },
    });
    const dump = parseDump(JSON.parse(JSON.stringify(metaStoreToJson(store.state))));
    assert(dump.ok);
    store = new CheckedStore(dump.value);
    expect(settle(store)).toEqual([
      'server-added',
      'server-removed',
      'shard-added',
      'migrations-planned',
      'shape-reached',
    ]);
    expect(store.cluster.shards).toMatchObject(plan!.shape!.shards);
    expect(listSlotCounts(store).toSorted((a, b) => a - b)).toEqual([5461, 5461, 5462]);
  });

  test('gives slots to a new shard only once all proxies know it and its replica is in sync', () => {
    const store = createStore([3, 3], 2, 1);
    store.must(change({ shards: 3 }));
    expect(reconcile(store)).toEqual(['shard-added']);
    expect(reconcile(store)).toEqual([]);
    syncReplicas(store);
    for (const epoch of [store.cluster.epoch - 1, null]) {
      const command = buildReconcile(store.state);
      const epochs = { ...command.epochs, [proxyAt(1)]: epoch };
      expect(store.step({ ...command, epochs }).events).toEqual([]);
    }
    expect(reconcile(store)).toEqual(['migrations-planned']);
    expect(store.code(change({ shards: 3 }))).toBe(null);
    expect(store.code(change({ shards: 2 }))).toBe('MIGRATION_RUNNING');
  });

  test.each([{}, { isCleanupStalled: true }])(
    'ends a scale-out only after its cleanup (%o)',
    (end) => {
      const store = createStore([1, 1, 1], 2, 0);
      store.must(change({ shards: 3 }));
      expect([...reconcile(store), ...reconcile(store)]).toEqual([
        'shard-added',
        'migrations-planned',
      ]);
      for (const { task } of clusterMigrations(store.cluster, 0).migrations) {
        store.must({ kind: 'commit-migration', task });
      }
      const dump = parseDump(JSON.parse(JSON.stringify(metaStoreToJson(store.state))));
      assert(dump.ok);
      const restarted = new CheckedStore(dump.value);
      const cleaning = buildReconcile(restarted.state, () => ({ cleanedKeyCount: 0 }));
      expect(restarted.step(cleaning).events).toEqual([]);
      expect(getShapeStatus(restarted.state, restarted.cluster).phase).toBe('cleanup');
      restarted.must(
        end.isCleanupStalled ? { ...cleaning, ...end } : buildReconcile(restarted.state),
      );
      expect(getShapeStatus(restarted.state, restarted.cluster).phase).toBe('complete');
      expect(restarted.cluster).not.toHaveProperty('needsCleanup');
    },
  );

  test('does not move a master back between the steps of a drain', () => {
    const store = createStore([6, 6, 6], 6, 1);
    settle(store);
    store.must(change({ replicas: 2 }));
    playRound(store);
    syncReplicas(store);
    const { statuses } = buildReconcile(store.state);
    store.must({ kind: 'drain', address: proxyAt(1), statuses, isStepwise: true });
    syncReplicas(store);
    const halfway = formatDemo(store);
    store.must({ ...buildReconcile(store.state), isSwitching: true });
    expect(formatDemo(store)).toEqual(halfway);
    expect(settle(store)).toContain('shape-reached');
    expect(formatDemo(store)).not.toEqual(halfway);
  });

  test('removes a shard once it has deleted its keys, and frees its proxies', () => {
    const store = createStore([1, 1, 1], 3, 0);
    store.must(change({ shards: 2 }));
    expect(store.code({ kind: 'rebalance', name: DEMO })).toBe('NODE_NUMBER_CHANGING');
    reconcile(store);
    for (const { task } of clusterMigrations(store.cluster, 0).migrations) {
      store.must({ kind: 'commit-migration', task });
    }
    const withKeys = buildReconcile(store.state, () => ({ keyCount: 5 }));
    expect(store.step(withKeys).events).toEqual([]);
    expect(getShapeStatus(store.state, store.cluster).phase).toBe('cleanup');
    store.must({ ...withKeys, isCleanupStalled: true });
    expect(settle(store)).toEqual(['shape-reached']);
    expect(store.cluster.proxies).toEqual([proxyAt(1), proxyAt(2)]);

    store.must(change({ shards: 3 }));
    settle(store);
    expect(store.cluster.shards.map(({ id }) => id)).toEqual([1, 2, 4]);
  });

  test.each([
    [2, 2, 6, 0],
    [6, 0, 2, 2],
    [3, 1, 2, 2],
    [2, 2, 3, 1],
  ])(
    'goes from %i shards with %i replicas to %i with %i on full hosts',
    (from, had, shards, replicas) => {
      const store = createStore([2, 2, 2], from, had);
      store.must(change({ shards, replicas }));
      expect(settle(store).at(-1)).toBe('shape-reached');
      expect(formatDemo(store).map(({ length }) => length)).toEqual(
        Array(shards).fill(replicas + 1),
      );
    },
  );

  test('is previewed without counting a server that is down as a copy', () => {
    const store = createStore([2, 2, 2], 2, 2);
    store.report(1);
    const before = store.state;
    store.must(change({ shards: 1 }));
    const plan = planBetween(before, store.state, DEMO, CONTEXT);
    expect(plan?.shape?.faultTolerance.toleratedHostFailures).toBe(1);
  });

  test('distributes the slots by weight', () => {
    const store = createStore([1], 1, 0);
    store.must(addProxyCommand(2, 'other', null, { weight: 300 }));
    store.must(change({ shards: 2 }));
    settle(store);
    expect(listSlotCounts(store)).toEqual([4097, 12_287]);
  });

  test('vacates a proxy, and keeps each old server until the new one is in sync', () => {
    const store = SHAPES.ring();
    expect(getMessage(store, change({ vacate: [proxyAt(1)] }))).toMatch(/need 2 more servers/);
    store.must(addServersCommand(4, 2));
    store.must(change({ vacate: [proxyAt(1)] }));
    syncReplicas(store);
    for (let round = 0; round < 5; round++) reconcile(store);
    expect(formatDemo(store).filter((shard) => shard.includes('1'))).toHaveLength(2);
    settle(store);
    expect(store.cluster.proxies).toEqual([proxyAt(2), proxyAt(3), proxyAt(4)]);
  });

  test('moves a master only once the new replica is in sync', () => {
    const store = storeWithShards([1, 1, 1], [[1, 2]]);
    syncReplicas(store);
    store.must(change({ vacate: [proxyAt(1)] }));
    expect(reconcile(store)).toEqual(['server-added']);
    expect(reconcile(store)).toEqual([]);
    syncReplicas(store);
    expect(reconcile(store)).toEqual(['replica-promoted']);
  });

  test('keeps an old server that is briefly out of sync until the new one is in sync', () => {
    const store = storeWithShards([1, 1, 1], [[1, 2]]);
    syncReplicas(store);
    store.must(change({ vacate: [proxyAt(2)] }));
    reconcile(store);
    const requests = [buildSyncRequest(listDemoShards(store.state)[0]!, 'mark-out-of-sync')];
    store.must({ kind: 'sync-shards', requests });
    expect(reconcile(store)).toEqual([]);
    expect(settle(store)).toEqual(['server-removed', 'shape-reached']);
  });

  test('removes old servers that never sync to make room for new ones', () => {
    const store = storeWithShards([1, 1, 1, 1, 1], [[1, 2, 3]]);
    const requests = [buildSyncRequest(listDemoShards(store.state)[0]!, 'mark-out-of-sync')];
    store.must({ kind: 'sync-shards', requests });
    store.must(change({ vacate: [proxyAt(2), proxyAt(3)] }));
    for (let round = 0; round < 3; round++) reconcile(store);
    expect(formatDemo(store)[0]).toMatch(/^13(45|54)$/);
  });

  test('takes no step while a proxy is ahead of the broker', () => {
    const store = createStore([3, 3], 2, 1);
    store.must(change({ shards: 3 }));
    const command = buildReconcile(store.state);
    const epochs = { ...command.epochs, [proxyAt(1)]: nextEpoch(store.state.globalEpoch) };
    expect(store.step({ ...command, epochs }).events).toEqual([]);
  });

  test('finishes after the forced failover of a shard that is giving up its slots', () => {
    const store = createStore([1, 1], 2, 0);
    store.must(addServersCommand(3, 1));
    store.must(change({ shards: 1 }));
    expect(reconcile(store)).toEqual(['migrations-planned']);
    store.must(forceFailover(proxyAt(2)));
    expect(formatDemo(store)).toEqual(['1', '3']);
    settle(store);
    expect(store.cluster.proxies).toEqual([proxyAt(1)]);
  });

  test('replaces an earlier one', () => {
    const store = createStore([2, 2, 2], 1, 1);
    store.must(change({ shards: 3 }));
    reconcile(store);
    store.must(change({ shards: 1 }));
    expect(settle(store)).toEqual(['shard-removed', 'shard-removed', 'shape-reached']);
  });

  test('moves servers back if their new proxy is vacated in the middle of the move', () => {
    const store = createStore([2], 2, 0);
    store.must(addServersCommand(2, 1));
    store.must(addServersCommand(3, 1));
    store.must(change({ vacate: [proxyAt(1)] }));
    reconcile(store);
    const [proxy] = store.cluster.plannedShards![1]!.servers.map((server) => server.proxy);
    store.must(change({ vacate: [proxy!] }));
    expect(settle(store).at(-1)).toBe('shape-reached');
    expect(store.cluster.shards[1]?.master).toBe('10.0.0.1:7002');
  });

  test('does not blame servers that it had no reason to check', () => {
    const { state } = createStore([4, 4, 1], 2, 0);
    const { outcome } = apply(state, change({ replicas: 2 }), { ...CONTEXT, servers: {} });
    assert(!outcome.ok);
    expect(outcome.message).toMatch(/need 1 more server[^;]*$/);
  });

  test('continues on other servers if a host fails', () => {
    const store = createStore([1], 1, 0);
    store.must(addServersCommand(2, 1));
    store.must(change({ shards: 2 }));
    store.report(2);
    store.run({ kind: 'failover', address: proxyAt(2), node: null, statuses: [], isForced: false });
    expect(getShapeStatus(store.state, store.cluster).blocker).toMatch(/needs 10.0.0.2:6001/);
    store.must(addServersCommand(3, 1));
    settle(store);
    expect(formatDemo(store)).toEqual(['1', '3']);
  });

  test.each([0, 1])('with %i replicas continues if all hosts of a new shard fail', (replicas) => {
    const store = createStore(Array<number>(3 * (replicas + 1)).fill(1), 1, replicas);
    store.must(change({ shards: 2 }));
    expect(reconcile(store)).toEqual(['shard-added']);
    const dead = store.cluster.shards[1]!.servers.map(({ address }) => address);
    for (const address of dead) store.report(Number(/(\d+):/.exec(address)![1]));
    const isDead: StatusOverride = ({ node }) => (dead.includes(node) ? null : {});
    expect(settle(store, isDead).at(-1)).toBe('shape-reached');
    expect(listSlotCounts(store)).toEqual([8192, 8192]);
    expect(dead).not.toContain(store.cluster.shards[1]?.master);
  });

  test('replaces the dead replica of a new shard after the failure timeout, by a server that is up', () => {
    const store = createStore([2, 4], 1, 1);
    store.must(change({ shards: 2 }));
    reconcile(store);
    const dead = store.cluster.shards[1]!.servers[1]!;
    store.run(addServersCommand(1, 4));
    const up = { engine: 'redis', version: '7.0', usedBytes: 0, maxBytes: 0, systemBytes: 0 };
    store.context = { ...store.context, servers: { [dead.proxy]: [up, null, null, up] } };
    const requests = [buildSyncRequest(listDemoShards(store.state)[1]!, 'mark-out-of-sync')];
    store.must({ kind: 'sync-shards', requests });
    const isDead: StatusOverride = ({ node }) =>
      node === dead.address ? { isUp: false, downForMs: 5000 } : {};
    for (let round = 0; round < 2; round++) store.must(buildReconcile(store.state, isDead));
    settle(store, isDead);
    expect(store.cluster.shards[1]?.servers).toContainEqual({ ...dead, address: '10.0.0.1:7004' });
    expect(listSlotCounts(store)).toEqual([8192, 8192]);
  });

  test('is not complete while the proxy of a replica is down, but can be cancelled', () => {
    const store = createStore([1, 1], 1, 0);
    store.must(change({ replicas: 1 }));
    expect(reconcile(store)).toEqual(['server-added']);
    store.report(2);
    store.must(buildReconcile(store.state, ({ master }) => (master === null ? {} : null)));
    expect(getShapeStatus(store.state, store.cluster)).toMatchObject({
      phase: 'syncing',
      blocker: 'shard 1 needs 10.0.0.2:6001, which is down; restart it or add a server',
    });
    store.must({ kind: 'cancel-migrations', name: DEMO });
    settle(store, ({ node }) => (node.startsWith('10.0.0.2:') ? null : {}));
    expect(store.cluster.plannedShards).toBeUndefined();
  });

  test.each([
    [1, [2]],
    [0, [1]],
    [2, [0]],
    [1, [0, 2]],
  ])('restores %i replicas if a change to %j is cancelled at any step', (replicas, requests) => {
    for (let steps = 0; ; steps++) {
      const first = createStore([1, 1, 1], 1, replicas);
      syncReplicas(first);
      for (const each of requests) first.must(change({ replicas: each }));
      for (let step = 0; step < steps; step++) playRound(first);
      if (first.cluster.plannedShards === undefined) break;
      const dump = parseDump(JSON.parse(JSON.stringify(metaStoreToJson(first.state))));
      assert(dump.ok);
      const store = new CheckedStore(dump.value);
      store.must({ kind: 'cancel-migrations', name: DEMO });
      settle(store);
      const shape = { replicas, desiredReplicas: replicas, phase: 'complete' };
      expect(getShapeStatus(store.state, store.cluster)).toMatchObject(shape);
      expect(store.cluster.previousReplicas).toBeUndefined();
    }
  });

  test('keeps the new replicas when it is cancelled if a setting needs them', () => {
    const store = createStore([1, 1], 1, 0);
    store.must(change({ replicas: 1 }));
    playRound(store);
    syncReplicas(store);
    const changes = [['durability', 'replicated_strict']] as const;
    store.must({ kind: 'change-config', name: DEMO, changes });
    store.must({ kind: 'cancel-migrations', name: DEMO });
    expect(store.cluster.replicas).toBe(1);
  });

  test('plans no server on a vacated proxy again, also after a restart', () => {
    const first = storeWithShards([3, 1, 1, 2], [[1, 2]]);
    first.must(change({ vacate: [proxyAt(1)] }));
    const dump = parseDump(JSON.parse(JSON.stringify(metaStoreToJson(first.state))));
    assert(dump.ok);
    const store = new CheckedStore(dump.value);
    const listPlanned = () =>
      store.cluster.plannedShards!.flatMap(({ servers }) => servers.map(({ proxy }) => proxy));
    expect(getMessage(store, change({ shards: 3 }))).toMatch(/need 2 more servers/);
    store.must(change({ shards: 2 }));
    reconcile(store);
    store.report(4);
    store.must(buildReconcile(store.state, ({ node }) => (node.includes('.4:') ? null : {})));
    expect(listPlanned()).not.toContain(proxyAt(1));
    store.run(addServersCommand(4, 2));
    settle(store);
    expect(store.cluster.proxies).not.toContain(proxyAt(1));
    expect(store.cluster.vacatedProxies).toBeUndefined();
  });

  test.each([2, 4])('to %i shards stays cancelled', (shards) => {
    const store = createStore([3, 3, 3], 3, 1);
    const slots = listSlotCounts(store);
    store.must(change({ shards }));
    for (let round = 0; round < 2; round++) {
      reconcile(store);
      syncReplicas(store);
    }
    expect(store.cluster.migrations).not.toEqual([]);
    const agreed = clusterMigrations(store.cluster, 0).migrations.map(({ task }) => task);
    store.must({ kind: 'cancel-migrations', name: DEMO, agreed });
    expect(settle(store)).not.toContain('migrations-planned');
    expect(listSlotCounts(store)).toEqual(slots);
    expect(store.cluster.plannedShards).toBeUndefined();
  });

  test('is dropped by a broker whose proxies are ahead of it', () => {
    const store = createStore([2, 2], 2, 1);
    store.must(change({ shards: 1 }));
    const stale = new CheckedStore(store.state);
    store.must({ kind: 'cancel-migrations', name: DEMO });
    stale.must({ kind: 'adopt-roles', reports: buildRoleReports(store.state), isForced: false });
    expect(stale.cluster.plannedShards).toBeUndefined();
  });

  test.each([
    [2, 3],
    [3, 2],
  ])('from %i to %i shards can be repeated after a recovery at any step', (from, shards) => {
    const store = createStore([2, 2], 2, 1);
    store.must(addServersCommand(3, 2));
    store.must(change({ shards: from }));
    settle(store);
    const backup = store.state;
    store.must(change({ shards }));
    const listCopies = ({ cluster }: CheckedStore) =>
      cluster.shards.map(({ id, master, slots, servers }) => [id, master, slots, new Set(servers)]);
    while (store.cluster.plannedShards !== undefined) {
      const stale = new CheckedStore(backup);
      stale.must({ kind: 'adopt-roles', reports: buildRoleReports(store.state), isForced: false });
      expect(listCopies(stale)).toEqual(listCopies(store));
      settle(stale);
      stale.must(change({ shards }));
      settle(stale);
      expect(formatDemo(stale).map(({ length }) => length)).toEqual(Array(shards).fill(2));
      expect(listSlotCounts(stale)).not.toContain(0);
      playRound(store);
    }
  });
});

test('in ordered mode, index 3n + k holds copy k of the nth shard', () => {
  const store = storeWithServers(Array<number>(9).fill(1), true);
  store.must(create(2, 1));
  expect(formatDemo(store)).toEqual(['12', '54']);
  const reach = (shards: number, replicas: number): string[] => {
    store.must(change({ shards, replicas }));
    settle(store);
    return formatDemo(store);
  };
  expect(reach(3, 2)).toEqual(['123', '564', '978']);
  expect(reach(2, 0)).toEqual(['1', '4']);
  expect(store.cluster.proxies).toEqual([proxyAt(1), proxyAt(4)]);
  expect(getMessage(store, change({ shards: 4 }))).toMatch(/no proxy with index 9/);
});

test('a cluster of chunks must be converted, and then takes no node counts', () => {
  const store = storeWithCluster(3, 4);
  expect(getMessage(store, change({ shards: 3 }))).toMatch(/"undermoon cluster convert demo"/);
  expect(getMessage(store, change({ layout: 'shards', shards: 4 }))).toMatch(/^NO_AVAILABLE/);
  const legacy = new CheckedStore(store.state, { legacyProxies: [proxyAt(1)] });
  expect(legacy.code(change({ layout: 'shards' }))).toBe('VERSIONS_DIFFER');
  const { epoch: version } = store.cluster;
  const shards = store.cluster.shards.map((each) => ({ ...each, sync: { ...each.sync, version } }));
  store.must(change({ layout: 'shards' }));
  expect(store.cluster).toMatchObject({ layout: 'shards', shards });
  for (const kind of ['add-nodes', 'add-nodes-up-to', 'shrink', 'scale'] as const) {
    expect(store.code({ kind, name: DEMO, nodeNumber: 8 })).toBe('LAYOUT_MISMATCH');
  }
});

test('a shortage names no proxy of another cluster', () => {
  const store = storeWithServers([2, 2, 2]);
  store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
  syncReplicas(store);
  const [failed, survivor] = store.cluster.proxies;
  store.must(forceFailover(failed!));
  store.run(addProxyCommand(Number(/(\d+):/.exec(failed!)?.[1])));
  const explain = (command: StoreCommand) =>
    JSON.stringify(apply(store.state, command, { ...CONTEXT, legacyProxies: [survivor!] }).outcome);
  expect(explain({ kind: 'add-nodes', name: DEMO, nodeNumber: 4 })).toContain(
    `${failed} is reserved`,
  );
  for (const size of [{ nodeNumber: 4 }, { shards: 1, replicas: 0 }]) {
    const text = explain({ kind: 'create-cluster', name: clusterName('other'), ...size });
    expect(text).toContain('reserved for other clusters');
    expect(text).not.toContain('10.0.0.');
  }
});

test('in ordered mode, proxies can move, and all of them to one host', () => {
  const locate = (n: number, host: string) =>
    ({ kind: 'locate-proxy', address: proxyAt(n), host, zone: 'z' }) as const;
  const store = storeWithServers(Array<number>(6).fill(1), true);
  for (let n = 1; n <= 6; n++) store.must(locate(n, 'node1'));
  store.must(create(1, 1));
  store.must(change({ shards: 2, replicas: 1 }));
  store.must(locate(5, 'node2'));
  settle(store);
  expect(formatDemo(store)).toEqual(['12', '54']);
  store.report(2);
  const { failures } = store.state;
  store.must(locate(2, 'node3'));
  expect(store.state.failures).toBe(failures);
  const hosts = store.cluster.shards.map(({ servers }) => servers.map(({ host }) => host).join());
  expect(hosts).toEqual(['node1,node3', 'node2,node1']);

  const chunks = storeWithServers([2, 2], true);
  for (const n of [1, 2]) chunks.must(locate(n, 'node1'));
  chunks.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
  chunks.must(locate(2, 'node2'));
  expect(storeWithCluster(2, 4).code(locate(1, 'host-2'))).toBe('IN_USE');
});
