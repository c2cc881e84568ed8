// The state of one local Redis server in the failover protocol, and what follows from it. See shard.ts for the rules.
//
// A time of `-Infinity` means "never" for a past event, and "already expired" for a lease.
//
// The record is the broker's `ShardSync`, which names the replicas that may be promoted. A term lasts from one
// promotion or reset to the next.

import {
  getReplicaRunId,
  getSyncState,
  hasServerFailed,
  type Deadlines,
  type Durability,
  type Epoch,
  type InSyncReplica,
  type NodeAddress,
  type ReplPeer,
  type Role,
  type ServerHealth,
  type ServingMode,
  type ShardSync,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import type { Position } from './position.ts';
import { type Backlog, EMPTY_BACKLOG, getLagMs } from './replica-lag.ts';
import type { Takeover } from './takeover.ts';

/** What the metadata says about the server. */
export interface ShardAssignment {
  readonly role: Role;
  /** The replicas of a master, or the master of a replica. */
  readonly peers: readonly ReplPeer[];
  /** The lease duration, or `null` if the roles came without one. Masters then serve unconditionally. */
  readonly leaseMs: number | null;
  /** The record. */
  readonly sync: ShardSync;
  readonly durability: Durability;
  /** How far behind a lagging replica may be and still be promoted: the cluster's `failover_max_loss`. */
  readonly maxLossMs: number;
  readonly deadlines: Deadlines;
  /** The longest lease that this proxy has granted as a witness. */
  readonly witnessLeaseMs?: number | undefined;
}

/** The state of the Redis server at one instant. */
export interface ServerSample {
  readonly runId: string;
  /** The server that it is configured to replicate, or `null` if it is a master. */
  readonly following: NodeAddress | null;
  /** True for a replica whose link is up and whose sync is complete. */
  readonly isLinked: boolean;
  /** True for a replica that is receiving a snapshot. */
  readonly isResyncing: boolean;
  readonly position: Position;
  /** False for a master that restarted and may have less data than a replica. See `MasterGuard`. */
  readonly isTrusted: boolean;
  /** For such a master, the replica that is confirmed to have more data. */
  readonly aheadReplica: InSyncReplica | null;
}

/** A master's request for a lease (UMCTL LEASE). */
export interface LeaseRequest {
  readonly master: NodeAddress;
  readonly replica: NodeAddress;
  readonly leaseMs: number;
  /** The term in which the master asks, or `null` if its roles came without a lease duration. */
  readonly term: Epoch | null;
}

/** The reply of the replica's proxy. */
export interface LeaseGrant {
  /** 0 if the replica has its data, but does not replicate this master in this term yet. */
  readonly leaseMs: number;
  readonly runId: string;
  readonly position: Position;
  /** The Unix time in milliseconds on the replica's host. A proxy of 0.1 sends none. */
  readonly wallMs?: number;
}

/**
 * - `resync`: the replica has restarted or needs a full sync.
 * - `unavailable`: its proxy refuses connections, or says that it cannot use the server.
 * - `null`: there was no reply, for which either side may be at fault.
 */
export type LeaseReply = LeaseGrant | 'resync' | 'unavailable' | null;

/** A recurring request, of which at most one is in flight. */
export interface Call {
  /** The ID of the request in flight, or `null` if there is none. Results with another ID are ignored. */
  readonly id: number | null;
  /** When the latest request was sent, even if it has been answered since. */
  readonly sentAt: number;
}

/** A call that has never been made, and is therefore due at once. */
export const IDLE: Call = { id: null, sentAt: -Infinity };

/** What a master knows about one replica. It is reset when the master's process or term changes. */
export interface ReplicaProgress {
  /** The expiry of the lease from its proxy. */
  readonly leaseUntil: number;
  /** When the request for that lease was sent. */
  readonly leasedAt: number;
  /** True if its proxy has replied to the last request, but has not granted an acceptable lease so far. */
  readonly isAttaching: boolean;
  /** True if the last lease request has shown that the fault is on the replica's side. */
  readonly isUnavailable: boolean;
  /** Lease requests sent before this time get a longer grace period, because the replica's proxy has replied late. */
  readonly slowUntil: number;
  /** The master's sampled positions that the replica has yet to reach, from which its lag follows. */
  readonly backlog: Backlog;
  /** The replica process of the last accepted lease. */
  readonly runId: string | null;
  /** The replica process of the last grant, accepted or not, or `null` if it has needed a resync since. */
  readonly intactRunId: string | null;
  /**
   * The first position sampled since the replica became needed and that process appeared. It covers every write that
   * was acknowledged without it.
   */
  readonly barrier: Position | null;
  /** The run ID of the replica, once it has reached the barrier. */
  readonly caughtUpRunId: string | null;
  /** When the first lease request since the last grant was sent, or `null` if there has been none. */
  readonly unansweredSince: number | null;
}

export interface Replica extends ReplicaProgress {
  readonly peer: ReplPeer;
  /** True if the broker may consider it in sync. The master then needs its lease and its acknowledgements. */
  readonly isNeeded: boolean;
  /** The lease request to its proxy. */
  readonly call: Call;
}

/** What a master knows about its witness. See witness.ts. */
export type WitnessLease = Pick<
  Replica,
  'peer' | 'isNeeded' | 'call' | 'leaseUntil' | 'unansweredSince'
>;

/** See read-lease.ts. */
export interface ReadLease {
  /** The replica, or `null` if it may be any. */
  readonly node: NodeAddress | null;
  readonly until: number;
}

export const NO_PROGRESS: ReplicaProgress = {
  leaseUntil: -Infinity,
  leasedAt: -Infinity,
  isAttaching: false,
  isUnavailable: false,
  slowUntil: -Infinity,
  backlog: EMPTY_BACKLOG,
  runId: null,
  intactRunId: null,
  barrier: null,
  caughtUpRunId: null,
  unansweredSince: null,
};

/** All times are milliseconds on one monotonic clock that keeps running while the machine is suspended. */
export interface ShardState {
  readonly node: NodeAddress;
  readonly proxy: NodeAddress;
  /** Unique to this instance of the state machine. Request IDs start with it. */
  readonly instanceId: string;
  /** The ID for the next call or request. */
  readonly nextId: number;
  readonly assignment: ShardAssignment;
  /** The last master that the server was assigned to. After a promotion, it may have left the shard. */
  readonly formerMaster: ReplPeer | null;
  /** When the master that the server replicates last asked for a lease. */
  readonly masterHeardAt: number;
  /** The last successful sample in the current role. */
  readonly server: ServerSample | null;
  /** When that sample was requested, or `-Infinity` if a later one failed. */
  readonly sampledAt: number;
  /** A process that may serve although it is not the one that the broker promoted. */
  readonly acceptedRunId: string | null;
  /** Until this time another master may hold a lease from this proxy, from its previous process or from the broker. */
  readonly grantedUntil: number;
  /** The expiry of the lease that this server holds from the broker. */
  readonly brokerLeaseUntil: number;
  /** Since when the durability has been `replicated_strict`, or `Infinity` if it is not. */
  readonly strictSince: number;
  /** The replicas of a master. A demoted master keeps those that it needed, for the replies that are in flight. */
  readonly replicas: readonly Replica[];
  readonly witness: WitnessLease | null;
  /** The read leases that this process has granted, and those of an old master or process. Some may have expired. */
  readonly readLeases: readonly ReadLease[];
  readonly inheritedReadLeases: readonly ReadLease[];
  /** The last takeover. It is kept until the broker has heard from the new master. */
  readonly takeover: Takeover | null;
  /** The request that coordinators are to relay to the broker. */
  readonly request: SyncRequest | null;
  /** When `request` was created. A lease from the broker counts from this time. */
  readonly requestedAt: number;
  /**
   * True while clients neither read nor write. Its leases are then renewed later, because a lapse would delay no
   * command.
   */
  readonly isIdle: boolean;
  /** True while writes get no receipts. The leases then confirm them, and are renewed much more often. */
  readonly isHurried: boolean;
  /** The INFO request to the local server, and the request that the old master stop serving (UMCTL YIELD). */
  readonly calls: Readonly<Record<'sample' | 'yield', Call>>;
}

/** What the data path may do with a server. */
export interface Permit {
  /** Clients may use the server as a master until this time. Afterwards their commands and replies wait. */
  readonly until: number;
  /** True if `replicated` writes are acknowledged without any replica. */
  readonly isSolo: boolean;
  /** The replicas that must acknowledge them otherwise. */
  readonly replicas: readonly NodeAddress[];
}

/** Paces the checks of the replica if the roles came without a lease duration. */
const UNMANAGED_LEASE_MS = 1000;

export function getLeaseMs({ assignment }: ShardState): number {
  return assignment.leaseMs ?? UNMANAGED_LEASE_MS;
}

/** Returns the permit at this time. It must reach the data path before the effects of the same step are started. */
export function getPermit(state: ShardState, at: number): Permit {
  const permit = getWritePermit(state, at);
  const { leaseMs, durability } = state.assignment;
  const readers = state.readLeases.flatMap(({ node, until }) => (at < until && node) || []);
  const isUnconfirmed = readers.length > 0 && (leaseMs === null || durability === 'async');
  const until = isUnconfirmed || awaitsReaders(state, at) ? -Infinity : permit.until;
  if (readers.length === 0) return { ...permit, until };
  // wait-to-drop
  return { until, isSolo: false, replicas: [...new Set([...permit.replicas, ...readers])] };
}

export function hasReaders({ readLeases }: ShardState, at: number): boolean {
  return readLeases.some(({ until }) => at < until);
}

/** Checks whether a replica may still be read under a lease for which this master sends no notices. */
function awaitsReaders(state: ShardState, at: number): boolean {
  // A proxy that has granted a lease in this term has ended its read lease.
  const hasEnded = (node: NodeAddress | null): boolean =>
    node === state.node ||
    state.replicas.some(
      ({ peer, intactRunId }) => peer.nodeAddress === node && intactRunId !== null,
    );
  return (
    state.assignment.role === 'master' &&
    state.inheritedReadLeases.some(({ node, until }) => at < until && !hasEnded(node))
  );
}

/** Returns the permit that the failover protocol alone would give. */
function getWritePermit(state: ShardState, at: number): Permit {
  const { role, leaseMs, sync } = state.assignment;
  if (leaseMs === null) {
    const leased = state.replicas.filter(({ leaseUntil }) => at < leaseUntil);
    return { until: Infinity, isSolo: leased.length === 0, replicas: listNodes(leased) };
  }
  const needed = state.replicas.filter(({ isNeeded }) => isNeeded);
  const isSolo = needed.length === 0;
  // A master serves once the old master's leases have expired, but not while the record says `recreated`, when a
  // restarted proxy would empty the server again. A demoted master keeps what remains of its replicas' leases.
  const mayServe =
    role === 'master'
      ? isReadyMaster(state) && at >= state.grantedUntil && sync.isRecreated !== true
      : !isSolo;
  // No server is its own replica, so this holds back the replies that a solo master would release.
  if (!mayServe)
    return { until: -Infinity, isSolo: false, replicas: isSolo ? [state.node] : listNodes(needed) };
  // This is `Infinity` for a solo master. A broker lease can stand in for the replicas, but not for the witness.
  const leaseUntil = Math.min(...needed.map((each) => each.leaseUntil));
  const witnessedUntil = state.witness?.isNeeded ? state.witness.leaseUntil : Infinity;
  return {
    until: Math.min(Math.max(leaseUntil, state.brokerLeaseUntil), witnessedUntil),
    isSolo,
    replicas: listNodes(needed),
  };
}

/**
 * Checks whether a master that has yielded should wait for its commands in flight. The time counts from the start of
 * the fault, so a switchover outlasts a stall, and a failover does not wait a second time.
 */
export function expectsReplies(state: ShardState, server: ServerHealth, at: number): boolean {
  const { deadlines } = state.assignment;
  // A busy server may still reply, until it has been silent for long enough to be failed over.
  if (server.problem === 'unresponsive') return !hasServerFailed(server, deadlines);
  const { until } = getPermit(state, at);
  // The replies of a healthy server may be waiting for replicas, whose links may be silent for `linkSilentMs`.
  return server.problem === null && until < Infinity && at < until + deadlines.linkSilentMs;
}

/** Returns the process whose receipts count for a replica, or `null` if neither a lease nor the record names one. */
export function getLeasedRunId({ assignment }: ShardState, replica: Replica): string | null {
  const { intactRunId, runId, peer } = replica;
  return intactRunId ?? runId ?? getReplicaRunId(assignment.sync, peer.nodeAddress) ?? null;
}

function listNodes(replicas: readonly Replica[]): NodeAddress[] {
  return replicas.map(({ peer }) => peer.nodeAddress);
}

/**
 * Returns the lag of a master's slowest replica, or `null` if it has none. One that is out of sync counts only if all
 * are.
 */
export function getShardLagMs({ assignment, replicas }: ShardState, at: number): number | null {
  if (assignment.role !== 'master' || replicas.length === 0) return null;
  const needed = replicas.filter(({ isNeeded }) => isNeeded);
  const counted = needed.length > 0 ? needed : replicas;
  return Math.max(...counted.map(({ backlog }) => getLagMs(backlog, at)));
}

export function getServingMode(state: ShardState, at: number): ServingMode {
  if (state.assignment.leaseMs === null) return 'unmanaged';
  if (state.assignment.role === 'replica') return 'replica';
  const { until, isSolo } = getPermit(state, at);
  if (isSolo && until === Infinity) return 'solo';
  return at < until ? 'lease' : 'waiting';
}

/** Checks whether the server is the assigned master, has been promoted, and has the right data. */
export function isReadyMaster(state: ShardState): boolean {
  const { assignment, server } = state;
  if (assignment.role !== 'master' || server === null) return false;
  return server.following === null && server.isTrusted && !isWrongRun(state);
}

/**
 * Checks whether a replica that knows this term may start to replicate the server. A master of an earlier term, or one
 * that has not taken over yet, may have less data than that replica. An unmanaged replica names no term.
 */
export function mayBeReplicated(state: ShardState, term: Epoch | null): boolean {
  const { leaseMs, sync } = state.assignment;
  return leaseMs === null || (isReadyMaster(state) && (term === null || term === sync.term));
}

/** Checks whether the server restarted after the broker chose it for promotion, so that it may lack writes. */
export function isWrongRun({ assignment, server, acceptedRunId }: ShardState): boolean {
  const { role, sync } = assignment;
  // The record says `promoting` until the new master has reported, and names the chosen process meanwhile.
  if (role !== 'master' || getSyncState(sync) !== 'promoting' || server === null) return false;
  return server.runId !== sync.masterRunId && server.runId !== acceptedRunId;
}

/**
 * Checks whether the broker knows the current process as the master, and the routing metadata reflects that. Only
 * then may it take part in a slot migration: the broker restarts a migration when the process of its destination
 * changes, which invalidates a commit for slots that the previous process took.
 */
export function isRecordedMaster(state: ShardState, routingEpoch: Epoch): boolean {
  const { leaseMs, sync } = state.assignment;
  if (leaseMs === null) return true;
  const isRecorded = state.sampledAt > -Infinity && state.server?.runId === sync.masterRunId;
  return isRecorded && routingEpoch >= sync.version;
}

/** Checks whether REPLICAOF NO ONE may be sent. */
export function mayPromote(state: ShardState): boolean {
  return state.takeover?.phase === 'done' && !isWrongRun(state);
}
