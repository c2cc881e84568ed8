import type { SuspendedReporter, BlockedFailover } from '@undermoon/broker-api/client';
import type {
  ClusterName,
  NodeAddress,
  RedisSettingProblem,
  Role,
  ServingMode,
} from '@undermoon/cluster-meta';

import { type MigrationProgress, findMigrationProgress } from '../migrations/migration-progress.ts';
import type { NodeMigration } from '../slot-ranges.ts';

/** The replication state that a Redis server reports. */
export interface Replication {
  readonly role: Role;
  /** The master that a replica follows. */
  readonly masterAddress: string | null;
  readonly isLinkUp: boolean;
}

/** The desired and the observed state of a Redis server. */
export interface NodeStatus {
  readonly address: NodeAddress;
  readonly role: Role;
  /** Its replica if it is a master, or its master if it is a replica. */
  readonly peer: NodeAddress | null;
  /** The shard number, from 1 in slot order; `null` outside a cluster. */
  readonly shard: number | null;
  /** Slot ranges, such as `0-8191`. */
  readonly slots: string;
  readonly slotCount: number;
  /** Running slot migrations from or to this server. */
  readonly migrations: readonly NodeMigration[];
  /** It requires a password that is missing or wrong. */
  readonly requiresAuth: boolean;
  /** It is described by its proxy's report for lack of a password, so `hasSaveError` and `isFull` are unknown. */
  readonly isIndirect: boolean;
  /** The cause and the fix if no TLS connection to it can be established. */
  readonly tlsProblem: string | null;
  /** Its last write to disk failed, so it may reject client writes. */
  readonly hasSaveError: boolean;
  /** It has reached `maxmemory` with the `noeviction` policy. */
  readonly isFull: boolean;
  /** It is a replica that the broker would not promote, because it may lack acknowledged writes. */
  readonly isOutOfSync: boolean;
  /** It is a master that is not served, because it has restarted and may have less data than its replica. */
  readonly hasDataLoss: boolean;
  /** How its proxy serves it. `null` if the proxy did not reply or does not know the server. */
  readonly mode: ServingMode | null;
  /** `null` if the server did not reply. */
  readonly replication: Replication | null;
  /** Its `used_memory`; `null` if unknown. */
  readonly memoryBytes: number | null;
  /** Its `maxmemory`; `null` if it has no limit or the limit is unknown. */
  readonly maxMemoryBytes: number | null;
  /** The number of keys in all databases; `null` if unknown. */
  readonly keyCount: number | null;
  /** The replication lag of its shard, in bytes of the replication stream; `null` if unknown. */
  readonly lagBytes: number | null;
}

/** The desired and the observed state of a proxy. */
export interface ProxyStatus {
  readonly address: NodeAddress;
  /** Its failure domain. */
  readonly host: string;
  readonly zone: string | null;
  /** Its undermoon version; `null` if unknown. */
  readonly version: string | null;
  /** The number of connected clients; `null` if unknown. */
  readonly clientCount: number | null;
  /** The address under which clients see it as a replica, if it has one. */
  readonly replicaAddress: NodeAddress | null;
  /** `null` if it has no replica address. */
  readonly isReplicaAddressUp: boolean | null;
  readonly cluster: ClusterName | null;
  /** The epoch of its metadata at the broker. */
  readonly desiredEpoch: number;
  /** The epoch that it reports; `null` if it did not reply. */
  readonly epoch: number | null;
  /** The number of slots whose owner it knows; `null` if it did not report it. */
  readonly coveredSlots: number | null;
  /** Time since a coordinator last contacted it; `null` if unknown. */
  readonly coordinatorSeenMs: number | null;
  /** It requires a password that is missing or wrong. */
  readonly requiresAuth: boolean;
  /** The cause and the fix if no TLS connection to it can be established. */
  readonly tlsProblem: string | null;
  /** When its TLS certificate or one of its CAs expires, in Unix seconds; `null` without TLS. */
  readonly certificateExpiresAt: number | null;
  /** It was failed over and is not used until it is registered again. */
  readonly isFailed: boolean;
  /** Coordinators report it as unreachable. */
  readonly isReported: boolean;
  /** It gets no masters until it is undrained. */
  readonly isDrained: boolean;
  readonly nodes: readonly NodeStatus[];
  /** The progress of its slot migrations. */
  readonly progress: readonly MigrationProgress[];
  /** The cluster's Redis settings that are not in effect on its reachable servers. Absent if there are none. */
  readonly settingProblems?: readonly RedisSettingProblem[];
}

/** The broker's metadata and the observed state of all servers at one point in time. */
export interface Snapshot {
  readonly epoch: number;
  /** Why the broker cannot persist changes, or `null`. */
  readonly unreadiness: string | null;
  readonly clusters: readonly ClusterName[];
  readonly proxies: readonly ProxyStatus[];
  /** Failovers that are blocked because they could lose data. */
  readonly blocked: readonly BlockedFailover[];
  /** Coordinators that limit failover because most proxies fail at once. */
  readonly massFailures: readonly SuspendedReporter[];
  /** Conflicts with newer metadata on the proxies. While there are any, the broker makes no changes. */
  readonly differences: readonly string[];
}

/** A short summary of the health of a proxy. */
export type ProxyHealth =
  | 'ok'
  | 'unreachable'
  | 'failed'
  | 'drained'
  | 'behind'
  | 'auth required'
  | 'TLS error'
  | 'not serving'
  | 'Redis down'
  | 'replica port down'
  | 'disk write error'
  | 'memory full'
  | 'replica out of sync';

const SLOT_COUNT = 16_384;

/** Summarizes the health of a proxy and its Redis servers. */
export function getProxyHealth(proxy: ProxyStatus): ProxyHealth {
  const health = getCondition(proxy);
  return health === 'ok' && proxy.isDrained ? 'drained' : health;
}

/** Explains what a failed proxy needs before it is used again. */
export function describeFailedProxy({ address, epoch, nodes }: ProxyStatus): string {
  if (epoch === null) return 'unreachable';
  const unreachable = nodes.filter(isUnresponsive).map((node) => node.address);
  if (unreachable.length > 0) {
    return `the proxy is running, but Redis is down. Start ${unreachable.join(' and ')}`;
  }
  return `reachable again; it will be reused once it has stayed healthy for a while. To reuse it now, run "undermoon proxy add ${address}"`;
}

/** Checks whether a Redis server did not reply at all. */
export function isUnresponsive({ replication, requiresAuth }: NodeStatus): boolean {
  return replication === null && !requiresAuth;
}

function getCondition(proxy: ProxyStatus): ProxyHealth {
  if (proxy.isFailed) return 'failed';
  if ([proxy, ...proxy.nodes].some(({ tlsProblem }) => tlsProblem !== null)) return 'TLS error';
  if (proxy.epoch === null) return proxy.requiresAuth ? 'auth required' : 'unreachable';
  if (proxy.cluster === null) return proxy.nodes.some(isUnresponsive) ? 'Redis down' : 'ok';
  if (proxy.epoch < proxy.desiredEpoch) return 'behind';
  if (proxy.requiresAuth) return 'auth required';
  if (proxy.coveredSlots !== SLOT_COUNT || proxy.nodes.some(isWaiting)) return 'not serving';
  if (proxy.nodes.some(isUnresponsive)) return 'Redis down';
  if (proxy.isReplicaAddressUp === false) return 'replica port down';
  if (proxy.nodes.some(({ requiresAuth }) => requiresAuth)) return 'auth required';
  if (proxy.nodes.some((node) => findReplicationProblem(node) !== null))
    return 'replica out of sync';
  if (proxy.nodes.some(({ hasSaveError }) => hasSaveError)) return 'disk write error';
  return proxy.nodes.some(rejectsWritesForMemory) ? 'memory full' : 'ok';
}

/** Explains that the broker has lost metadata, and how to recover it. */
export function describeMetadataConflicts(differences: readonly string[]): string {
  return (
    'the broker has lost metadata that its proxies still have, so changes and failover are disabled: ' +
    `${differences.join('; ')}. Do not create a cluster: the existing keys are still there. Register all previous proxies with "undermoon proxy add", ` +
    'then run "undermoon recover" to see what is still missing'
  );
}

/** Returns why the broker cannot make changes, or `null`. */
export function findBrokerProblem(snapshot: Snapshot): string | null {
  const { epoch, unreadiness, proxies, differences } = snapshot;
  if (unreadiness !== null) {
    return `${unreadiness}; changes and failover are disabled until this is fixed`;
  }
  if (differences.length > 0) return describeMetadataConflicts(differences);
  const ahead = proxies.filter((proxy) => proxy.epoch !== null && proxy.epoch > epoch);
  const [first] = ahead;
  if (first === undefined) return null;
  const others = ahead.length > 1 ? ` and ${ahead.length - 1} more` : '';
  return (
    `proxy ${first.address}${others} reported newer metadata (epoch ${first.epoch}) and rejected the broker's. ` +
    'Run "undermoon recover" to rebuild the broker metadata from the proxies'
  );
}

/** Running coordinators probe every proxy several times per second. */
const COORDINATOR_TIMEOUT_MS = 15_000;

/** Returns a problem if no coordinator has contacted any proxy recently, otherwise `null`. */
export function findCoordinatorProblem({ proxies }: Snapshot): string | null {
  const seen = proxies.flatMap(({ coordinatorSeenMs: ms }) => (ms === null ? [] : [ms]));
  const latestMs = Math.min(...seen);
  if (seen.length === 0 || latestMs < COORDINATOR_TIMEOUT_MS) return null;
  return (
    `no coordinator has contacted any proxy for ${Math.round(latestMs / 1000)} s: ` +
    'automatic failover is unavailable. Start undermoon-coordinator'
  );
}

/** Explains, per coordinator, why it limits failover and what to do. */
export function describeMassFailures({ massFailures }: Snapshot): string[] {
  return massFailures.map(
    ({ reporter, failing, targets }) =>
      `coordinator ${reporter} cannot reach ${failing} of ${targets} proxies and may itself be partitioned, so it ` +
      'fails over only those whose partner responds. Restart the proxies or restore connectivity',
  );
}

/** Lists the problems of a cluster, one sentence each: availability problems, and masters that are out of memory. */
export function findClusterProblems(snapshot: Snapshot, cluster: ClusterName): string[] {
  const full = snapshot.proxies
    .filter((proxy) => proxy.cluster === cluster)
    .flatMap(({ nodes }) => nodes.filter(rejectsWritesForMemory))
    .map(
      ({ address }) =>
        `Redis server ${address} has reached maxmemory and rejects writes. Increase maxmemory, delete keys, ` +
        `or scale out ("undermoon cluster scale ${cluster}")`,
    );
  return [...findAvailabilityProblems(snapshot, cluster), ...full];
}

// Replicas ignore `maxmemory` for replicated writes.
function rejectsWritesForMemory({ role, isFull }: NodeStatus): boolean {
  return role === 'master' && isFull;
}

/** Lists what keeps a cluster from serving every slot with every replica in sync. */
export function findAvailabilityProblems(snapshot: Snapshot, cluster: ClusterName): string[] {
  const proxies = snapshot.proxies.filter((proxy) => proxy.cluster === cluster);
  if (proxies.length === 0) return [`cluster ${cluster} not found`];
  const owned = proxies
    .flatMap(({ nodes }) => nodes)
    .reduce((sum, node) => sum + node.slotCount, 0);
  const problems = owned === SLOT_COUNT ? [] : [`${owned} of ${SLOT_COUNT} slots have an owner`];
  const blocked = snapshot.blocked.filter((failover) => failover.cluster === cluster);
  return [
    ...problems,
    ...blocked.map(describeBlockedFailover),
    ...proxies.flatMap(findProxyProblems),
  ];
}

function describeBlockedFailover(failover: BlockedFailover): string {
  const { node, reason, message, loss, command, since } = failover;
  const time = new Date(since * 1000).toISOString().replace('.000', '');
  // Forcing cannot restore service while the replica or its proxy is down.
  const isReplicaUnavailable = reason === 'PARTNER_DOWN' || reason === 'REPLICA_DOWN';
  const advice = isReplicaUnavailable
    ? `Bring back ${node} or its replica, together with its proxy. As a last resort,`
    : `Bring ${node} and its proxy back if they still have the data. Otherwise`;
  return `failover of master ${node} blocked since ${time} (${reason}): ${message}. ${advice} run "${command}", which loses ${loss}`;
}

function findProxyProblems(proxy: ProxyStatus): string[] {
  const label = `proxy ${proxy.address}`;
  if (proxy.isFailed) return [`${label} is marked as failed`];
  if (proxy.tlsProblem !== null) return [`cannot connect to ${label}: ${proxy.tlsProblem}`];
  if (proxy.requiresAuth) return [`${label} requires a password. Set UNDERMOON_CONTROL_PASSWORD`];
  if (proxy.epoch === null) return [`${label} is unreachable`];
  if (proxy.epoch < proxy.desiredEpoch) {
    return [`${label} is at epoch ${proxy.epoch}, expected ${proxy.desiredEpoch}`];
  }
  const problems: string[] = [];
  if (proxy.coveredSlots !== SLOT_COUNT) {
    problems.push(`${label} knows the owners of ${proxy.coveredSlots ?? 0} of ${SLOT_COUNT} slots`);
  }
  if (proxy.isReplicaAddressUp === false) {
    problems.push(`${label} is unreachable at its replica_address ${proxy.replicaAddress}`);
  }
  for (const node of proxy.nodes) {
    const problem = findReplicationProblem(node);
    if (problem !== null) problems.push(`Redis server ${node.address} ${problem}`);
    else if (node.hasDataLoss) problems.push(describeRestartedMaster(proxy, node));
    else if (isWaiting(node)) problems.push(describeWaitingMaster(node));
    if (node.hasSaveError) problems.push(describeSaveError(proxy, node));
  }
  return problems;
}

function isWaiting({ mode, replication, slotCount }: NodeStatus): boolean {
  return mode === 'waiting' && replication?.role === 'master' && slotCount > 0;
}

function describeRestartedMaster(proxy: ProxyStatus, { address, peer }: NodeStatus): string {
  return (
    `Redis server ${address} is not serving: it has restarted and may have less data than its replica ${peer}. Start the replica and its proxy if they are down. ` +
    `Only if the replica's data is lost for good, send "UMCTL SERVE ${address}" to proxy ${proxy.address}, which overwrites the replica and loses the writes that only it has`
  );
}

function describeWaitingMaster({ address, peer }: NodeStatus): string {
  return (
    `Redis server ${address} is not serving: it has no lease from the proxy of its replica ${peer}, and no confirmation from the broker that it may serve solo. ` +
    'Check that a coordinator can reach its proxy'
  );
}

function describeSaveError(proxy: ProxyStatus, { address, slotCount }: NodeStatus): string {
  const text = `Redis server ${address} cannot write to disk and may reject writes. Free up disk space`;
  return slotCount === 0
    ? text
    : `${text}; meanwhile, "undermoon proxy drain ${proxy.address}" promotes its replicas`;
}

/** Returns why a Redis server is not in its desired role with all keys of its shard, or `null`. */
export function findReplicationProblem(node: NodeStatus): string | null {
  const actual = node.replication;
  if (node.requiresAuth) return 'requires a password. Set UNDERMOON_BACKEND_PASSWORD';
  if (node.tlsProblem !== null) return `cannot be queried: ${node.tlsProblem}`;
  if (actual === null) return 'is unreachable';
  if (actual.role !== node.role) return `is still a ${actual.role}, not a ${node.role}`;
  if (node.role === 'master') return null;
  if (actual.masterAddress !== node.peer) {
    return `replicates from ${actual.masterAddress ?? 'no master'}, expected ${node.peer ?? 'no master'}`;
  }
  if (!actual.isLinkUp) return `is not yet in sync with ${node.peer}`;
  return node.isOutOfSync
    ? `is out of sync with ${node.peer} and cannot be promoted until it has caught up`
    : null;
}

/** A slot migration in progress. */
export interface RunningMigration {
  readonly slots: string;
  readonly slotCount: number;
  /** The address of the source Redis server. `to` is the destination. */
  readonly from: NodeAddress;
  readonly to: NodeAddress;
  /** `null` if no proxy reports it. */
  readonly progress: MigrationProgress | null;
}

/** Lists the running migrations of a cluster. A snapshot does not include those that are only planned. */
export function getRunningMigrations(snapshot: Snapshot, cluster: ClusterName): RunningMigration[] {
  const reports = snapshot.proxies.flatMap(({ progress }) => progress);
  return snapshot.proxies
    .filter((proxy) => proxy.cluster === cluster)
    .flatMap(({ nodes }) =>
      nodes.flatMap(({ address: from, migrations }) =>
        migrations
          .filter(({ direction }) => direction === 'to')
          .map(({ slots, slotCount, node: to }) => {
            const own = findMigrationProgress(reports, from, to);
            return { slots, slotCount, from, to, progress: own };
          }),
      ),
    );
}

/** Returns the overall progress of some migrations, from 0 to 1, weighted by slot count. */
export function getCompletedFraction(migrations: readonly RunningMigration[]): number {
  const slotCount = migrations.reduce((sum, migration) => sum + migration.slotCount, 0);
  const done = migrations.reduce(
    (sum, migration) => sum + migration.slotCount * (migration.progress?.done ?? 0),
    0,
  );
  return slotCount === 0 ? 1 : done / slotCount;
}
