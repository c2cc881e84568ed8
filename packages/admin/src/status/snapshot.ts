import type { DoubtfulReporter, WithheldFailover } from '@undermoon/broker-api/client';
import type { ClusterName, NodeAddress, Role } from '@undermoon/cluster-meta';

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
  readonly asksPassword: boolean;
  /** Its last write to disk failed, so it may reject client writes. */
  readonly failsToSave: boolean;
  /** It has reached `maxmemory` with the `noeviction` policy. */
  readonly isFull: boolean;
  /** It is a replica that has not yet been confirmed in sync, so it cannot be promoted. */
  readonly isUnsure: boolean;
  /** Replication lag; 0 for a master, and if it is not reported. */
  readonly behindMs: number;
  /** `null` if the server did not reply. */
  readonly replication: Replication | null;
}

/** The desired and the observed state of a proxy. */
export interface ProxyStatus {
  readonly address: NodeAddress;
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
  readonly asksPassword: boolean;
  /** It was failed over and is not used until it is registered again. */
  readonly isFailed: boolean;
  /** Coordinators report it as unreachable. */
  readonly isReported: boolean;
  /** It gets no masters until it is undrained. */
  readonly isDrained: boolean;
  readonly nodes: readonly NodeStatus[];
  /** The progress of its slot migrations. */
  readonly progress: readonly MigrationProgress[];
}

/** The broker's metadata and the observed state of all servers at one point in time. */
export interface Snapshot {
  readonly epoch: number;
  /** Why the broker cannot persist changes, or `null`. */
  readonly unreadiness: string | null;
  readonly clusters: readonly ClusterName[];
  readonly proxies: readonly ProxyStatus[];
  /** Failovers that are blocked because they could lose data. */
  readonly withheld: readonly WithheldFailover[];
  /** Coordinators that have suspended failover because most proxies fail at once. */
  readonly massFailures: readonly DoubtfulReporter[];
  /** Conflicts with newer metadata on the proxies. While there are any, the broker makes no changes. */
  readonly differences: readonly string[];
}

/** A short summary of the health of a proxy. */
export type ProxyHealth =
  | 'ok'
  | 'no answer'
  | 'failed'
  | 'drained'
  | 'behind'
  | 'asks for password'
  | 'not serving'
  | 'no Redis'
  | 'no replica address'
  | 'fails to save'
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
  if (epoch === null) return 'it does not answer';
  const silent = nodes.filter(isUnresponsive).map((node) => node.address);
  if (silent.length > 0) {
    return `it answers again, and is used once its Redis servers do, too: start ${silent.join(' and ')}`;
  }
  return `it answers again, and is used once it has been well for a while; at once after "undermoon proxy add ${address}"`;
}

/** Checks whether a Redis server did not reply at all. */
export function isUnresponsive({ replication, asksPassword }: NodeStatus): boolean {
  return replication === null && !asksPassword;
}

function getCondition(proxy: ProxyStatus): ProxyHealth {
  if (proxy.isFailed) return 'failed';
  if (proxy.epoch === null) return 'no answer';
  if (proxy.cluster === null) return proxy.nodes.some(isUnresponsive) ? 'no Redis' : 'ok';
  if (proxy.epoch < proxy.desiredEpoch) return 'behind';
  if (proxy.asksPassword) return 'asks for password';
  if (proxy.coveredSlots !== SLOT_COUNT) return 'not serving';
  if (proxy.isReplicaAddressUp === false) return 'no replica address';
  if (proxy.nodes.some(({ asksPassword }) => asksPassword)) return 'asks for password';
  if (proxy.nodes.some((node) => findReplicationProblem(node) !== null))
    return 'replica out of sync';
  if (proxy.nodes.some(({ failsToSave }) => failsToSave)) return 'fails to save';
  return proxy.nodes.some(rejectsWritesForMemory) ? 'memory full' : 'ok';
}

/** Explains that the broker has lost metadata, and how to recover it. */
export function describeMetadataConflicts(differences: readonly string[]): string {
  return (
    'the broker lost metadata that its proxies have, so it changes nothing, and nobody takes over from a proxy that fails: ' +
    `${differences.join('; ')}. Create no cluster: its keys are there. Register all proxies of before ("undermoon proxy add"); ` +
    '"undermoon recover" tells what is still missing'
  );
}

/** Returns why the broker cannot make changes, or `null`. */
export function findBrokerProblem(snapshot: Snapshot): string | null {
  const { epoch, unreadiness, proxies, differences } = snapshot;
  if (unreadiness !== null) {
    return `${unreadiness}; until then nothing is changed, and nobody takes over from a proxy that fails`;
  }
  if (differences.length > 0) return describeMetadataConflicts(differences);
  const ahead = proxies.filter((proxy) => proxy.epoch !== null && proxy.epoch > epoch);
  const [first] = ahead;
  if (first === undefined) return null;
  const others = ahead.length > 1 ? ` and ${ahead.length - 1} more` : '';
  return (
    `proxy ${first.address}${others} had newer metadata (epoch ${first.epoch}) and refuses the broker's; ` +
    '"undermoon recover" has the broker learn from its proxies'
  );
}

/** Coordinators speak to every proxy several times a second. */
const SILENCE_MS = 15_000;

/** Returns a problem if no coordinator has contacted any proxy recently, otherwise `null`. */
export function findCoordinatorProblem({ proxies }: Snapshot): string | null {
  const seen = proxies.flatMap(({ coordinatorSeenMs: ms }) => (ms === null ? [] : [ms]));
  const latestMs = Math.min(...seen);
  if (seen.length === 0 || latestMs < SILENCE_MS) return null;
  return (
    `no coordinator has spoken to any proxy for ${Math.round(latestMs / 1000)} s: ` +
    'nobody acts when a proxy fails, until an undermoon-coordinator runs again'
  );
}

/** Explains, per coordinator, why it has suspended failover and what to do. */
export function describeMassFailures({ massFailures }: Snapshot): string[] {
  return massFailures.map(({ reporter, what, failing, targets }) => {
    const count = `${failing} of ${targets} proxies`;
    const fault =
      what === 'proxies'
        ? `${count} do not answer it, so it may be cut off itself: start them again, or mend the network between them and the coordinator`
        : `${count} with masters miss one, so the fault is rather common to them: look for the cause, and start the Redis servers again`;
    return (
      `coordinator ${reporter} fails nothing over: ${fault}. ` +
      'Where a proxy is lost for good, and its partner answers: "undermoon proxy failover <address>"'
    );
  });
}

/** Lists the problems of a cluster, one sentence each: availability problems, and masters that are out of memory. */
export function findClusterProblems(snapshot: Snapshot, cluster: ClusterName): string[] {
  const full = snapshot.proxies
    .filter((proxy) => proxy.cluster === cluster)
    .flatMap(({ nodes }) => nodes.filter(rejectsWritesForMemory))
    .map(
      ({ address }) =>
        `Redis server ${address} has used up its maxmemory, and refuses writes: raise it there, remove keys, ` +
        `or give the cluster more nodes ("undermoon cluster scale ${cluster}")`,
    );
  return [...findAvailabilityProblems(snapshot, cluster), ...full];
}

// A replica takes what its master has.
function rejectsWritesForMemory({ role, isFull }: NodeStatus): boolean {
  return role === 'master' && isFull;
}

/** Lists what keeps a cluster from serving every slot with every replica in sync. */
export function findAvailabilityProblems(snapshot: Snapshot, cluster: ClusterName): string[] {
  const proxies = snapshot.proxies.filter((proxy) => proxy.cluster === cluster);
  if (proxies.length === 0) return [`there is no cluster ${cluster}`];
  const owned = proxies
    .flatMap(({ nodes }) => nodes)
    .reduce((sum, node) => sum + node.slotCount, 0);
  const problems = owned === SLOT_COUNT ? [] : [`${owned} of ${SLOT_COUNT} slots have an owner`];
  const withheld = snapshot.withheld.filter((failover) => failover.cluster === cluster);
  return [
    ...problems,
    ...withheld.map(describeBlockedFailover),
    ...proxies.flatMap(findProxyProblems),
  ];
}

/** Returns the command that forces a blocked failover, at the risk of data loss. */
export function formatForceCommand({ address }: WithheldFailover): string {
  return `undermoon proxy failover ${address} --force`;
}

function describeBlockedFailover(failover: WithheldFailover): string {
  const { address, survivor, reason, message, since } = failover;
  const time = new Date(since * 1000).toISOString().replace('.000', '');
  return (
    `start ${address} again if it still has its data: ${survivor} does not take over from it since ${time} (${reason}): ${message}: ` +
    `"${formatForceCommand(failover)}"`
  );
}

function findProxyProblems(proxy: ProxyStatus): string[] {
  const who = `proxy ${proxy.address}`;
  if (proxy.isFailed) return [`${who} is marked as failed`];
  if (proxy.epoch === null) return [`${who} does not answer`];
  if (proxy.epoch < proxy.desiredEpoch) {
    return [`${who} has metadata of epoch ${proxy.epoch}, not yet ${proxy.desiredEpoch}`];
  }
  const problems: string[] = [];
  if (proxy.asksPassword) problems.push(`${who} asks for a password: UNDERMOON_PASSWORD`);
  else if (proxy.coveredSlots !== SLOT_COUNT) {
    problems.push(`${who} knows the owners of ${proxy.coveredSlots ?? 0} of ${SLOT_COUNT} slots`);
  }
  if (proxy.isReplicaAddressUp === false) {
    problems.push(`${who} does not answer at its replica_address ${proxy.replicaAddress}`);
  }
  for (const node of proxy.nodes) {
    const problem = findReplicationProblem(node);
    if (problem !== null) problems.push(`Redis server ${node.address} ${problem}`);
    if (node.failsToSave) problems.push(describeSaveError(proxy, node));
  }
  return problems;
}

function describeSaveError(proxy: ProxyStatus, { address, slotCount }: NodeStatus): string {
  const text = `Redis server ${address} fails to write its data to the disk, and may refuse writes: make room there`;
  return slotCount === 0
    ? text
    : `${text}; "undermoon proxy drain ${proxy.address}" has the replicas take over until then`;
}

/** Returns why a Redis server is not in its desired role with all keys of its shard, or `null`. */
export function findReplicationProblem(node: NodeStatus): string | null {
  const actual = node.replication;
  if (node.asksPassword) return 'asks for a password: UNDERMOON_BACKEND_PASSWORD';
  if (actual === null) return 'does not answer';
  if (actual.role !== node.role) return `is still a ${actual.role}, not a ${node.role}`;
  if (node.role === 'master') return null;
  if (actual.masterAddress !== node.peer) {
    return `follows ${actual.masterAddress ?? 'nobody'}, not ${node.peer ?? 'anybody'}`;
  }
  if (!actual.isLinkUp) return `is not yet in sync with ${node.peer}`;
  if (node.isUnsure) return 'was not seen complete yet, so it could not take over';
  if (node.behindMs <= COPY_GAP_MS) return null;
  return (
    `lacks what ${node.peer} wrote in the last ${Math.round(node.behindMs / 1000)} s, so it could not take over: ` +
    'look at the network between them, and at its load'
  );
}

/** The usual `redis_copy_gap`: no replica that lacks more takes over by itself. */
const COPY_GAP_MS = 10_000;

/** A slot migration in progress. */
export interface RunningMigration {
  readonly slots: string;
  readonly slotCount: number;
  /** Redis servers. */
  readonly from: NodeAddress;
  readonly to: NodeAddress;
  /** `null` if no proxy reports it. */
  readonly progress: MigrationProgress | null;
}

/** Lists the running migrations of a cluster. A snapshot does not include those that are only planned. */
export function getRunningMigrations(snapshot: Snapshot, cluster: ClusterName): RunningMigration[] {
  const said = snapshot.proxies.flatMap(({ progress }) => progress);
  return snapshot.proxies
    .filter((proxy) => proxy.cluster === cluster)
    .flatMap(({ nodes }) =>
      nodes.flatMap(({ address: from, migrations }) =>
        migrations
          .filter(({ direction }) => direction === 'to')
          .map(({ slots, slotCount, node: to }) => {
            const own = findMigrationProgress(said, from, to);
            return { slots, slotCount, from, to, progress: own };
          }),
      ),
    );
}

/** Returns the overall progress of some migrations, from 0 to 1, weighted by slot count. */
export function getCompletedFraction(moves: readonly RunningMigration[]): number {
  const slotCount = moves.reduce((sum, move) => sum + move.slotCount, 0);
  const done = moves.reduce((sum, move) => sum + move.slotCount * (move.progress?.done ?? 0), 0);
  return slotCount === 0 ? 1 : done / slotCount;
}
