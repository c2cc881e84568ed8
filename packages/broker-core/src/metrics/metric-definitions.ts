import { getReplicaState, type LinkTarget } from '@undermoon/cluster-meta';
import type {
  BrokerMonitor,
  ControlMember,
  LinkFindings,
  ShardServer,
  StoredCluster,
} from '@undermoon/broker-api';
import type { MetricDefinition, MetricSample } from '@undermoon/runtime';
import { listBackups } from '../core/operations/backup-ops.ts';
import { listBlockedFailovers } from '../core/operations/blocked-failover.ts';
import { listRoles } from '../core/operations/role-ops.ts';
import { isUnusable } from '../core/state/client-outage.ts';
import { countProxies, countShards } from '../core/state/counts.ts';
import type { StoreState } from '../core/state/model.ts';
import { listShards, type Shard } from '../core/state/shard.ts';

/** The values that a broker's gauges are read from. */
export interface BrokerStats {
  readonly state: StoreState;
  /** Unix milliseconds. */
  readonly time: number;
  /** False for a follower on etcd and for a standby broker. */
  readonly isLeader: boolean;
  readonly isStorageUp: boolean;
  readonly hasDifferingRoles: boolean;
  readonly coordinatorCount: number;
  readonly suspendedCoordinatorCount: number;
  readonly members: readonly ControlMember[];
  readonly redundancy: readonly { readonly kind: string; readonly isRedundant: boolean }[];
  readonly links: LinkFindings | undefined;
  readonly isTargetDown: (target: LinkTarget) => boolean;
  readonly availability: ReturnType<BrokerMonitor['getAvailability']>;
  readonly queueLength: number;
  readonly watcherCount: number;
  /** Unix milliseconds, or `null` without TLS. */
  readonly certificateExpiresAt: number | null;
}

type Gauge = MetricDefinition<BrokerStats>;

function gauge(name: string, labels: readonly string[], help: string, read: Gauge['read']): Gauge {
  return { name: `undermoon_broker_${name}`, type: 'gauge', labels, help, read };
}

/** Every broker has a copy of the metadata, so only the leader reports on it. */
function leaderGauge(
  name: string,
  labels: readonly string[],
  help: string,
  read: Gauge['read'],
): Gauge {
  return gauge(name, labels, `${help} Leader only.`, (stats) =>
    stats.isLeader ? read(stats) : null,
  );
}

function perCluster(read: (cluster: StoredCluster) => number): Gauge['read'] {
  return ({ state }) => [...state.clusters].map(([name, cluster]) => [[name], read(cluster)]);
}

/** The gauges of a broker. */
export const BROKER_GAUGES: readonly Gauge[] = [
  leaderGauge('clusters', [], 'Number of clusters.', ({ state }) => state.clusters.size),
  leaderGauge(
    'shards',
    ['cluster', 'state'],
    'Number of shards by state: in-sync, lagging, promoting, out-of-sync or untracked.',
    ({ state }) =>
      [...state.clusters].flatMap(([name, cluster]) =>
        Object.entries(countShards([cluster])).map(([sync, count]): MetricSample => [
          [name, sync],
          count,
        ]),
      ),
  ),
  leaderGauge(
    'shard_replica_state',
    ['cluster', 'shard', 'state'],
    '1 for each state that a replica of a shard with slots has, except one that is being moved in: in-sync, lagging, promoting, out-of-sync, untracked, missing (not placed, or its proxy is down) or drained (not in sync, and its proxy is drained).',
    ({ state }) => [...state.clusters.values()].flatMap((cluster) => listReplicas(state, cluster)),
  ),
  leaderGauge(
    'failovers_blocked',
    ['cluster'],
    'Number of shards whose master is down and whose replica cannot be promoted.',
    (stats) => {
      const blocked = listBlockedFailovers(stats.state);
      return perCluster(({ name }) => blocked.filter(({ cluster }) => cluster === name).length)(
        stats,
      );
    },
  ),
  leaderGauge(
    'migrations',
    ['cluster'],
    'Number of queued and running slot migrations.',
    perCluster(({ migrations }) => migrations.length),
  ),
  leaderGauge(
    'desired_shards',
    ['cluster'],
    'Number of shards that the cluster should have.',
    perCluster(({ shards, plannedShards = shards }) => plannedShards.length),
  ),
  leaderGauge(
    'desired_replicas',
    ['cluster'],
    'Number of replicas that each shard should have.',
    perCluster(({ replicas }) => replicas),
  ),
  leaderGauge(
    'shape_changing',
    ['cluster'],
    '1 while shards, replicas or servers are being added, moved or removed.',
    perCluster(({ plannedShards }) => Number(plannedShards !== undefined)),
  ),
  leaderGauge(
    'migrations_paused',
    ['cluster'],
    '1 while slot migrations are paused.',
    perCluster(({ isPaused }) => Number(isPaused)),
  ),
  leaderGauge(
    'cluster_role',
    ['cluster', 'role'],
    '1 for a cluster that is not a primary: standby, fenced or demoted.',
    ({ state, time }) => listRoles(state, time).map(({ cluster, role }) => [[cluster, role], 1]),
  ),
  leaderGauge(
    'standby_ready',
    ['cluster'],
    "1 if the standby's process is running, has a point to promote, and reports no error.",
    ({ state, time }) =>
      listRoles(state, time).flatMap(
        ({ cluster, role, isRunning, lagMs, report }): MetricSample[] => {
          const isReady = isRunning && lagMs !== null && report?.error === null;
          return role === 'standby' ? [[[cluster], Number(isReady)]] : [];
        },
      ),
  ),
  leaderGauge(
    'standby_lag_seconds',
    ['cluster'],
    'Age of the point that a standby would be promoted at, unless it was told to stop there.',
    ({ state, time }) =>
      listRoles(state, time).flatMap(({ cluster, lagMs, report }): MetricSample[] =>
        lagMs === null || report?.phase === 'holding' ? [] : [[[cluster], lagMs / 1000]],
      ),
  ),
  leaderGauge(
    'backup_configured',
    ['cluster'],
    '1 if the cluster has a backup archive.',
    perCluster(({ config }) => Number(config.backupArchiveId !== undefined)),
  ),
  leaderGauge(
    'backup_stale',
    ['cluster'],
    '1 if the archive has no restorable point, or the newest is too old.',
    ({ state, time }) =>
      listBackups(state, time).map((each) => [[each.cluster], Number(each.isStale)]),
  ),
  leaderGauge(
    'backup_age_seconds',
    ['cluster'],
    'Age of the newest restorable point that an archiver has reported.',
    ({ state, time }) =>
      listBackups(state, time).flatMap(({ cluster, ageMs }): MetricSample[] =>
        ageMs === null ? [] : [[[cluster], ageMs / 1000]],
      ),
  ),
  leaderGauge(
    'backup_damaged_objects',
    ['cluster'],
    'Objects of the archive that are known to be missing or altered, up to 32.',
    ({ state, time }) =>
      listBackups(state, time).map((each) => [[each.cluster], each.damage.length]),
  ),
  leaderGauge(
    'backup_retention_failing',
    ['cluster'],
    '1 if the archiver cannot delete expired objects.',
    ({ state, time }) =>
      listBackups(state, time).map((each) => [
        [each.cluster],
        Number(each.retentionError !== null),
      ]),
  ),
  leaderGauge(
    'backup_verification_age_seconds',
    ['cluster', 'scope'],
    'Time since an archiver verified a `sample` of the archive, or `backup verify` read `all` of it.',
    ({ state, time }) =>
      listBackups(state, time).flatMap(({ cluster, sampleAgeMs, verificationAgeMs }) =>
        Object.entries({ sample: sampleAgeMs, all: verificationAgeMs }).flatMap(
          ([scope, ageMs]): MetricSample[] =>
            ageMs === null ? [] : [[[cluster, scope], ageMs / 1000]],
        ),
      ),
  ),
  leaderGauge(
    'proxies',
    ['state'],
    'Number of proxies by state: member, free (a usable spare), drained or failed.',
    ({ state }) => Object.entries(countProxies(state)).map(([name, count]) => [[name], count]),
  ),
  leaderGauge(
    'proxies_unusable',
    [],
    'Number of proxies that get no masters because they accept no clients, or recently did not.',
    ({ state }) => [...state.proxies.values()].filter(isUnusable).length,
  ),
  leaderGauge(
    'failures',
    [],
    'Number of proxies with a failure report.',
    ({ state }) => state.failures.size,
  ),
  leaderGauge(
    'coordinators',
    [],
    'Number of coordinators that sent a request in the last 1.5 seconds.',
    (stats) => stats.coordinatorCount,
  ),
  leaderGauge(
    'coordinators_suspended',
    [],
    'Number of coordinators whose circuit breaker is open.',
    (stats) => stats.suspendedCoordinatorCount,
  ),
  leaderGauge(
    'member_up',
    ['component', 'member'],
    '1 if an etcd member, broker or coordinator is running, 0 if it is down.',
    ({ members }) => members.map(({ kind, name, isUp }) => [[kind, name], Number(isUp)]),
  ),
  gauge(
    'shard_available',
    ['cluster', 'shard', 'access'],
    '1 if new clients can use a shard for `reads` or `writes`, otherwise 0. Absent if unknown. An embedded broker needs a monitor.',
    ({ availability }) =>
      availability.map(({ cluster, shard, access, isAvailable }) => [
        [cluster, `${shard}`, access],
        Number(isAvailable),
      ]),
  ),
  leaderGauge(
    'failure_margin',
    ['component'],
    '1 if a component (etcd, broker, coordinator, replica or spare) can lose any one host, otherwise 0. An embedded broker needs a monitor.',
    ({ redundancy }) => redundancy.map(({ kind, isRedundant }) => [[kind], Number(isRedundant)]),
  ),
  leaderGauge(
    'link_down',
    ['source', 'target', 'port'],
    '1 for each broken link to a component that is running.',
    ({ links, isTargetDown }) =>
      (links?.reports ?? []).flatMap((report) =>
        report.links
          .filter((link) => !isTargetDown(link))
          .map(({ address, port }): MetricSample => [[report.name, address, port], 1]),
      ),
  ),
  leaderGauge(
    'clock_offset_seconds',
    ['kind', 'name'],
    'How far a clock is ahead of the others, or behind if negative. Only from 2 seconds on.',
    ({ links }) =>
      (links?.clocks ?? []).map(({ kind, name, offsetMs }) => [[kind, name], offsetMs / 1000]),
  ),
  gauge('is_leader', [], '0 on a follower on etcd and on a standby broker, otherwise 1.', (stats) =>
    Number(stats.isLeader),
  ),
  gauge('epoch', [], 'Global epoch.', ({ state }) => state.globalEpoch),
  gauge(
    'roles_differ',
    [],
    '1 while changes are rejected because the proxies have newer, conflicting metadata.',
    (stats) => Number(stats.hasDifferingRoles),
  ),
  gauge(
    'storage_up',
    [],
    '0 if the last save failed or, with a shared storage, the check that the previous scrape started.',
    (stats) => Number(stats.isStorageUp),
  ),
  gauge('queue_length', [], 'Number of queued mutations.', (stats) => stats.queueLength),
  gauge(
    'watchers',
    [],
    'Number of requests that are waiting for changes or events.',
    (stats) => stats.watcherCount,
  ),
  gauge(
    'tls_certificate_expiry_timestamp_seconds',
    [],
    'Time at which the TLS certificate or one of its CAs expires. Only with TLS.',
    ({ certificateExpiresAt }) =>
      certificateExpiresAt === null ? null : certificateExpiresAt / 1000,
  ),
];

function listReplicas(state: StoreState, cluster: StoredCluster): MetricSample[] {
  return listShards(cluster)
    .filter(({ hasSlots }) => hasSlots)
    .flatMap((shard) => {
      const all = shard.replicas.map((each) => describeReplica(state, shard, each));
      const inSync = all.filter((each) => each === 'in-sync');
      // A shard with enough replicas in sync does not need the one that is being moved in.
      const states = new Set(inSync.length >= cluster.replicas ? inSync : all);
      if (shard.replicas.length < cluster.replicas) states.add('missing');
      return [...states].map((each): MetricSample => [[cluster.name, String(shard.id), each], 1]);
    });
}

function describeReplica(state: StoreState, shard: Shard, replica: ShardServer): string {
  if (state.failedProxies.has(replica.proxy)) return 'missing';
  const recorded = getReplicaState(shard.sync, replica.address);
  // A failure report can be about another Redis server of the proxy, so it alone says nothing about this replica.
  if (recorded === 'in-sync') return recorded;
  if (state.proxies.get(replica.proxy)?.isDrained === true) return 'drained';
  return state.failures.has(replica.proxy) ? 'missing' : recorded;
}
