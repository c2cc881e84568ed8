// The broker's side of the failover protocol, as scenarios. Host 1 has the master A1 and the replica of B1, and host 2
// has B1 and the replica of A1. Proxy 3 is a spare.
import assert from 'node:assert/strict';
import { metaStoreToJson } from '@undermoon/broker-api';
import {
  getAddressHost,
  getSyncState,
  type NodeAddress,
  parseClusterName,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import {
  address,
  addProxyCommand,
  buildRoleReports,
  buildStatuses,
  buildSyncRequest,
  CheckedStore,
  DEMO,
  getRunId,
  epoch,
  proxyAt,
  storeWithCluster,
  listDemoShards,
} from '../../../test/store-fixture.ts';
import { SHAPES } from '../../../test/shard-fixture.ts';
import { isAllocatable } from '../placement/proxy-pool.ts';
import type { StoreCommand, StoreOutcome } from '../state/command.ts';
import { emptyStore } from '../state/model.ts';
import type { BackendStatus } from '../state/proxy-status.ts';
import { clusterMigrations, proxyView } from '../state/query.ts';
import { parseDump } from '../state/restore.ts';
import { mayRemoveServer, mayReplaceServer, removeServer } from '../state/shard-record.ts';
import type { Shard } from '../state/shard.ts';
import { listBlockedFailovers } from './blocked-failover.ts';

const A1 = address('10.0.0.1:7001');
const A2 = address('10.0.0.2:7002');
const B1 = address('10.0.0.2:7001');
const B2 = address('10.0.0.1:7002');

const NOT_REPLACED = { ok: true, value: null };
const REPLACED = { ok: true, value: proxyAt(3) };

/** Overrides of the healthy status by server. `null` makes its proxy unreachable. */
type Faults = Readonly<Record<string, Partial<BackendStatus> | null>>;

class Scenario {
  readonly store: CheckedStore;

  constructor(store = storeWithCluster(3, 4)) {
    this.store = store;
  }

  get shards(): Shard[] {
    return listDemoShards(this.store.state);
  }

  /** The master and state of each shard. */
  get summary(): string[][] {
    return this.shards.map(({ master, sync }) => [master, getSyncState(sync)]);
  }

  get blocked(): ReturnType<typeof listBlockedFailovers> {
    return listBlockedFailovers(this.store.state);
  }

  shard(master: NodeAddress): Shard {
    const shard = this.shards.find((each) => each.master === master);
    assert(shard !== undefined, `${master} is not a master`);
    return shard;
  }

  /** Relays requests and returns the number of events. */
  relay(...requests: SyncRequest[]): number {
    return this.store.step({ kind: 'sync-shards', requests }).events.length;
  }

  markOutOfSync(master: NodeAddress): void {
    this.relay(buildSyncRequest(this.shard(master), 'mark-out-of-sync'));
  }

  markAllInSync(): this {
    this.relay(...this.shards.map((shard) => buildSyncRequest(shard, 'mark-in-sync')));
    return this;
  }

  statuses(faults: Faults = {}): ReturnType<typeof buildStatuses> {
    return buildStatuses(this.store.state, ({ node }) =>
      node in faults ? (faults[node] ?? null) : {},
    );
  }

  /** Builds the failover of a proxy, given by number, or of a master, with the statuses as they are now. */
  prepare(target: number | NodeAddress, faults?: Faults, isForced = false): StoreCommand {
    const isProxy = typeof target === 'number';
    const proxy = isProxy ? proxyAt(target) : address(`${getAddressHost(target)}:6001`);
    const statuses = this.statuses(faults).filter((status) => status.proxy !== proxy);
    return { kind: 'failover', address: proxy, node: isProxy ? null : target, statuses, isForced };
  }

  failover(target: number | NodeAddress, faults?: Faults): StoreOutcome {
    return this.store.run(this.prepare(target, faults));
  }

  balance(faults?: Faults): string | null {
    const statuses = this.statuses(faults);
    return this.store.code({ kind: 'balance', name: DEMO, statuses, isForced: false });
  }

  drain(n: number, faults?: Faults): string | null {
    return this.store.code({ kind: 'drain', address: proxyAt(n), statuses: this.statuses(faults) });
  }
}

const startInSync = (store?: CheckedStore): Scenario => new Scenario(store).markAllInSync();

describe('the broker lease', () => {
  function startLagging(isReported = true): Scenario {
    const scenario = startInSync();
    if (isReported)
      scenario.store.run({ kind: 'report-failure', address: proxyAt(1), reporterId: 'a' });
    scenario.relay(buildSyncRequest(scenario.shard(A1), 'lease'));
    return scenario;
  }

  test('gives up the writes of a master that nobody has reported only by force', () => {
    const scenario = startLagging(false);
    const outcome = scenario.failover(A1);
    expect(outcome).toMatchObject({ code: 'FAILOVER_BLOCKED', reason: 'REPLICA_OUT_OF_SYNC' });
    expect(outcome).toHaveProperty('message', expect.stringContaining('would lose up to 33 s'));
    expect(scenario.store.run(scenario.prepare(A1, {}, true)).ok).toBe(true);
  });

  test('is renewed with a new version and no event, and never after a promotion', () => {
    const scenario = startLagging();
    const { version } = scenario.shard(A1).sync;
    expect(scenario.relay(buildSyncRequest(scenario.shard(A1), 'lease'))).toBe(0);
    expect(scenario.shard(A1).sync).toMatchObject({ brokerLeaseMs: 3000, version: version + 1 });
    const late = buildSyncRequest(scenario.shard(A1), 'lease');
    scenario.failover(A1);
    scenario.relay(late);
    expect(scenario.shard(A2).sync).toMatchObject({ requestId: null, brokerLeaseMs: 3000 });
  });

  test('stays in the record through reversals of the promotion', () => {
    const scenario = startLagging();
    for (const master of [A1, A2, A1]) scenario.failover(master);
    expect(scenario.shard(A2).sync).toMatchObject({ requestId: null, brokerLeaseMs: 3000 });
  });

  test.each([
    ['nobody misses the replica', [[], [], []], 'lagging'],
    ['one coordinator of three misses it', [[2], [], []], 'lagging'],
    ['most coordinators miss it', [[2], [2], []], 'out-of-sync'],
    ['they miss the master too', [[1, 2]], 'lagging'],
  ])('with replicated, if %s', (_, missed, expected) => {
    const scenario = new Scenario().markAllInSync();
    const { store } = scenario;
    store.must({ kind: 'change-config', name: DEMO, changes: [['durability', 'replicated']] });
    store.context = {
      ...store.context,
      unreachable: missed.map((each) => each.map((n) => proxyAt(n))),
    };
    scenario.relay(buildSyncRequest(scenario.shard(A1), 'lease'));
    expect(getSyncState(scenario.shard(A1).sync)).toBe(expected);
  });

  test.each([
    ['durability', 'replicated'],
    ['failover_max_loss', '0'],
  ])('ends, and is not granted again, with %s = %s', (field, value) => {
    const scenario = startLagging();
    scenario.store.run({ kind: 'change-config', name: DEMO, changes: [[field, value]] });
    scenario.relay(buildSyncRequest(scenario.shard(B1), 'lease'));
    expect(scenario.shards.map(({ sync }) => getSyncState(sync))).toEqual([
      'out-of-sync',
      'out-of-sync',
    ]);
  });

  test('ends when a migration is planned', () => {
    const scenario = startInSync(storeWithCluster(4, 4));
    scenario.store.run({ kind: 'add-nodes', name: DEMO, nodeNumber: 4 });
    scenario.relay(...scenario.shards.slice(0, 1).map((shard) => buildSyncRequest(shard, 'lease')));
    expect(getSyncState(scenario.shards[0]?.sync)).toBe('lagging');
    scenario.store.run({ kind: 'expand', name: DEMO });
    expect(getSyncState(scenario.shards[0]?.sync)).toBe('out-of-sync');
  });

  test('allows no planned switchover, and no promotion of a replica that has restarted', () => {
    const scenario = startLagging();
    expect(scenario.drain(1)).not.toBeNull();
    expect(scenario.failover(A1, { [A2]: { runId: 'other' } })).toMatchObject({
      reason: 'REPLICA_RESTARTED',
    });
  });
});

describe('mark-out-of-sync and mark-in-sync', () => {
  test('a batch raises the epoch once, and both proxies get the record', () => {
    const scenario = new Scenario();
    const { store } = scenario;
    expect(JSON.stringify(metaStoreToJson(store.state))).not.toContain('shards');
    expect(proxyView(store.state, proxyAt(1), 0)?.nodes[0]).not.toHaveProperty('sync');
    scenario.markAllInSync();
    expect(store.epochs).toEqual([5, 5]);
    const sync = {
      version: 5,
      requestId: 'mark-in-sync-0',
      masterRunId: getRunId(A1),
      inSync: [{ node: A2, runId: getRunId(A2) }],
    };
    expect(proxyView(store.state, proxyAt(1), 0)?.nodes[0]).toMatchObject({ address: A1, sync });
    expect(proxyView(store.state, proxyAt(2), 0)?.nodes[1]).toMatchObject({ address: A2, sync });
  });

  test('a request counts only once, and only from the current master for the current replica', () => {
    const scenario = startInSync();
    const request = buildSyncRequest(scenario.shard(A1), 'mark-out-of-sync');
    const { state } = scenario.store;
    scenario.relay(
      { ...request, proxy: proxyAt(2) },
      { ...request, proxy: proxyAt(9) },
      { ...request, inSync: [{ node: B1, runId: getRunId(B1) }] },
      { ...request, proxy: proxyAt(2), master: A2 },
    );
    expect(scenario.store.state).toBe(state);
    expect(scenario.relay(request, request)).toBe(1);
    expect(scenario.relay(request)).toBe(0);
  });

  test('a delayed mark-in-sync request cannot mark the replica of a solo master as in sync', () => {
    const scenario = startInSync();
    scenario.markOutOfSync(A1);
    const delayed = buildSyncRequest(scenario.shard(A1), 'mark-in-sync');
    scenario.markOutOfSync(A1);
    scenario.relay(delayed);
    expect(scenario.shard(A1).sync.inSync).toEqual([]);
  });

  test('they are accepted from reported and drained proxies, and do not restart migrations', () => {
    const store = storeWithCluster(4, 4);
    store.must({ kind: 'add-nodes', name: DEMO, nodeNumber: 4 });
    store.must({ kind: 'expand', name: DEMO });
    const scenario = new Scenario(store);
    scenario.drain(1);
    scenario.failover(2);
    store.report(1);
    const listMigrations = () => clusterMigrations(store.state.clusters.get(DEMO)!, 0).migrations;
    const before = listMigrations();
    expect(
      scenario.relay(...scenario.shards.map((each) => buildSyncRequest(each, 'mark-out-of-sync'))),
    ).toBe(4);
    expect(listMigrations()).toEqual(before);
    store.must({ kind: 'commit-migration', task: before[0]!.task });

    // A destination that has restarted may have lost slots whose commit is still in flight.
    const { task } = listMigrations()[0]!;
    assert(task.slots.tag.kind !== 'none');
    const destination = scenario.shard(task.slots.tag.meta.dstNodeAddress);
    scenario.relay({
      ...buildSyncRequest(destination, 'mark-out-of-sync'),
      masterRunId: 'restarted',
    });
    expect(store.step({ kind: 'commit-migration', task }).outcome).toMatchObject({
      code: 'MIGRATION_TASK_NOT_FOUND',
    });
  });
});

describe('a host is lost', () => {
  test('it is not replaced once its reports have fallen below the quorum', () => {
    const scenario = startInSync();
    const { store } = scenario;
    store.context = { ...store.context, failureQuorum: 2 };
    store.report(1);
    scenario.failover(1);
    scenario.markAllInSync();
    expect(scenario.failover(1)).toEqual(NOT_REPLACED);
    store.must({ kind: 'report-failure', address: proxyAt(1), reporterId: 'second' });
    expect(scenario.failover(1)).toEqual(REPLACED);
  });

  test('its replica is promoted, and it is replaced once the new master has reported', () => {
    const scenario = startInSync();
    scenario.store.report(1);
    expect(scenario.failover(1)).toEqual(NOT_REPLACED);
    expect(scenario.shard(A2).sync).toEqual({
      isTracked: true,
      version: scenario.store.epochs[1],
      term: scenario.store.epochs[1],
      requestId: null,
      masterRunId: getRunId(A2),
      inSync: [{ node: A1, runId: getRunId(A1) }],
      brokerLeaseMs: 0,
    });
    const { state } = scenario.store;
    expect(scenario.failover(1)).toEqual(NOT_REPLACED);
    expect(scenario.store.state).toBe(state);

    scenario.markOutOfSync(A2);
    const { requestId, version } = scenario.shard(A2).sync;
    expect(scenario.failover(1)).toEqual(REPLACED);
    expect(scenario.summary).toEqual([
      [A2, 'out-of-sync'],
      [B1, 'out-of-sync'],
    ]);
    expect(scenario.shard(A2).sync.requestId).toBe(requestId);
    expect(scenario.shard(A2).sync.version).toBeGreaterThan(version);
  });

  test('the replica is still promoted if the broker returns a day later', () => {
    const scenario = startInSync();
    scenario.store.pass(86_400);
    expect(scenario.failover(1, { [A2]: { isLinked: false, hasSynced: false } }).ok).toBe(true);
  });

  test('a mark-out-of-sync request that arrives first wins, even over a status that was fetched before it', () => {
    const scenario = startInSync();
    const failover = scenario.prepare(1);
    scenario.markOutOfSync(A1);
    expect(scenario.store.run(failover)).toMatchObject({ reason: 'REPLICA_OUT_OF_SYNC' });
  });

  test('a promotion that arrives first wins', () => {
    const scenario = startInSync();
    const markOutOfSync = buildSyncRequest(scenario.shard(A1), 'mark-out-of-sync');
    scenario.failover(1);
    expect(scenario.relay(markOutOfSync)).toBe(0);
    // Not even after the roles have been swapped back.
    scenario.failover(A2);
    expect(scenario.relay(markOutOfSync)).toBe(0);
  });

  test.each<[string, Partial<BackendStatus> | null]>([
    ['PARTNER_DOWN', null],
    ['REPLICA_DOWN', { isUp: false }],
    ['REPLICA_DOWN', { runId: null }],
    ['REPLICA_RESTARTED', { runId: 'restarted' }],
  ])('the failover is blocked with %s if the replica reports %j', (reason, fault) => {
    const scenario = startInSync();
    const { clusters } = scenario.store.state;
    expect(scenario.failover(1, { [A2]: fault })).toMatchObject({
      code: 'FAILOVER_BLOCKED',
      reason,
    });
    expect(scenario.store.state.clusters).toBe(clusters);
  });

  test('of two masters, the one with an in-sync replica is failed over', () => {
    const scenario = startInSync();
    scenario.drain(2);
    scenario.markAllInSync().markOutOfSync(B2);
    expect(scenario.failover(1)).toMatchObject({ reason: 'REPLICA_OUT_OF_SYNC' });
    expect(scenario.summary).toEqual([
      [A2, 'promoting'],
      [B2, 'out-of-sync'],
    ]);
  });

  test('it is not replaced while its partner does not confirm that both masters are up', () => {
    const scenario = startInSync();
    scenario.failover(1);
    scenario.markOutOfSync(A2);
    expect(scenario.failover(1, { [B1]: { isUp: false } })).toMatchObject({ reason: 'ONLY_COPY' });
    expect(scenario.failover(1, { [B1]: null })).toMatchObject({ reason: 'ONLY_COPY' });
  });

  test('a spare that arrives later waits for the new master to report', () => {
    const scenario = startInSync(storeWithCluster(2, 4));
    expect(scenario.store.code(scenario.prepare(1, {}, true))).toBe('NO_AVAILABLE_RESOURCE');
    scenario.store.must(addProxyCommand(3));
    expect(scenario.shard(A2).replicas[0]?.proxy).toBe(proxyAt(1));
    scenario.markOutOfSync(A2);
    expect(scenario.shard(A2).replicas[0]?.proxy).toBe(proxyAt(3));
  });

  test('in ordered mode it keeps its place', () => {
    const store = new CheckedStore(emptyStore(true));
    for (let n = 1; n <= 3; n++) store.must(addProxyCommand(n, `pod-${n}`, n - 1));
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
    const scenario = startInSync(store);
    scenario.failover(1);
    scenario.markOutOfSync(A2);
    expect(scenario.failover(1)).toEqual(NOT_REPLACED);
    expect(scenario.shard(A2).replicas[0]?.address).toBe(A1);
  });

  test('a chunk without slots is failed over and replaced in any state', () => {
    const store = storeWithCluster(5, 4);
    store.must({ kind: 'add-nodes', name: DEMO, nodeNumber: 4 });
    const scenario = startInSync(store);
    scenario.markOutOfSync(address('10.0.0.3:7001'));
    expect(scenario.failover(3)).toEqual({ ok: true, value: proxyAt(5) });
  });
});

describe('a Redis master is lost', () => {
  test('both shards can fail over in opposite directions, and balance undoes that', () => {
    const scenario = startInSync();
    const faults = { [A1]: { isUp: false }, [B1]: { isUp: false } };
    for (const n of [1, 2]) scenario.store.report(n);
    expect(scenario.failover(A1, faults)).toEqual(NOT_REPLACED);
    expect(scenario.failover(B1, faults)).toEqual(NOT_REPLACED);
    expect(scenario.summary).toEqual([
      [A2, 'promoting'],
      [B2, 'promoting'],
    ]);
    const { state } = scenario.store;
    expect(state.failedProxies.size).toBe(0);
    expect(parseDump(JSON.parse(JSON.stringify(metaStoreToJson(state))))).toMatchObject({
      value: { clusters: new Map(state.clusters) },
    });

    scenario.store.pass(60);
    expect(scenario.balance()).toBe('PROXY_NOT_SYNC');
    scenario.markAllInSync();
    expect(scenario.balance({ [A1]: { isLinked: false } })).toBe('PROXY_NOT_SYNC');
    expect(scenario.store.chunk().rolePosition).toBe('Swapped');
    expect(scenario.balance()).toBeNull();
    expect(scenario.summary).toEqual([
      [A1, 'promoting'],
      [B1, 'promoting'],
    ]);
  });

  test('a second coordinator that asks for the same failover changes nothing', () => {
    const scenario = startInSync();
    const failover = scenario.prepare(A1);
    scenario.store.must(failover);
    const { state } = scenario.store;
    expect(scenario.store.run(failover)).toEqual(NOT_REPLACED);
    expect(scenario.store.state).toBe(state);
  });

  test('the promotion is reversed if the new master dies before it has reported', () => {
    const scenario = startInSync();
    scenario.failover(A1);
    expect(scenario.failover(A2, { [A1]: { runId: 'restarted' } })).toMatchObject({
      reason: 'REPLICA_RESTARTED',
    });
    expect(scenario.failover(A2, { [A1]: { master: null, hasSynced: false } }).ok).toBe(true);
    expect(scenario.shard(A1).sync).toMatchObject({
      requestId: null,
      masterRunId: getRunId(A1),
    });
  });

  test('a master that restarted with less data hands over and cannot be promoted again', () => {
    const scenario = startInSync();
    scenario.markOutOfSync(A1);
    scenario.relay({ ...buildSyncRequest(scenario.shard(A1), 'mark-in-sync'), masterRunId: null });
    expect(scenario.failover(A1).ok).toBe(true);
    expect(scenario.failover(A2)).toMatchObject({ reason: 'REPLICA_RESTARTED' });
  });
});

describe('a shard with two replicas', () => {
  const [M, R1, R2] = [A1, address('10.0.0.2:7001'), address('10.0.0.3:7001')];
  const start = (): Scenario => startInSync(SHAPES.twoReplicas());
  const listInSync = ({ shards: [shard] }: Scenario) => shard?.sync.inSync.map(({ node }) => node);
  const getMaster = ({ shards: [shard] }: Scenario) => shard?.master;

  test('keeps the old master and the other replica promotable, through two failovers', () => {
    const scenario = start();
    scenario.failover(M);
    expect([getMaster(scenario), listInSync(scenario)]).toEqual([R1, [M, R2]]);
    const { term } = scenario.shard(R1).sync;
    scenario.failover(R1, { [M]: null });
    expect([getMaster(scenario), listInSync(scenario)]).toEqual([R2, [R1, M]]);
    expect(scenario.shard(R2).sync.term).toBeGreaterThan(term);
  });

  test.each<[string, Faults, NodeAddress]>([
    ['the higher offset', { [R1]: { finalOffset: 5 }, [R2]: { finalOffset: 6 } }, R2],
    ['the first of equal offsets', { [R1]: { finalOffset: 6 }, [R2]: { finalOffset: 6 } }, R1],
    ['the first if its offset is unknown', { [R2]: { finalOffset: 6 } }, R1],
    [
      'the one that kept its process',
      { [R1]: { runId: 'new', finalOffset: 9 }, [R2]: { finalOffset: 6 } },
      R2,
    ],
    ['the one that is reachable', { [R1]: null }, R2],
  ])('promotes %s', (_, faults, expected) => {
    const scenario = start();
    expect(scenario.failover(M, faults).ok).toBe(true);
    expect(getMaster(scenario)).toBe(expected);
  });

  test('neither promotes nor switches over to a replica that was dropped', () => {
    const scenario = start();
    scenario.relay(buildSyncRequest(scenario.shard(M), 'mark-in-sync', [R2]));
    expect(scenario.failover(M, { [R2]: null })).toMatchObject({ code: 'FAILOVER_BLOCKED' });
    expect(scenario.drain(1)).toBeNull();
    expect([getMaster(scenario), listInSync(scenario)]).toEqual([R2, [M]]);
  });

  test('promotes the replica that a new master finds ahead, but only before that master has reported', () => {
    const scenario = start();
    const handOver = (from: NodeAddress, successor: NodeAddress): number =>
      scenario.relay({ ...buildSyncRequest(scenario.shard(from), 'mark-in-sync'), successor });
    expect(handOver(M, R2)).toBe(0);
    scenario.failover(M);
    scenario.store.report(1);
    expect(handOver(R1, M)).toBe(0);
    expect(handOver(R1, R2)).toBe(1);
    expect([getMaster(scenario), listInSync(scenario)]).toEqual([R2, [R1, M]]);
    expect(scenario.shard(R2).sync).toMatchObject({ requestId: null, masterRunId: getRunId(R2) });
  });

  test('lags with `replicated` until its replicas are reported as down, unless the master is too', () => {
    const scenario = start();
    const { store } = scenario;
    store.must({ kind: 'change-config', name: DEMO, changes: [['durability', 'replicated']] });
    const renew = () => {
      scenario.relay(buildSyncRequest(scenario.shard(M), 'lease'));
      return listInSync(scenario);
    };
    expect(renew()).toEqual([R1, R2]);
    store.report(2);
    expect(renew()).toEqual([R2]);
    store.report(1);
    store.report(3);
    expect(renew()).toEqual([R2]);
  });

  test('remembers the longest broker lease, also when a replica is removed', () => {
    const scenario = start();
    for (const brokerLeaseMs of [9000, 3000])
      scenario.relay({ ...buildSyncRequest(scenario.shard(M), 'lease'), brokerLeaseMs });
    expect(removeServer(scenario.shard(M), R1, epoch(99)).sync).toMatchObject({
      version: 99,
      inSync: [{ node: R2 }],
      brokerLeaseMs: 9000,
    });
  });

  test('gives up a failed server only once a master has dropped it', () => {
    const scenario = start();
    expect([
      mayRemoveServer(scenario.shard(M), R1),
      mayReplaceServer(scenario.shard(M), R1),
    ]).toEqual([true, false]);
    scenario.failover(M);
    expect(mayRemoveServer(scenario.shard(R1), M)).toBe(false);
    scenario.relay(buildSyncRequest(scenario.shard(R1), 'mark-in-sync', [R2]));
    expect(mayReplaceServer(scenario.shard(R1), M)).toBe(true);
  });
});

describe('a blocked failover', () => {
  function block(): Scenario {
    const scenario = startInSync();
    scenario.markOutOfSync(A1);
    scenario.store.pass(30);
    scenario.markOutOfSync(A1);
    scenario.store.report(1);
    scenario.failover(A1, { [A2]: { keyCount: 7 } });
    return scenario;
  }

  test('states the reason, the loss and the command, which then works', () => {
    const scenario = block();
    expect(scenario.blocked).toEqual([
      {
        address: proxyAt(1),
        cluster: DEMO,
        survivor: proxyAt(2),
        node: A1,
        reason: 'REPLICA_OUT_OF_SYNC',
        message: `the replica ${A2} is not in sync with ${A1} (it has 7 keys)`,
        loss: `the writes that ${A1} has acknowledged since about 1970-01-12T13:46:40Z`,
        command: `undermoon proxy failover 10.0.0.1:6001 --node ${A1} --force`,
        since: 1_000_030,
      },
    ]);
    scenario.store.must(scenario.prepare(A1, { [A2]: { runId: 'chosen' } }, true));
    expect(scenario.shard(A2).sync).toMatchObject({ inSync: [], masterRunId: 'chosen' });
    expect(scenario.blocked).toEqual([]);
  });

  test('keeps its start time when the reason changes', () => {
    const scenario = block();
    scenario.store.pass(10);
    scenario.failover(A1, { [A2]: { isUp: false } });
    expect(scenario.blocked).toMatchObject([{ reason: 'REPLICA_DOWN', since: 1_000_030 }]);
  });

  test('is stored and logged once', () => {
    const scenario = block();
    const { state } = scenario.store;
    expect(scenario.store.step(scenario.prepare(A1)).events).toEqual([]);
    expect(scenario.store.state).toBe(state);
  });

  test.each<[string, (scenario: Scenario) => unknown]>([
    ['marks the replica out of sync', (scenario) => scenario.markOutOfSync(A1)],
    ['marks the replica in sync', (scenario) => scenario.markAllInSync()],
    [
      'is no longer reported',
      ({ store }) => store.must({ kind: 'withdraw-report', address: proxyAt(1), reporterId: 'r1' }),
    ],
  ])('is no longer listed once the master %s', (_, recover) => {
    const scenario = block();
    recover(scenario);
    expect(scenario.blocked).toEqual([]);
  });
});

describe('without leases', () => {
  test.each<Partial<BackendStatus>>([{ hasSynced: false }, { master: B1 }])(
    'an untracked replica that reports %j is not promoted',
    (fault) => {
      expect(new Scenario().failover(1, { [A2]: fault })).toMatchObject({
        reason: 'REPLICA_OUT_OF_SYNC',
      });
    },
  );

  test('one call promotes and replaces, and the dump keeps the 0.6.2 format', () => {
    const scenario = new Scenario();
    expect(scenario.failover(1)).toEqual(REPLACED);
    expect(JSON.stringify(metaStoreToJson(scenario.store.state))).not.toContain('shards');
  });

  test('a replica whose proxy grants none is promoted although its master is solo', () => {
    const scenario = new Scenario();
    scenario.markOutOfSync(A1);
    const { version } = scenario.shard(A1).sync;
    expect(scenario.failover(A1, { [A2]: { isManaged: false, runId: null } }).ok).toBe(true);
    expect(getSyncState(scenario.shard(A2).sync)).toBe('untracked');
    expect(scenario.shard(A2).sync.version).toBeGreaterThan(version);
  });
});

describe('a broker that is restored from a backup', () => {
  test('promotes no replica until its master has marked it in sync again', () => {
    const primary = startInSync();
    const backup = primary.store.state;
    const delayed = buildSyncRequest(primary.shard(A1), 'mark-in-sync');
    primary.markOutOfSync(A1);

    const restored = new Scenario(new CheckedStore());
    restored.store.must({ kind: 'restore', store: backup });
    expect(restored.store.state.globalEpoch).toBe(backup.globalEpoch);
    expect(restored.store.step({ kind: 'restore', store: backup }).events).toEqual([]);
    expect(restored.failover(A1)).toMatchObject({ reason: 'REPLICA_OUT_OF_SYNC' });

    const reports = buildRoleReports(primary.store.state);
    restored.store.must({ kind: 'adopt-roles', reports, isForced: false });
    expect(restored.relay(delayed)).toBe(0);
    expect(restored.failover(A1)).toMatchObject({ reason: 'REPLICA_OUT_OF_SYNC' });
    expect(restored.markAllInSync().failover(A1).ok).toBe(true);
  });

  test('adopts swapped roles, and tracks the shards that its backup did not', () => {
    const primary = new Scenario();
    const restored = new Scenario(new CheckedStore(primary.store.state));
    primary.markAllInSync();
    for (const master of [A1, B1]) primary.failover(master);
    const reports = buildRoleReports(primary.store.state);
    restored.store.must({ kind: 'adopt-roles', reports, isForced: false });
    expect(restored.summary).toEqual([
      [A2, 'out-of-sync'],
      [B2, 'out-of-sync'],
    ]);
    expect(restored.store.cluster.shards.map(({ slots }) => slots)).toEqual(
      primary.store.cluster.shards.map(({ slots }) => slots),
    );
  });
});

describe('a replica that was replaced', () => {
  /** Proxy 3 replaces proxy 1, which then returns as a spare. */
  function replaceFirstProxy(): Scenario {
    const scenario = new Scenario().markAllInSync();
    scenario.store.report(1);
    scenario.failover(1);
    scenario.markOutOfSync(A2);
    expect(scenario.failover(1)).toEqual(REPLACED);
    scenario.markOutOfSync(B1);
    scenario.store.run(addProxyCommand(1));
    return scenario;
  }

  const createOther = {
    kind: 'create-cluster',
    name: parseClusterName('other')!,
    nodeNumber: 4,
  } as const;
  const listFormer = ({ shards }: Scenario) => shards.flatMap((each) => each.formerReplica ?? []);
  const adopt = ({ store }: Scenario, from: Scenario) =>
    store.must({
      kind: 'adopt-roles',
      reports: buildRoleReports(from.store.state),
      isForced: false,
    });
  const isReusable = ({ store: { state } }: Scenario): boolean =>
    isAllocatable(state, state.proxies.get(proxyAt(1))!);

  test('is not reused, and is named when the failover of its shard is blocked', () => {
    const dump = parseDump(metaStoreToJson(replaceFirstProxy().store.state));
    assert(dump.ok);
    const scenario = new Scenario(new CheckedStore(dump.value));
    scenario.store.must(addProxyCommand(4));
    expect(scenario.store.run(createOther)).toMatchObject({
      message: expect.stringContaining('reserved for other clusters') as string,
    });
    scenario.store.report(2);
    scenario.failover(2);
    expect(scenario.blocked.map(({ node, loss }) => [node, loss])).toEqual([
      [B1, expect.stringContaining(`former replica ${B2}`)],
      [A2, expect.stringContaining(`former replica ${A1}`)],
    ]);
    expect(isReusable(scenario)).toBe(false);
  });

  test('is remembered when the epochs are raised', () => {
    const scenario = replaceFirstProxy();
    scenario.store.report(2);
    scenario.failover(2);
    scenario.store.must({ kind: 'set-epoch', epoch: epoch(1000) });
    expect(isReusable(scenario)).toBe(false);
    const reports = buildRoleReports(scenario.store.state);
    scenario.store.must({ kind: 'adopt-roles', reports, isForced: false });
    expect(isReusable(scenario)).toBe(false);
  });

  test('replaces its failed successor only if there is no other spare', () => {
    const scenario = replaceFirstProxy();
    scenario.store.must(addProxyCommand(4));
    expect(scenario.failover(3)).toEqual({ ok: true, value: proxyAt(4) });
    expect(listFormer(scenario)).toEqual([A1, B2]);
    expect(scenario.failover(4)).toEqual({ ok: true, value: proxyAt(1) });
    expect(listFormer(scenario)).toEqual([]);
  });

  test('does not replace its failed successor while a master is down', () => {
    const scenario = replaceFirstProxy();
    expect(scenario.failover(3, { [A2]: { isUp: false } })).toMatchObject({ reason: 'ONLY_COPY' });
    scenario.store.report(2);
    expect(scenario.failover(3)).toMatchObject({ code: 'NO_AVAILABLE_RESOURCE' });
    expect(listFormer(scenario)).toEqual([A1, B2]);
  });

  test('is released by a forced failover', () => {
    const scenario = replaceFirstProxy();
    expect(scenario.store.run(scenario.prepare(2, {}, true))).toEqual({
      ok: true,
      value: proxyAt(1),
    });
  });

  test('is forgotten when adopted roles show that its proxy was reused', () => {
    const primary = replaceFirstProxy();
    primary.store.must(addProxyCommand(4));
    const restored = new Scenario(new CheckedStore(primary.store.state));
    primary.markAllInSync().store.must(createOther);
    adopt(restored, primary);
    expect(listFormer(restored)).toEqual([]);
  });

  test('is recorded when adopted roles show its replacement', () => {
    const restored = startInSync();
    adopt(restored, replaceFirstProxy());
    expect(listFormer(restored)).toEqual([A1, B2]);
  });

  test('is forgotten once its successor has synced', () => {
    const scenario = replaceFirstProxy().markAllInSync();
    scenario.markOutOfSync(B1);
    scenario.store.report(2);
    scenario.failover(2);
    expect(scenario.blocked.map(({ loss }) => loss)).toEqual([
      expect.not.stringContaining('former'),
    ]);
    expect(isReusable(scenario)).toBe(true);
  });
});
