// What a master proposes as the record of its shard. Every proposal is safe that names only replicas which are in the
// record or have caught up. The rules here serve availability: they keep as many replicas promotable as possible.
//
// The record is the broker's `ShardSync`; see shard.ts for the protocol. A needed replica is lost once it has granted
// no lease for a grace period. The master then proposes a record without it, so that it can keep serving.
//
// A replica is needed if the broker may consider it in sync. A `requestId` of `null` in the record means that the
// broker has accepted no proposal since the last promotion or reset.

import {
  getBrokerLeaseMs,
  getReplicaRunId,
  getReplicaState,
  getSyncState,
  type InSyncReplica,
  type ShardSync,
  type SyncProposal,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import { isRenewalDue, mayLag } from './broker-lease.ts';
import {
  getLeaseMs,
  isReadyMaster,
  type Replica,
  type ShardState,
  type WitnessLease,
} from './shard-state.ts';

type Proposal = SyncProposal & Pick<SyncRequest, 'successor'>;

/**
 * The grace period as a fraction of the lease. With the renewal interval, it adds up to two thirds of a lease, which
 * leaves a third for the broker to drop the replica before clients have to wait.
 */
const GRACE_FRACTION = 1 / 3;
/** How long a new `async` master waits for its predecessor to follow, before it asks to serve solo. */
const ASYNC_FOLLOW_WAIT_MS = 200;

/** Returns the record that the master wants, or `null` if it has nothing to ask for. */
export function chooseProposal(state: ShardState, at: number): Proposal | null {
  const { assignment, server, takeover } = state;
  const { role, leaseMs, sync } = assignment;
  if (role !== 'master' || leaseMs === null || server === null) return null;
  // This server is about to be promoted, but another replica has more data. Ask for that one's promotion instead.
  if (takeover?.phase === 'comparing' && takeover.ahead !== null) {
    const { masterRunId, inSync, brokerLeaseMs } = sync;
    return { masterRunId, inSync, brokerLeaseMs, successor: takeover.ahead.node };
  }
  if (server.aheadReplica !== null) return proposeAheadReplica(sync, server.aheadReplica);
  // Propose nothing while the old master may hold a lease. The unchanged record makes a restarted proxy wait too.
  if (!isReadyMaster(state) || at < state.grantedUntil) return null;
  const needed = state.replicas.filter(({ isNeeded }) => isNeeded);
  const lost = needed.filter((replica) => isLost(state, replica, at));
  const kept = needed.filter((replica) => !lost.includes(replica));
  // Only a current lease shows that a replica has the writes that were acknowledged under the broker's.
  if (getSyncState(sync) === 'lagging' && kept.some((each) => at >= each.leaseUntil)) return null;
  if (lost.length > 0) return proposeWithout(state, lost, kept, at);
  // Wait until every replica to be proposed has the writes that were acknowledged without it.
  if (kept.some(({ caughtUpRunId }) => caughtUpRunId === null)) return null;
  const proposal = propose(state, kept, false);
  const { witness } = state;
  // A master without replicas may get leases from a free server, its witness. `isWitnessed` tells the broker so.
  if (witness?.isNeeded) {
    // Only a newer record releases the master from a witness that is lost, even if this one does not confirm it.
    if (state.sampledAt >= getGraceEndsAt(state, witness)) return proposal;
    return sync.isWitnessed && sync.masterRunId === server.runId
      ? null
      : { ...proposal, isWitnessed: true };
  }
  return sync.requestId !== null && isSameProposal(proposal, sync) ? null : proposal;
}

export function isSameProposal(left: Proposal, right: Proposal): boolean {
  return (
    left.masterRunId === right.masterRunId &&
    left.brokerLeaseMs === right.brokerLeaseMs &&
    left.successor === right.successor &&
    left.isWitnessed === right.isWitnessed &&
    left.inSync.length === right.inSync.length &&
    left.inSync.every(({ node, runId }) =>
      right.inSync.some((other) => other.node === node && other.runId === runId),
    )
  );
}

/**
 * Returns when a replica has been unresponsive for too long. One that is attaching or known to be slow gets a full
 * lease.
 */
export function getGraceEndsAt(
  state: ShardState,
  replica: WitnessLease & Partial<Replica>,
): number {
  const since = replica.unansweredSince ?? Infinity;
  // An attaching replica's proxy replies, but has not granted its first acceptable lease yet.
  const isPatient = replica.isAttaching || since < (replica.slowUntil ?? -Infinity);
  return since + getLeaseMs(state) * (isPatient ? 1 : GRACE_FRACTION);
}

/**
 * Returns until when a replica counts as slow, which is extended if its reply took over half of the grace period. On
 * busy hosts, replicas would otherwise be dropped and added all the time, and each of those changes adds to the load.
 */
export function getSlowUntil(state: ShardState, { call, slowUntil }: Replica, at: number): number {
  const isLate = at - call.sentAt > (getLeaseMs(state) * GRACE_FRACTION) / 2;
  return isLate ? at + state.assignment.deadlines.serverBusyMs : slowUntil;
}

/**
 * Proposes the replica as the only one to promote, because the master has restarted with less data. Returns `null` if
 * the record already names that process.
 */
function proposeAheadReplica(sync: ShardSync, ahead: InSyncReplica): Proposal | null {
  if (getReplicaRunId(sync, ahead.node) === ahead.runId) return null;
  // The master has given up its own broker lease, but has not waited for that of its predecessor.
  const isWaiting = sync.requestId === null || sync.masterRunId === null;
  return { masterRunId: null, inSync: [ahead], brokerLeaseMs: isWaiting ? sync.brokerLeaseMs : 0 };
}

/**
 * Proposes a record without the `lost` replicas. If none would be left, the master asks to keep them as lagging under a
 * broker lease, or else to serve solo. Returns `null` if it should wait.
 */
function proposeWithout(
  state: ShardState,
  lost: readonly Replica[],
  kept: readonly Replica[],
  at: number,
): Proposal | null {
  const { sync } = state.assignment;
  const members = kept.filter((each) => isRecorded(state, each) || each.caughtUpRunId !== null);
  if (members.length === 0) {
    const lagging = lost.filter((replica) => mayLag(state, replica, at));
    if (lagging.length === 0) return propose(state, [], false);
    return isRenewalDue(state, at) ? propose(state, lagging, true) : null;
  }
  // The record vouches for the data of the master's previous process only.
  const isRestarted = sync.masterRunId !== state.server?.runId;
  if (isRestarted && members.some(({ caughtUpRunId }) => caughtUpRunId === null)) return null;
  // If no other replica has replied since, the master may be the one that is cut off.
  const heardAt = Math.max(...members.map(({ leasedAt }) => leasedAt));
  const isInDoubt = (each: Replica): boolean =>
    isRecorded(state, each) && heardAt <= (each.unansweredSince ?? -Infinity);
  if (sync.requestId !== null && lost.some(isInDoubt)) return null;
  // Giving up the broker lease at once would pause the master until the broker has dropped the lost replicas.
  const isLagging =
    at < state.brokerLeaseUntil && members.every((replica) => mayLag(state, replica, at));
  return propose(state, members, isLagging);
}

/** Builds a proposal with `members` as the in-sync set. `isLagging` also requests a lease from the broker. */
function propose(state: ShardState, members: readonly Replica[], isLagging: boolean): Proposal {
  const { assignment, server } = state;
  return {
    masterRunId: server?.runId ?? null,
    inSync: members.map(({ peer: { nodeAddress: node }, caughtUpRunId }) => ({
      node,
      // A lagging replica is not confirmed again, so it keeps the process that the record names.
      runId: (isLagging ? null : caughtUpRunId) ?? getReplicaRunId(assignment.sync, node),
    })),
    brokerLeaseMs: isLagging ? getBrokerLeaseMs(getLeaseMs(state)) : 0,
  };
}

function isRecorded({ assignment }: ShardState, { peer }: Replica): boolean {
  return assignment.sync.inSync.some(({ node }) => node === peer.nodeAddress);
}

/**
 * Checks whether the replica is at fault for its missing lease. That requires a later reply from the master's own
 * Redis: if that one has died, dropping the replica would block the failover.
 */
function isLost(state: ShardState, replica: Replica, at: number): boolean {
  const isExpected = at < replica.leaseUntil || isLeaseExpected(state, replica);
  // `sampledAt` is when the master's Redis was last queried, or `-Infinity` if that failed.
  return isExpected
    ? state.sampledAt >= getGraceEndsAt(state, replica)
    : state.sampledAt > -Infinity;
}

/**
 * Checks whether a replica without a current lease is likely to grant one soon, and so deserves a grace period. That
 * holds for an in-sync replica, and after a promotion for the servers that are about to follow the new master.
 */
function isLeaseExpected(
  { assignment, takeover, sampledAt }: ShardState,
  { peer, unansweredSince }: Replica,
): boolean {
  const { sync, durability } = assignment;
  const recorded = getReplicaState(sync, peer.nodeAddress);
  // `promoting` lasts from a promotion to the new master's first report. The old master (`takeover.source`) is in the
  // set meanwhile, so `hasOthers` means that another replica is too.
  if (recorded !== 'promoting') return recorded === 'in-sync';
  const hasOthers = sync.inSync.length > 1;
  if (takeover?.source?.nodeAddress !== peer.nodeAddress) return hasOthers;
  // After a planned switchover the old master is about to follow. Its lease comes sooner than a new record would, and
  // the shard can be failed over throughout.
  const isSwitchover = takeover.phase === 'done' && takeover.outcome === 'caught-up';
  const isLate = sampledAt >= (unansweredSince ?? Infinity) + ASYNC_FOLLOW_WAIT_MS;
  return isSwitchover && (hasOthers || durability !== 'async' || !isLate);
}
