// The lagging state. A master that hears from no replica asks the broker for a lease instead of going solo, so that the
// replicas can still be promoted if the master's host was about to fail. Like Redis' `cluster-replica-validity-factor`,
// this trades a bounded loss of `async` writes for availability. The replicated modes serve only reads meanwhile.
//
// Lease     Every grant is a compare-and-swap on the shard's record, so it cannot follow a promotion. The master
//           accepts only the confirmation of its latest request, and counts from when it made that request.
// Members   Only replicas that have granted a lease in this term stay in the set. A successor therefore replicates the
//           last master that can hold a broker lease, and need not wait for that lease once this master has yielded.
// Window    The master keeps a replica only while that is at most `failover_max_loss` behind. `replicated_strict` has
//           no writes to lose or to resume, so it needs no window once the replica has those of earlier modes.
// Evidence  With `replicated`, writes wait meanwhile. So the master drops a replica whose proxy shows that it is at
//           fault, and the broker one that the coordinators do not reach either. Without such evidence, the master goes
//           solo after the failure timeout.
// Return    It gives up the lease before it proposes replicas that are not lagging, because their promotion waits only
//           for the leases that their own proxies have granted.
//
// The record is the broker's `ShardSync`, and the set is its list of replicas that may be promoted. A term lasts from
// one promotion or reset to the next. A solo master serves without any lease, and cannot be failed over safely.

import {
  getBrokerLeaseMs,
  getReplicaRunId,
  getSyncState,
  type ShardSync,
} from '@undermoon/cluster-meta';
import {
  getLeaseMs,
  type Replica,
  type ServerSample,
  type ShardAssignment,
  type ShardState,
} from './shard-state.ts';

/** Checks whether a replica that grants no lease may stay in the set, under a lease from the broker. */
export function mayLag(state: ShardState, replica: Replica, at: number): boolean {
  const { sync, durability, maxLossMs } = state.assignment;
  if (maxLossMs === 0 || (durability === 'replicated' && !mayBlockWrites(state, replica, at)))
    return false;
  // The record must come from this term, and name the current processes of both the master and the replica.
  if (sync.requestId === null || sync.masterRunId !== state.server?.runId) return false;
  const runId = getReplicaRunId(sync, replica.peer.nodeAddress);
  if (runId === null || runId !== replica.intactRunId) return false;
  // The replica has every write from before `reachedAt`. `at` is the current time, here and below.
  return hasEveryWrite(state, replica) || at < replica.backlog.reachedAt + maxLossMs;
}

/** Checks whether `replicated` writes should keep waiting for a replica, because the master may be the one at fault. */
function mayBlockWrites(
  { replicas, assignment }: ShardState,
  replica: Replica,
  at: number,
): boolean {
  const { silentMs } = assignment.deadlines;
  const since = replica.unansweredSince ?? at;
  // A replica that was dropped shortly before counts too, because a failing link loses one after the other.
  const isRecent = (each: Replica): boolean => (each.unansweredSince ?? at) > since - silentMs;
  const healthy = replicas.filter(
    (each) => !each.isUnavailable && (each.isNeeded || isRecent(each)),
  );
  // Several healthy replicas are evidence against the master, which the coordinators then fail over.
  const endsAt = healthy.length > 1 ? Infinity : since + silentMs;
  return healthy.includes(replica) && at < endsAt;
}

/**
 * Checks whether the replica has every acknowledged write, however far it falls behind from now on. The event loops
 * adopt a new durability later than this state machine, with commands in flight, so they are given one lease.
 */
function hasEveryWrite(state: ShardState, { backlog }: Replica): boolean {
  return backlog.reachedAt >= state.strictSince + getLeaseMs(state);
}

/**
 * Returns since when the durability has been `replicated_strict`, or `Infinity` if it is not, once this assignment has
 * arrived. `before` is the previous result.
 */
export function getStrictSince(
  before: number,
  { durability }: ShardAssignment,
  at: number,
): number {
  return durability === 'replicated_strict' ? Math.min(before, at) : Infinity;
}

/**
 * Checks whether the broker lease should be renewed: after a third of its duration, or a tenth with `replicated`. In
 * that mode, writes wait until a renewal finds that the coordinators do not reach the replicas either.
 */
export function isRenewalDue(state: ShardState, at: number): boolean {
  const durationMs = getBrokerLeaseMs(getLeaseMs(state));
  const intervalMs = durationMs / (state.assignment.durability === 'replicated' ? 10 : 3);
  return at >= state.brokerLeaseUntil - durationMs + intervalMs;
}

/** Returns the expiry of the master's broker lease once this record has arrived. */
export function getBrokerLeaseUntil(state: ShardState, sync: ShardSync): number {
  const { request, requestedAt, brokerLeaseUntil } = state;
  // The broker must have accepted the latest request. One without `masterRunId` comes from a master that has lost data.
  const isGranted =
    getSyncState(sync) === 'lagging' &&
    sync.requestId === request?.id &&
    request.masterRunId !== null;
  return isGranted ? requestedAt + request.brokerLeaseMs : brokerLeaseUntil;
}

/**
 * Returns for how long a predecessor of the master may hold a broker lease. A master reports only after it has waited
 * for that, unless it has lost its data. If the broker has reset the record, as it does in a forced failover and after
 * a restore, such a lease must be assumed. The predecessor in a recreated shard holds a lease from this proxy instead.
 */
export function getPredecessorLeaseMs({
  sync,
  leaseMs,
  witnessLeaseMs = 0,
}: ShardAssignment): number {
  if (sync.isRecreated) return Math.max(leaseMs ?? 0, witnessLeaseMs);
  // Either no master has ever reported, or this one has reported in this term with its data intact.
  if (!sync.isTracked || (sync.requestId !== null && sync.masterRunId !== null)) return 0;
  // An empty set means that the record was reset.
  const assumedMs = sync.inSync.length === 0 ? getBrokerLeaseMs(leaseMs ?? 0) : 0;
  return Math.max(sync.brokerLeaseMs, assumedMs);
}

/** Checks whether a replica has lost the data for which the record vouches, or is about to replace it. */
export function needsResync(
  { node, assignment }: ShardState,
  sample: Pick<ServerSample, 'runId' | 'isResyncing'>,
): boolean {
  return sample.isResyncing || sample.runId !== getReplicaRunId(assignment.sync, node);
}
