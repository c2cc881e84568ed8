// Property tests over random mutation sequences. After each mutation, the fixture checks slot ownership, membership
// and epochs; this file checks the remaining invariants.
import assert from 'node:assert/strict';
import {
  getAddressHost,
  getSyncState,
  pickUnknownFields,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { addUnknownFields, sizeForTier } from '@undermoon/testkit';
import * as fc from 'fast-check';
import { test } from 'vitest';
import { apply } from '../src/core/operations/apply.ts';
import type { ApplyContext, StoreCommand } from '../src/core/state/command.ts';
import { isReported } from '../src/core/state/failure-reports.ts';
import { placementViolations, storeViolations } from '../src/core/state/invariants.ts';
import { emptyStore, type StoreState } from '../src/core/state/model.ts';
import { findMember, hostsMaster } from '../src/core/state/shard.ts';
import { clusterView } from '../src/core/state/query.ts';
import { parseDump } from '../src/core/state/restore.ts';
import { metaStoreToJson } from '@undermoon/broker-api';
import { toCommand, HOSTS, PROXIES, storeAction, type StoreAction } from './command-arbitrary.ts';
import {
  address,
  addProxyCommand,
  allocateChunks,
  CheckedStore,
  clusterName,
  DEMO,
  EXPANDING_DUMP,
  listDemoShards,
  proxyAt,
} from './store-fixture.ts';
import { anyShape, SHAPE_PROXIES, shapeAction, toShapeCommands } from './shape-arbitrary.ts';
import { settle, storeWithServers } from './shard-fixture.ts';
import { checkCopies, checkShardRecords } from './shard-properties.ts';

function listMembers(state: StoreState): Map<NodeAddress, string> {
  const members = new Map<NodeAddress, string>();
  for (const [cluster, { proxies }] of state.clusters) {
    for (const [index, proxy] of proxies.entries()) members.set(proxy, `${cluster} ${index}`);
  }
  return members;
}

// A replacement proxy must have been free (or freed by the same command) and not suspected of failure.
function checkReplacements(before: StoreState, store: CheckedStore): void {
  const then = new Set(listMembers(before).values());
  for (const [proxy, place] of listMembers(store.state)) {
    // A chunk's index changes when free chunks before it are removed.
    const isMoved = before.proxies.get(proxy)?.cluster === place.split(' ')[0];
    if (!then.has(place) || isMoved) continue;
    assert(!store.state.failedProxies.has(proxy), `${proxy} is failed and was taken`);
    assert(!store.state.failures.has(proxy), `${proxy} is reported and was taken`);
    const from = before.proxies.get(proxy)?.cluster ?? null;
    const isIdle = findMember(before, proxy)?.shards.every(({ hasSlots }) => !hasSlots);
    const wasFreed = from === null || !store.state.clusters.has(from) || isIdle;
    assert(wasFreed, `${proxy} was taken from the cluster ${from}`);
  }
}

/** Memoizes by state, since each state is inspected both after and before a step. */
function memoize<T>(find: (state: StoreState) => T): (state: StoreState) => T {
  const known = new WeakMap<StoreState, { readonly value: T }>();
  return (state) => {
    const found = known.get(state) ?? { value: find(state) };
    known.set(state, found);
    return found.value;
  };
}

const getViews = memoize((state) =>
  [...state.clusters.values()].map((cluster) => clusterView(state, cluster, 0)),
);

// A failed member will be replaced by an empty proxy, so it must not host any master.
function checkFailedMembers({ state }: CheckedStore): void {
  for (const failed of state.failedProxies) {
    const place = findMember(state, failed);
    assert(place === null || !hostsMaster(place), `${failed} is failed and has masters`);
  }
}

// A migration whose addresses change must get a new epoch.
function checkMigrations(before: StoreState, store: CheckedStore): void {
  const old = getMigrations(before);
  for (const [task, ends] of getMigrations(store.state)) {
    assert.equal(old.get(task) ?? ends, ends, `${task} got other addresses and kept its epoch`);
  }
}

const getMigrations = memoize((state): ReadonlyMap<string, string> => {
  const migrations = new Map<string, string>();
  for (const { name, nodes } of getViews(state)) {
    for (const { ranges, tag } of nodes.flatMap((node) => node.slots)) {
      if (tag.kind === 'none') continue;
      const { epoch, ...ends } = tag.meta;
      migrations.set(`${name} ${ranges.join(' ')} ${tag.kind} ${epoch}`, JSON.stringify(ends));
    }
  }
  return migrations;
});

// A replacement may be pending only if the survivor is down, a promotion is unconfirmed, or no free proxy is suitable.
function checkPendingReplacements(store: CheckedStore): void {
  const { state } = store;
  if (state.enableOrderedProxy) return;
  for (const failed of state.failedProxies) {
    const place = findMember(state, failed);
    if (place === null) continue;
    const survivor = place.shards[0]!.masterProxy;
    if (state.failedProxies.has(survivor) || isReported(state, survivor, store.context)) continue;
    if (place.shards.some(({ sync }) => getSyncState(sync) === 'promoting')) continue;
    const survivorHost = state.proxies.get(survivor)?.host;
    // A former replica is reserved for its own chunk, and is kept even from that while a failover is blocked.
    const isBlocked = (state.failures.get(survivor)?.blocked.length ?? 0) > 0;
    const reserved = [...state.clusters.values()]
      .flatMap(({ shards }) => shards)
      .filter(({ servers }) => isBlocked || servers.every(({ proxy }) => proxy !== failed))
      .map(({ formerReplica }) => formerReplica);
    const fitting = [...state.proxies.values()].filter(
      (proxy) =>
        proxy.cluster === null &&
        (proxy.assignedTo ?? place.cluster.name) === place.cluster.name &&
        !proxy.isDrained &&
        !proxy.nodeAddresses.some((node) => reserved.includes(node)) &&
        proxy.host !== survivorHost &&
        !state.failedProxies.has(proxy.proxyAddress) &&
        !state.failures.has(proxy.proxyAddress),
    );
    assert.deepEqual(fitting, [], `${failed} waits`);
  }
}

function withUnknownFields(state: StoreState): StoreState {
  const parsed = parseDump(
    addUnknownFields(metaStoreToJson(state), /\/(?:clusters|all_proxies|failures)$/),
  );
  assert(parsed.ok);
  return parsed.value;
}

/** The objects that have an identity, by name. */
const getEntities = memoize((state) => {
  const entities = new Map<string, object>([['', state], ...state.proxies, ...state.clusters]);
  for (const { name, shards } of state.clusters.values())
    for (const shard of shards) entities.set(`${name} ${shard.id}`, shard);
  return entities;
});

// The fields of a newer release last as long as their object.
function checkUnknownFields(before: StoreState, after: StoreState): void {
  for (const [name, entity] of getEntities(after)) {
    const old = getEntities(before).get(name) ?? entity;
    if (old !== entity) assert.deepEqual(pickUnknownFields(entity), pickUnknownFields(old), name);
  }
}

interface LoggedStep {
  readonly command: StoreCommand;
  readonly context: ApplyContext;
}

let stepCount = 0;

function runAll(store: CheckedStore, actions: readonly StoreAction[]): StoreState {
  const start = store.state;
  const log: LoggedStep[] = [];
  for (const action of actions) {
    stepCount++;
    if (action.kind === 'pass') store.pass(action.seconds);
    const command = toCommand(action, store.state);
    if (command === null) continue;
    const before = store.state;
    // Serializing a state is the slowest check, so do it only every few steps.
    const frozen = stepCount % 8 === 0 ? serialize(before) : null;
    log.push({ command, context: { ...store.context } });
    store.step(command);
    if (frozen !== null) assert.equal(serialize(before), frozen, 'the old state was changed');
    checkReplacements(before, store);
    checkShardRecords(before, store.state, action);
    checkFailedMembers(store);
    checkMigrations(before, store);
    checkUnknownFields(before, store.state);
    checkPendingReplacements(store);
    if (!store.state.enableOrderedProxy) assert.deepEqual(placementViolations(store.state), []);
  }
  const read = parseDump(JSON.parse(serialize(store.state)));
  assert(read.ok, JSON.stringify(read));
  assert.equal(serialize(read.value), serialize(store.state));
  assert.equal(serialize(replay(start, log)), serialize(store.state), 'a replay leads elsewhere');
  return store.state;
}

function serialize(state: StoreState): string {
  return JSON.stringify(metaStoreToJson(state));
}

function replay(start: StoreState, log: readonly LoggedStep[]): StoreState {
  return log.reduce((state, { command, context }) => apply(state, command, context).state, start);
}

const settings = fc.record({
  failureQuorum: fc.integer({ min: 1, max: 2 }),
  migrationLimit: fc.integer({ min: 0, max: 2 }),
  hostMigrationLimit: fc.constantFrom(0, 0, 1, 2),
});

const SCALE = sizeForTier({ full: 1, long: 10 });
const PARTS = sizeForTier({ full: 1, long: 20 });

// Split into parts, so that each stays within the test timeout on a busy machine.
test.each(Array.from({ length: PARTS }, (_, part) => part + 1))(
  'every mutation sequence preserves the invariants and replays to the same state: part %i',
  async () => {
    const input = fc.record({
      actions: fc.array(storeAction, { minLength: 150, maxLength: 250, size: 'max' }),
      settings,
    });
    await fc.assert(
      fc.property(input, ({ actions, settings: context }) => {
        const store = new CheckedStore(emptyStore(false), context);
        for (let n = 1; n <= PROXIES; n += 2) store.must(addProxyCommand(n, `h${n % HOSTS}`));
        assert.deepEqual(storeViolations(runAll(store, actions)), []);
      }),
      // Shrinking a case of this length takes minutes. Use the seed to reproduce it instead.
      { numRuns: 30, endOnFailure: true },
    );
  },
  120_000,
);

test('the invariants hold in ordered mode', async () => {
  const actions = fc.array(storeAction, { minLength: 100, maxLength: 200, size: 'max' });
  await fc.assert(
    fc.property(actions, settings, (run, context) => {
      const store = new CheckedStore(emptyStore(true), context);
      for (let n = 1; n <= PROXIES; n++) store.must(addProxyCommand(n, 'h', n - 1));
      const state = runAll(store, run);
      assert(state.clusters.size <= 1 && state.failedProxies.size <= PROXIES);
    }),
    { numRuns: 20 * SCALE, endOnFailure: true },
  );
});

test('the invariants hold during an expansion', async () => {
  const parsed = parseDump(EXPANDING_DUMP);
  assert(parsed.ok);
  const start = parsed.value;
  const members = [...start.proxies.values()];
  const onMember: fc.Arbitrary<StoreAction> = fc.oneof(
    storeAction,
    fc
      .constantFrom(...members)
      .map(
        (proxy) => ({ kind: 'fail-over', address: proxy.proxyAddress, scenario: 'all' }) as const,
      ),
    fc.tuple(fc.constantFrom(...members), fc.constantFrom(null, 6002, 6003)).map(
      ([proxy, port]) =>
        ({
          kind: 'add-proxy',
          address: proxy.proxyAddress,
          nodeAddresses: proxy.nodeAddresses,
          host: 'ignored',
          index: null,
          zone: null,
          weight: null,
          replicaAddress:
            port === null ? null : address(`${getAddressHost(proxy.proxyAddress)}:${port}`),
        }) as const,
    ),
    fc.constant({ kind: 'balance-masters', name: clusterName('demo'), scenario: 'all' } as const),
  );
  await fc.assert(
    fc.property(fc.array(onMember, { minLength: 40, maxLength: 100, size: 'max' }), (actions) => {
      runAll(new CheckedStore(withUnknownFields(start)), actions);
    }),
    { numRuns: 25 * SCALE },
  );
});

test('a cluster of shards keeps its copies through faults and changes, and then reaches its shape', async () => {
  const servers = fc.array(fc.integer({ min: 1, max: 4 }), {
    minLength: SHAPE_PROXIES,
    maxLength: SHAPE_PROXIES,
  });
  const actions = fc.array(shapeAction, { minLength: 10, maxLength: 120, size: 'max' });
  await fc.assert(
    fc.property(servers, anyShape, actions, (counts, shape, run) => {
      const store = storeWithServers(counts);
      fc.pre(store.run({ kind: 'create-cluster', name: DEMO, ...shape }).ok);
      store.state = withUnknownFields(store.state);
      const dead = new Set<string>();
      let desired: number | null = shape.shards;
      const play = (action: (typeof run)[number]): void => {
        for (const command of toShapeCommands(action, store.state, dead)) {
          const before = store.state;
          const isAccepted = store.run(command).ok;
          checkCopies(before, store.state, command);
          checkMigrations(before, store);
          checkUnknownFields(before, store.state);
          assert.deepEqual(placementViolations(store.state), []);
          if (isAccepted && command.kind === 'change-shape') desired = command.shards ?? desired;
          if (isAccepted && command.kind === 'cancel-migrations') desired = null;
        }
      };
      for (const action of run) play(action);
      const read = parseDump(JSON.parse(serialize(store.state)));
      assert(read.ok, JSON.stringify(read));
      store.state = read.value;
      for (let n = 1; n <= SHAPE_PROXIES; n++) {
        play({ kind: 'revive', n });
        play({ kind: 'undrain', address: proxyAt(n) });
      }
      settle(store);
      const { plannedShards, shards, replicas } = store.cluster;
      assert.equal(plannedShards, undefined, 'the change is stuck');
      assert.equal(shards.length, desired ?? shards.length);
      for (const shard of listDemoShards(store.state)) {
        assert(shard.hasSlots);
        // After a cancelled change, there may be too few servers for all replicas.
        if (desired !== null) assert.equal(shard.replicas.length, replicas);
      }
    }),
    { numRuns: 40 * SCALE, endOnFailure: true },
  );
}, 120_000);

test('the properties ran for enough steps', () => {
  assert(stepCount >= 5200 * PARTS + 3600 * SCALE, `${stepCount} steps`);
});

test('allocation does not depend on the order of registration', async () => {
  const order = fc.shuffledSubarray(
    Array.from({ length: PROXIES }, (_, i) => i + 1),
    { minLength: PROXIES },
  );
  await fc.assert(
    fc.property(order, (numbers) => {
      const store = new CheckedStore();
      for (const n of numbers) store.must(addProxyCommand(n, `h${n % HOSTS}`));
      const pairs = allocateChunks(store.state, 6);
      assert(pairs.ok);
      const text = pairs.pairs.map((pair) => pair.map((proxy) => proxy.proxyAddress).join(' '));
      const reference = new CheckedStore();
      for (let n = 1; n <= PROXIES; n++) reference.must(addProxyCommand(n, `h${n % HOSTS}`));
      const expected = allocateChunks(reference.state, 6);
      assert(expected.ok);
      assert.deepEqual(
        text,
        expected.pairs.map((pair) => pair.map((proxy) => proxy.proxyAddress).join(' ')),
      );
    }),
    { numRuns: 30 },
  );
});
