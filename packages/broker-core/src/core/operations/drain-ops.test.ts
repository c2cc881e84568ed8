import { metaStoreSchema, metaStoreToJson } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { storeWithShards, syncReplicas } from '../../../test/shard-fixture.ts';
import {
  addProxyCommand,
  buildSyncRequest,
  listDemoShards,
  CheckedStore,
  clusterName,
  DEMO,
  proxyAt,
  buildStatuses,
  storeWithCluster,
} from '../../../test/store-fixture.ts';
import type { StoreCommand } from '../state/command.ts';
import type { BackendStatus } from '../state/proxy-status.ts';
import { findStopBlocker } from './drain-ops.ts';

const undrain = (n: number): StoreCommand => ({ kind: 'undrain', address: proxyAt(n) });

function drain(store: CheckedStore, n: number, change?: Parameters<typeof buildStatuses>[1]) {
  const statuses = buildStatuses(store.state, change);
  return store.code({ kind: 'drain', address: proxyAt(n), statuses });
}

function balance(store: CheckedStore): void {
  store.must({
    kind: 'balance',
    name: DEMO,
    statuses: buildStatuses(store.state),
    isForced: false,
  });
}

test('a drained proxy has no masters until it is undrained and its cluster balanced', () => {
  const store = storeWithCluster(2, 4);
  expect(drain(store, 1)).toBeNull();
  expect(store.chunk().rolePosition).toBe('SecondChunkMaster');
  const { state } = store;
  balance(store);
  expect(drain(store, 1)).toBeNull();
  expect(store.state).toBe(state);
  const dump = metaStoreToJson(state);
  expect(JSON.stringify(metaStoreToJson(metaStoreSchema.parse(dump)))).toBe(JSON.stringify(dump));
  store.must(undrain(1));
  balance(store);
  expect(store.chunk().rolePosition).toBe('Normal');
  expect(JSON.stringify(metaStoreToJson(store.state))).not.toContain('drained');
});

test.each([
  ['is disconnected', { isLinked: false }],
  ['has never synced', { hasSynced: false }],
  ['is down', { isUp: false }],
  ['is writing its first AOF', { isAofIncomplete: true as const }],
])('changes nothing while the replica %s', (_, change) => {
  const store = storeWithCluster(2, 4);
  const { state } = store;
  expect(drain(store, 1, ({ master }) => (master === null ? {} : change))).toBe('PROXY_NOT_SYNC');
  expect(drain(store, 1, () => null)).toBe('PROXY_NOT_SYNC');
  expect(store.state).toBe(state);
});

test('rejects a drain if the partner is drained or reported as down', () => {
  const store = storeWithCluster(2, 4);
  store.report(2);
  expect(drain(store, 1)).toBe('NO_AVAILABLE_RESOURCE');
  store.must({ kind: 'withdraw-report', address: proxyAt(2), reporterId: 'r1' });
  expect(drain(store, 1)).toBeNull();
  expect(drain(store, 2)).toBe('NO_AVAILABLE_RESOURCE');
  expect(drain(store, 9)).toBe('PROXY_NOT_FOUND');
  expect(store.code(undrain(9))).toBe('PROXY_NOT_FOUND');
});

test('replaces a drained proxy only when forced', () => {
  const store = storeWithCluster(3, 4);
  expect(drain(store, 1)).toBeNull();
  store.report(1);
  const { state } = store;
  const failover = { kind: 'failover', address: proxyAt(1), node: null, statuses: [] } as const;
  expect(store.run({ ...failover, isForced: false })).toMatchObject({ reason: 'DRAINED' });
  expect(store.state).toBe(state);
  expect(store.run({ ...failover, isForced: true })).toEqual({ ok: true, value: proxyAt(3) });
});

test.each([
  ['after its grace period', [30], null],
  ['not if an operator drained it before', [undefined, 30], 'FAILOVER_BLOCKED'],
  ['not if an operator drained it afterwards', [30, undefined], 'FAILOVER_BLOCKED'],
])('replaces a proxy that has shut down: %s', (_, periods, code) => {
  const store = storeWithCluster(3, 4);
  const address = proxyAt(1);
  for (const graceSeconds of periods)
    store.must({ kind: 'drain', address, graceSeconds, statuses: buildStatuses(store.state) });
  store.report(1);
  const failOverAfter = (seconds: number): string | null => {
    store.pass(seconds);
    store.must({ kind: 'purge-failures' });
    const statuses = buildStatuses(store.state);
    return store.code({ kind: 'failover', address, node: null, statuses, isForced: false });
  };
  expect(failOverAfter(29)).toBe('FAILOVER_BLOCKED');
  expect(failOverAfter(1)).toBe(code);
  expect(store.state.proxies.get(proxyAt(3))?.cluster).toBe(code === null ? DEMO : null);
});

test.each([
  [{ owner: 'a' }, { owner: 'a' }, 'a'],
  [{ owner: 'a' }, {}, undefined],
  [{}, { owner: 'a' }, undefined],
  [{ graceSeconds: 30 }, { owner: 'a' }, undefined],
  [{ owner: 'a', graceSeconds: 30 }, {}, undefined],
  [{ owner: 'a', graceSeconds: 30 }, { owner: 'b' }, 'b'],
  [{ owner: 'b' }, { owner: 'a', graceSeconds: 30 }, 'b'],
])('after the drains %j and %j, the owner is %s', (first, second, owner) => {
  const store = storeWithCluster(3, 4);
  const address = proxyAt(1);
  for (const terms of [first, second])
    store.must({ kind: 'drain', address, ...terms, statuses: buildStatuses(store.state) });
  const endedBy = ['a', 'b'].find((each) => {
    store.must({ kind: 'undrain', address, owner: each });
    return store.state.proxies.get(address)?.isDrained === false;
  });
  expect(endedBy).toBe(owner);
  expect(store.state.proxies.get(address)).not.toHaveProperty('drainOwner');
});

test('does not allocate a drained proxy to a chunk', () => {
  const store = new CheckedStore();
  for (let n = 1; n <= 2; n++) store.must(addProxyCommand(n));
  expect(drain(store, 1)).toBeNull();
  const create = { kind: 'create-cluster', name: clusterName('x'), nodeNumber: 4 } as const;
  expect(store.code(create)).toBe('NO_AVAILABLE_RESOURCE');
  store.must(undrain(1));
  store.must(create);
});

/** The steps of a drain of proxy 1, which has the master of a shard with two replicas. */
const DRAIN_STEPS = {
  start: syncReplicas,
  drained: (store) => void drain(store, 1),
  'taken over': (store) => {
    const shard = listDemoShards(store.state)[0]!;
    const former = shard.replicas.find(({ proxy }) => proxy === proxyAt(1))!;
    const requests = [buildSyncRequest(shard, 'mark-in-sync', [former.address])];
    store.must({ kind: 'sync-shards', requests });
  },
  'in sync': syncReplicas,
  undrained: (store) => store.must(undrain(1)),
  'out of sync': (store) => {
    drain(store, 1);
    const shard = listDemoShards(store.state)[0]!;
    const replicas = shard.replicas.map(({ address }) => address);
    const requests = [buildSyncRequest(shard, 'mark-out-of-sync', replicas)];
    store.must({ kind: 'sync-shards', requests });
  },
} satisfies Record<string, (store: CheckedStore) => void>;

test.each([
  { after: 'start', reason: 'has-masters' },
  { after: 'drained', reason: 'taking-over' },
  { after: 'drained', down: 1, status: null, reason: 'taking-over' },
  { after: 'taken over', reason: 'last-replica' },
  { after: 'taken over', status: { mayBeMaster: true }, reason: 'last-replica' },
  { after: 'taken over', down: 3, reason: undefined },
  { after: 'in sync', status: { mayBeMaster: true }, reason: 'demoting' },
  { after: 'in sync', status: { master: null }, reason: 'demoting' },
  { after: 'in sync', status: null, reason: 'demoting' },
  { after: 'in sync', master: null, reason: 'last-replica' },
  { after: 'in sync', master: { isUp: false }, reason: 'last-replica' },
  { after: 'in sync', down: 1, status: null, reason: undefined },
  { after: 'in sync', reason: undefined },
  { after: 'taken over', down: 3, isStrict: true, reason: 'blocks-writes' },
  { after: 'in sync', isStrict: true, reason: undefined },
  { after: 'undrained', reason: 'not-drained' },
  { after: 'out of sync', reason: undefined },
  { after: 'out of sync', master: { isUp: false }, reason: 'last-replica' },
] as const)('finds what keeps a host from stopping: %j', (row) => {
  const store = storeWithShards([1, 1, 1], [[1, 2, 3]]);
  for (const [name, step] of Object.entries(DRAIN_STEPS)) {
    step(store);
    if (name === row.after) break;
  }
  if (row.isStrict)
    store.must({
      kind: 'change-config',
      name: DEMO,
      changes: [['durability', 'replicated_strict']],
    });
  if (row.down) store.must({ kind: 'report-failure', address: proxyAt(row.down), reporterId: 'c' });
  const getStatus = (proxy: NodeAddress, change: Partial<BackendStatus> | null = {}) =>
    buildStatuses(store.state, () => change).filter((status) => status.proxy === proxy);
  const statuses = [...getStatus(proxyAt(1), row.status), ...getStatus(proxyAt(2), row.master)];
  const blocker = findStopBlocker(store.state, proxyAt(1), statuses, store.context);
  expect(blocker?.reason).toBe(row.reason);
});

test('a drain without replicas fails while the target of its move is down', () => {
  const store = storeWithShards([1, 1], [[1]]);
  expect(drain(store, 1)).toBe('PROXY_NOT_SYNC');
  store.must({ kind: 'report-failure', address: proxyAt(2), reporterId: 'c' });
  expect(drain(store, 1)).toBe('NO_AVAILABLE_RESOURCE');
});
