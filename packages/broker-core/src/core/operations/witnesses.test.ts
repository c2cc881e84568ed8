import { metaStoreToJson } from '@undermoon/broker-api';
import { buildSetRepl, encodeSetRepl, parseSetRepl } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import {
  addServersCommand,
  buildReconcile,
  formatDemo,
  settle,
  type StatusOverride,
  storeWithServers,
  storeWithShards,
  syncReplicas,
} from '../../../test/shard-fixture.ts';
import {
  address,
  buildStatuses,
  buildSyncRequest,
  type CheckedStore,
  DEMO,
  epoch,
  forceFailover,
  listDemoShards,
  proxyAt,
  storeWithCluster,
} from '../../../test/store-fixture.ts';
import { clusterMigrations, proxyView } from '../state/query.ts';
import { parseDump } from '../state/restore.ts';
import { getShapeStatus } from '../state/shape.ts';
import { listBlockedFailovers } from './blocked-failover.ts';
import { listProxiesToCheckForFailover } from './failover-ops.ts';
import { listStrandedTasks } from './migration-control.ts';
import { planBetween } from './preview.ts';
import { listProxiesToCheckForReconcile } from './reconcile.ts';

function configure(value: boolean) {
  return {
    kind: 'change-config',
    name: DEMO,
    changes: [['recreate_lost_shards', `${value}`]],
  } as const;
}

function withoutHosts(...numbers: readonly number[]): StatusOverride {
  return ({ node }) => (numbers.some((n) => node.startsWith(`10.0.0.${n}:`)) ? null : {});
}

/** Lets the broker appoint witnesses among the proxies that it would query. */
function appoint(store: CheckedStore, override?: StatusOverride): void {
  const { state, cluster } = store;
  const queried = listProxiesToCheckForReconcile(state, cluster);
  const all = { ...state, clusters: new Map([[DEMO, { ...cluster, proxies: queried }]]) };
  store.must(buildReconcile(all, override));
}

function confirm(store: CheckedStore): void {
  const requests = listDemoShards(store.state).map((shard) => ({
    ...buildSyncRequest(shard, 'mark-in-sync'),
    isWitnessed: true,
  }));
  store.must({ kind: 'sync-shards', requests });
}

/** Creates a cache with a master on each of the listed proxies, and confirmed witnesses. */
function createCache(serverCounts: readonly number[], masters: readonly number[]): CheckedStore {
  const store = storeWithShards(
    serverCounts,
    masters.map((n) => [n]),
  );
  store.must(configure(true));
  syncReplicas(store);
  appoint(store);
  confirm(store);
  return store;
}

function failOver(
  store: CheckedStore,
  n: number,
  override = withoutHosts(n),
  node: string | null = null,
) {
  const queried = listProxiesToCheckForFailover(store.state, proxyAt(n));
  const statuses = buildStatuses(store.state, override).filter(({ proxy }) =>
    queried.includes(proxy),
  );
  return store.step({
    kind: 'failover',
    address: proxyAt(n),
    node: node === null ? null : address(node),
    statuses,
    isForced: false,
  });
}

function listWitnesses({ cluster }: CheckedStore): (string | undefined)[] {
  return cluster.shards.map(({ sync }) => sync.witness?.node);
}

describe('the setting', () => {
  test('needs 0 replicas on every route', () => {
    const create = { kind: 'create-cluster', name: DEMO, recreateLostShards: true } as const;
    const store = storeWithServers([2, 2, 2]);
    expect(store.code({ ...create, shards: 2, replicas: 1 })).toBe('INVALID_SHAPE');
    expect(store.code({ ...create, nodeNumber: 4 })).toBe('INVALID_SHAPE');
    expect(storeWithCluster(2, 4).code(configure(true))).toBe('INVALID_SHAPE');
    store.must({ ...create, shards: 2, replicas: 0 });
    const dump = JSON.stringify(metaStoreToJson(store.state));
    expect(parseDump(JSON.parse(dump.replace('"replicas":0', '"replicas":1'))).ok).toBe(false);
    const addReplicas = { kind: 'change-shape', name: DEMO, replicas: 1 } as const;
    expect(store.code(addReplicas)).toBe('INVALID_SHAPE');
    store.must(configure(false));
    store.must(addReplicas);
    expect(store.code(configure(true))).toBe('INVALID_SHAPE');
  });

  test('is rejected in ordered mode', () => {
    const store = storeWithServers([1], true);
    const create = { kind: 'create-cluster', name: DEMO, shards: 1, replicas: 0 } as const;
    expect(store.code({ ...create, recreateLostShards: true })).toBe('INVALID_SHAPE');
    store.must(create);
    expect(JSON.stringify(store.run(configure(true)))).toContain('ordered mode');
  });
});

describe('witnesses', () => {
  test('reach their proxies with the roles, and survive a dump', () => {
    const store = createCache([1, 1], [1]);
    const roles = buildSetRepl(proxyView(store.state, proxyAt(2), 0)!, { leaseMs: 1000 });
    expect(parseSetRepl(encodeSetRepl(roles))).toMatchObject({
      value: {
        entries: [{ clusterName: null, witnessed: [{ master: '10.0.0.1:7001', term: 0 }] }],
      },
    });
    const dump = parseDump(JSON.parse(JSON.stringify(metaStoreToJson(store.state))));
    expect(dump.ok && dump.value.clusters.get(DEMO)).toEqual(store.cluster);
  });

  test('are claimed from the free proxies, and freed with the setting', () => {
    const store = createCache([1], [1]);
    store.must(addServersCommand(2, 1));
    appoint(store);
    expect(store.cluster.proxies).toEqual([proxyAt(1), proxyAt(2)]);
    store.must(configure(false));
    expect([listWitnesses(store), store.cluster.proxies]).toEqual([[undefined], [proxyAt(1)]]);
  });

  test('are replaced when they are down, but not while the master is', () => {
    const store = createCache([1, 1, 1], [1]);
    appoint(store, withoutHosts(2));
    expect(store.cluster.shards[0]?.sync).toMatchObject({ witness: { proxy: proxyAt(3) } });
    expect(store.cluster.shards[0]?.sync.isWitnessed).toBeUndefined();
    store.report(1);
    appoint(store, withoutHosts(1, 3));
    expect(listWitnesses(store)).toEqual(['10.0.0.3:7001']);
  });

  test('are dismissed when their servers are used, drained or removed', () => {
    const scaled = createCache([1, 1], [1]);
    scaled.must({ kind: 'change-shape', name: DEMO, shards: 2 });
    const drained = createCache([1, 1], [1]);
    drained.must({ kind: 'drain', address: proxyAt(2), statuses: [] });
    const removed = createCache([1, 1], [1]);
    removed.must({ kind: 'remove-proxy', address: proxyAt(2) });
    expect([scaled, drained, removed].flatMap(listWitnesses)).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
  });

  test('stay members at the end of a change of shape', () => {
    const store = createCache([2, 2], [1, 1]);
    const before = store.state;
    store.must({ kind: 'change-shape', name: DEMO, shards: 1 });
    expect(planBetween(before, store.state, DEMO, store.context)?.removedProxies).toEqual([]);
    expect(settle(store)).toContain('shape-reached');
    expect(store.cluster.shards[0]?.sync.witness?.proxy).toBe(proxyAt(2));
    expect(store.cluster.proxies).toContain(proxyAt(2));
  });
});

describe('recreation', () => {
  test.each([1, 2, 3])('needs only as many free servers as host %i has masters', (n) => {
    const masters = [1, 1, 2, 2, 3, 3];
    const store = createCache([2, 2, 2, 2], masters);
    store.report(n);
    const { outcome, events } = failOver(store, n);
    expect(outcome.ok).toBe(true);
    expect(events.map(({ kind }) => kind)).toEqual([
      'shard-recreated',
      'shard-recreated',
      'proxy-failed',
    ]);
    expect(formatDemo(store)).toEqual(masters.map((each) => `${each === n ? 4 : each}`));
    expect(listWitnesses(store).filter(Boolean)).toEqual([]);
    const { sync } = store.cluster.shards[2 * (n - 1)]!;
    expect(sync).toMatchObject({ isRecreated: true, term: sync.version });
    syncReplicas(store);
    expect(store.cluster.shards.some((shard) => shard.sync.isRecreated)).toBe(false);
  });

  test('does not touch a master that is not reported', () => {
    const store = createCache([1, 1], [1]);
    expect(failOver(store, 1).outcome).toMatchObject({ code: 'FAILOVER_BLOCKED' });
    expect(formatDemo(store)).toEqual(['1']);
  });

  test.each([
    ['its proxy', null, ['2', '1']],
    ['that master', '10.0.0.1:7002', ['1', '1']],
  ])('empties a healthy master only if the failover of %s is forced', (_name, node, masters) => {
    const store = createCache([2, 2], [1, 1]);
    store.report(1);
    const isFirstDown: StatusOverride = (each) => ({ isUp: each.node !== '10.0.0.1:7001' });
    expect(failOver(store, 1, isFirstDown, node).outcome).toMatchObject({ reason: 'ONLY_COPY' });
    expect([formatDemo(store), listBlockedFailovers(store.state)]).toEqual([masters, []]);
    const statuses = buildStatuses(store.state, isFirstDown);
    store.must({ kind: 'failover', address: proxyAt(1), node: null, statuses, isForced: true });
    expect(formatDemo(store)).toEqual(['2', '2']);
  });

  test.each<[string, (store: CheckedStore) => unknown]>([
    [
      'the master has dropped its witness',
      (store) =>
        store.must({
          kind: 'sync-shards',
          requests: [buildSyncRequest(listDemoShards(store.state)[0]!, 'mark-out-of-sync')],
        }),
    ],
    [
      'the broker was restored',
      (store) => store.must({ kind: 'restore', store: { ...store.state, globalEpoch: epoch(99) } }),
    ],
  ])('needs force after %s', (_name, change) => {
    const store = createCache([1, 1], [1]);
    change(store);
    store.report(1);
    expect(failOver(store, 1).outcome).toMatchObject({ reason: 'NO_WITNESS' });
    expect(listBlockedFailovers(store.state)).toMatchObject([
      { reason: 'NO_WITNESS', survivor: null },
    ]);
    store.must(forceFailover(proxyAt(1)));
    expect(store.cluster.shards).toMatchObject([
      { master: '10.0.0.2:7001', sync: { isRecreated: true } },
    ]);
  });

  test('never uses a free server that is not the witness', () => {
    const store = createCache([1, 1, 1], [1]);
    store.report(1);
    expect(failOver(store, 1, withoutHosts(1, 2)).outcome).toMatchObject({ reason: 'NO_WITNESS' });
    expect(formatDemo(store)).toEqual(['1']);
  });

  test('recreates what it can, and wins against a late request to drop the witness', () => {
    const store = createCache([2, 1], [1, 1]);
    const drop = buildSyncRequest(listDemoShards(store.state)[0]!, 'mark-out-of-sync');
    store.report(1);
    expect(failOver(store, 1).outcome).toMatchObject({ reason: 'NO_WITNESS' });
    const { cluster } = store;
    store.must({ kind: 'sync-shards', requests: [drop] });
    expect([formatDemo(store), store.cluster]).toEqual([['2', '1'], cluster]);
  });
});

describe('a new shard that is lost during its migrations', () => {
  /** Starts to migrate slots from the hosts 1 and 2 to host 3, and reports that. */
  function loseDestination(prepare: (store: CheckedStore) => void = () => undefined): CheckedStore {
    const store = createCache([1, 1, 1], [1, 2]);
    store.must({ kind: 'change-shape', name: DEMO, shards: 3 });
    for (let round = 0; round < 2; round++) store.must(buildReconcile(store.state));
    expect(store.cluster.migrations).toHaveLength(2);
    prepare(store);
    store.report(3);
    failOver(store, 3);
    return store;
  }

  function listStranded({ state, cluster, context }: CheckedStore) {
    return listStrandedTasks(state, cluster, context);
  }

  test('is recreated on its witness', () => {
    const store = loseDestination((each) => {
      each.must(addServersCommand(4, 1));
      syncReplicas(each);
      appoint(each);
      confirm(each);
    });
    expect(listStranded(store)).toEqual([]);
    expect(settle(store, withoutHosts(3))).toContain('shape-reached');
    expect(formatDemo(store)).toEqual(['1', '2', '4']);
  });

  test('starts again without a witness, once every source has agreed', () => {
    const store = loseDestination();
    const [first, second] = listStranded(store);
    for (const [agreed, left] of [
      [[], 2],
      [[first!], 1],
      [[second!], 0],
    ] as const) {
      expect(listBlockedFailovers(store.state)).toHaveLength(1);
      store.must({ ...buildReconcile(store.state, withoutHosts(3)), agreed });
      expect(store.cluster.migrations).toHaveLength(left);
    }
    expect(listBlockedFailovers(store.state)).toEqual([]);
    store.must(addServersCommand(4, 1));
    expect(settle(store, withoutHosts(3))).toContain('shape-reached');
    expect(formatDemo(store)).toEqual(['1', '2', '4']);
  });

  test('stays if it already owns slots', () => {
    const store = loseDestination((each) => {
      const { task } = clusterMigrations(each.cluster, 0).migrations[0]!;
      each.must({ kind: 'commit-migration', task });
    });
    expect(listStranded(store)).toEqual([]);
  });

  test.each(['--cancel', '--force'])('waits without the setting, and %s ends that', (flag) => {
    const store = loseDestination((each) => each.must(configure(false)));
    expect(listStranded(store)).toEqual([]);
    expect(getShapeStatus(store.state, store.cluster).blocker).toMatch(
      /"undermoon cluster migrations demo --cancel".*"undermoon proxy failover 10.0.0.3:6001 --node 10.0.0.3:7001 --force"/,
    );
    store.must(addServersCommand(4, 1));
    const agreed = clusterMigrations(store.cluster, 0).migrations.map(({ task }) => task);
    const force = { address: proxyAt(3), node: address('10.0.0.3:7001'), statuses: [] };
    if (flag === '--cancel') store.must({ kind: 'cancel-migrations', name: DEMO, agreed });
    else store.must({ kind: 'failover', ...force, isForced: true });
    expect(settle(store, withoutHosts(3))).toContain('shape-reached');
    expect(formatDemo(store)).toEqual(flag === '--cancel' ? ['1', '2'] : ['1', '2', '4']);
  });
});

test('a cache is recreated only once its master has been down for the failure timeout', () => {
  const store = createCache([1, 1], [1]);
  store.context = { ...store.context, replacementDelayMs: 60_000 };
  store.report(1);
  const statuses = buildStatuses(store.state, withoutHosts(1));
  const request = { address: proxyAt(1), node: null, statuses, isForced: false, onlyIfDown: true };
  expect(store.run({ kind: 'failover', ...request, downForMs: 4999 })).toMatchObject({
    reason: 'AWAITED',
  });
  expect(formatDemo(store)).toEqual(['1']);
  store.must({ kind: 'failover', ...request, downForMs: 5000 });
  expect(formatDemo(store)).toEqual(['2']);
});
