import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import * as fc from 'fast-check';
import type { StoreCommand } from '../src/core/state/command.ts';
import type { BackendStatus } from '../src/core/state/proxy-status.ts';
import type { StoreState } from '../src/core/state/model.ts';
import { clusterMigrations } from '../src/core/state/query.ts';
import { listShards } from '../src/core/state/shard.ts';
import {
  addProxyCommand,
  clusterName,
  epoch,
  proxyAt,
  buildStatuses,
  buildSyncRequest,
  type SyncChange,
} from './store-fixture.ts';

/** Number of proxies that random commands refer to. They are numbered from 1. */
export const PROXIES = 24;
export const HOSTS = 6;

/** A command, or a test action that is resolved against the current state. */
export type StoreAction =
  | StoreCommand
  | { readonly kind: 'pass'; readonly seconds: number }
  /** Commits one of the migrations that exist at that point. */
  | { readonly kind: 'commit-some'; readonly choice: number }
  /** Sends a request for one of the shards that exist at that point, or fails over only that shard. */
  | { readonly kind: 'sync-some'; readonly choice: number; readonly change: SyncChange }
  | { readonly kind: 'fail-over-shard'; readonly choice: number; readonly scenario: Scenario }
  /** Like the corresponding commands, with proxy statuses generated from the current state. */
  | { readonly kind: 'fail-over'; readonly address: NodeAddress; readonly scenario: Scenario }
  | { readonly kind: 'drain-now'; readonly address: NodeAddress; readonly scenario: Scenario }
  | { readonly kind: 'balance-masters'; readonly name: ClusterName; readonly scenario: Scenario };

type StatusOverride = (status: BackendStatus) => Partial<BackendStatus> | null;

/** The replica status that proxies report. `forced` skips the check. */
export type Scenario =
  | 'all'
  | 'by 0.6'
  | 'nothing'
  | 'replicas are down'
  | 'replicas restarted'
  | 'forced';

const OVERRIDES: Readonly<Record<Exclude<Scenario, 'forced'>, StatusOverride>> = {
  all: () => ({}),
  'by 0.6': () => ({ isManaged: false, runId: null }),
  nothing: () => null,
  'replicas are down': () => ({ isUp: false, isLinked: false }),
  'replicas restarted': () => ({ runId: 'restarted', hasSynced: false, isLinked: false }),
};

/** Checks whether replicas may be promoted in this scenario. */
export function allowsPromotion(scenario: Scenario): boolean {
  return scenario === 'all' || scenario === 'by 0.6' || scenario === 'forced';
}

const scenario = fc.constantFrom<Scenario[]>(
  ...(['all', 'all', 'all', 'all', 'forced', 'by 0.6'] as const),
  ...(['nothing', 'replicas are down', 'replicas restarted'] as const),
);

const proxyNumber = fc.integer({ min: 1, max: PROXIES });
const name = fc.constantFrom('x', 'y', 'z').map(clusterName);
const nodeNumber = fc.constantFrom(4, 8, 12, 16, 20);

const registration = fc.tuple(proxyNumber, fc.nat({ max: 9 })).map(([n, label]) =>
  addProxyCommand(n, `h${n % HOSTS}`, n - 1, {
    ...(label === 0 ? { zone: `z${(n % HOSTS) % 3}` } : {}),
    ...(label === 1 ? { weight: 40 * n } : {}),
    ...(label % 3 === 2 ? { replicaAddress: `10.0.0.${n}:${6002 + (label >> 2)}` } : {}),
  }),
);

/** Generates any command except `restore`, weighted by relevance, and the passing of time. */
export const storeAction: fc.Arbitrary<StoreAction> = fc.oneof(
  { weight: 16, arbitrary: registration },
  {
    weight: 1,
    arbitrary: proxyNumber.map((n) => ({ kind: 'remove-proxy', address: proxyAt(n) }) as const),
  },
  {
    weight: 4,
    arbitrary: fc
      .tuple(name, nodeNumber)
      .map(
        ([cluster, nodes]) =>
          ({ kind: 'create-cluster', name: cluster, nodeNumber: nodes }) as const,
      ),
  },
  { weight: 1, arbitrary: onCluster('delete-cluster') },
  {
    weight: 2,
    arbitrary: fc
      .tuple(name, scenario)
      .map(
        ([cluster, chosen]) =>
          ({ kind: 'balance-masters', name: cluster, scenario: chosen }) as const,
      ),
  },
  { weight: 2, arbitrary: onCluster('delete-free-nodes') },
  { weight: 3, arbitrary: onCluster('expand') },
  { weight: 2, arbitrary: onCluster('rebalance') },
  { weight: 1, arbitrary: onCluster('pause-migrations') },
  { weight: 2, arbitrary: onCluster('resume-migrations') },
  { weight: 1, arbitrary: onCluster('cancel-migrations') },
  {
    weight: 10,
    arbitrary: fc
      .tuple(
        fc.constantFrom('add-nodes', 'add-nodes-up-to', 'shrink', 'scale', 'scale'),
        name,
        nodeNumber,
      )
      .map(([kind, cluster, nodes]) => ({ kind, name: cluster, nodeNumber: nodes }) as const),
  },
  {
    weight: 1,
    arbitrary: fc.tuple(name, fc.constantFrom('16', '32')).map(
      ([cluster, count]) =>
        ({
          kind: 'change-config',
          name: cluster,
          changes: [['migration_scan_count', count]],
        }) as const,
    ),
  },
  {
    weight: 6,
    arbitrary: fc
      .tuple(proxyNumber, fc.constantFrom('r1', 'r2', 'r3'))
      .map(
        ([n, reporterId]) => ({ kind: 'report-failure', address: proxyAt(n), reporterId }) as const,
      ),
  },
  {
    weight: 2,
    arbitrary: fc
      .tuple(proxyNumber, fc.constantFrom('r1', 'r2', 'r3'))
      .map(
        ([n, reporterId]) =>
          ({ kind: 'withdraw-report', address: proxyAt(n), reporterId }) as const,
      ),
  },
  {
    weight: 10,
    arbitrary: fc
      .tuple(proxyNumber, scenario)
      .map(
        ([n, chosen]) => ({ kind: 'fail-over', address: proxyAt(n), scenario: chosen }) as const,
      ),
  },
  {
    weight: 12,
    arbitrary: fc
      .tuple(
        fc.nat({ max: 1000 }),
        fc.constantFrom(
          'mark-in-sync',
          'mark-in-sync',
          'mark-in-sync',
          'mark-out-of-sync',
          'lease',
        ),
      )
      .map(([choice, change]) => ({ kind: 'sync-some', choice, change }) as const),
  },
  {
    weight: 5,
    arbitrary: fc
      .tuple(fc.nat({ max: 1000 }), scenario)
      .map(([choice, chosen]) => ({ kind: 'fail-over-shard', choice, scenario: chosen }) as const),
  },
  {
    weight: 3,
    arbitrary: fc
      .tuple(proxyNumber, scenario)
      .map(
        ([n, chosen]) => ({ kind: 'drain-now', address: proxyAt(n), scenario: chosen }) as const,
      ),
  },
  {
    weight: 2,
    arbitrary: proxyNumber.map((n) => ({ kind: 'undrain', address: proxyAt(n) }) as const),
  },
  { weight: 1, arbitrary: fc.constant({ kind: 'purge-failures' } as const) },
  {
    weight: 1,
    arbitrary: fc
      .integer({ min: 1, max: 400 })
      .map((n) => ({ kind: 'set-epoch', epoch: epoch(n) }) as const),
  },
  {
    weight: 1,
    arbitrary: fc
      .integer({ min: 1, max: 400 })
      .map((n) => ({ kind: 'recover-epoch', proxyEpochMax: epoch(n) }) as const),
  },
  {
    weight: 24,
    arbitrary: fc.nat({ max: 1000 }).map((choice) => ({ kind: 'commit-some', choice }) as const),
  },
  {
    weight: 4,
    arbitrary: fc.constantFrom(1, 30, 60).map((seconds) => ({ kind: 'pass', seconds }) as const),
  },
);

/** Resolves an action to a command, or returns `null` if it has none in this state. */
export function toCommand(action: StoreAction, state: StoreState): StoreCommand | null {
  if (action.kind === 'pass') return null;
  if (action.kind === 'drain-now') {
    return { kind: 'drain', address: action.address, statuses: toInput(action, state).statuses };
  }
  if (action.kind === 'fail-over') {
    return { kind: 'failover', address: action.address, node: null, ...toInput(action, state) };
  }
  if (action.kind === 'balance-masters') {
    return { kind: 'balance', name: action.name, ...toInput(action, state) };
  }
  if (action.kind === 'sync-some' || action.kind === 'fail-over-shard') {
    const shards = [...state.clusters.values()].flatMap(listShards);
    const shard = shards[action.choice % Math.max(1, shards.length)];
    if (shard === undefined) return null;
    return action.kind === 'sync-some'
      ? { kind: 'sync-shards', requests: [buildSyncRequest(shard, action.change)] }
      : {
          kind: 'failover',
          address: shard.masterProxy,
          node: shard.master,
          ...toInput(action, state),
        };
  }
  if (action.kind !== 'commit-some') return action;
  const migrations = [...state.clusters.values()].flatMap(
    (cluster) => clusterMigrations(cluster, 1).migrations,
  );
  const chosen = migrations[action.choice % Math.max(1, migrations.length)];
  return chosen === undefined ? null : { kind: 'commit-migration', task: chosen.task };
}

function toInput({ scenario: chosen }: { readonly scenario: Scenario }, state: StoreState) {
  const isForced = chosen === 'forced';
  return { isForced, statuses: isForced ? [] : buildStatuses(state, OVERRIDES[chosen]) };
}

function onCluster<K extends StoreCommand['kind']>(kind: K) {
  return name.map((cluster) => ({ kind, name: cluster }));
}
