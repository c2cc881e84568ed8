// The proxy's side of the failover protocol: one state machine per local Redis server. It combines the lease between
// primary and secondary of PacificA (Lin et al., 2008) with Kafka's in-sync replica set (KIP-903, KIP-966).
//
// Serving   A master serves while it holds a lease from its replica's proxy or the broker, or while it is solo.
// Lease     It counts from when the master sent the request, but for the grantor from when it replied, so it always
//           expires at the master first. The master accepts it only while the replication lag is below one lease.
// Lagging   A master that gets no lease may ask the broker for one. See broker-lease.ts.
// Solo      Otherwise it asks the broker to mark the replica out of sync. It is solo once metadata
//           arrives with the ID of that very request, and never because of a timeout.
// In sync   The master leaves solo mode, waits for the replica to catch up, and only then asks the broker to mark it
//           in sync.
// Fencing   A promoted server grants no more leases, and serves only after the last one has expired or the old master
//           has confirmed that it stopped. It then needs a lease or solo mode, like any other master.
//
// Invariant: while the broker may consider the replica in sync or lagging, the master is not solo. Since the broker
// promotes only such a replica, the old master is then bound by a lease, and every `replicated` write is on both servers.

import {
  BROKER_LEASE_MS,
  type NodeAddress,
  type ReplPeer,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import { type Step, unreachable, type Variants } from '@undermoon/runtime';
import {
  getBrokerLeaseUntil,
  getStrictSince,
  isRenewalDue,
  mayHaveBrokerLease,
  mayLag,
} from './broker-lease.ts';
import { hasReached } from './position.ts';
import { addPosition, dropReached } from './replica-lag.ts';
import {
  getLeaseMs,
  IDLE,
  isReadyMaster,
  type LeaseGrant,
  type LeaseReply,
  NO_PROGRESS,
  type ServerSample,
  type ShardAssignment,
  type ShardState,
} from './shard-state.ts';
import {
  applyDeadline,
  applyProgress,
  applyYieldReply,
  beginTakeover,
  getDeadline,
  type YieldReply,
} from './takeover.ts';

/** Each effect must be answered by exactly one event with its ID, also if it fails or times out. */
export type ShardEffect = Variants<{
  sample: { id: number };
  lease: { id: number; peer: ReplPeer; leaseMs: number };
  yield: { id: number; source: ReplPeer };
}>;

export type ShardEvent = Variants<{
  assigned: { assignment: ShardAssignment };
  /** `null` if the server did not reply or is loading. */
  sampled: { id: number; sample: ServerSample | null };
  'lease-replied': { id: number; grant: LeaseReply };
  'yield-replied': { id: number; reply: YieldReply };
  /** The server's role, process or trust has changed, so it should be sampled now. */
  'server-changed': object;
  /** This process may serve although it restarted: its replica has no more data, or an administrator said so. */
  'run-accepted': { runId: string };
  /** Due at `getNextTickAt`. */
  tick: object;
}>;

export type ShardStep = Step<ShardState, ShardEffect>;

type CallKind = ShardEffect['kind'];
type Change = Pick<SyncRequest, 'kind' | 'masterRunId' | 'replicaRunId'>;

/** Fractions of the lease. Renewal and grace add up to one half, which leaves the other half for the broker. */
const RENEWAL_FRACTION = 0.2;
const GRACE_FRACTION = 0.3;
/** Solo mode and lagging end only well below the lag limit, so that a slow replica does not flap. */
const REJOIN_LAG_FRACTION = 0.5;
/** The grantor waits this much longer than the lease, which covers clocks that run at different rates. */
const DRIFT_FACTOR = 1.05;
/** Limits the interval between samples and renewals, so that a long lease does not delay a mark-in-sync request. */
const INTERVAL_MS_MAX = 200;
/** Intervals while clients are waiting for a takeover. The one for leases also applies just before a mark-in-sync request. */
const TAKEOVER_POLL_MS = { sample: 5, lease: 20, yield: 50 } as const;
const CALL_KINDS = ['sample', 'lease', 'yield'] as const;

/**
 * Creates the state for a server that has joined a shard. Follow it with a `tick`.
 * @param processStartedAt Start of the proxy process. Its predecessor may have granted a lease until then.
 */
export function createShard(
  identity: Pick<ShardState, 'node' | 'proxy' | 'instanceId'>,
  assignment: ShardAssignment,
  processStartedAt: number,
  at: number,
): ShardState {
  const grantedUntil = processStartedAt + (assignment.leaseMs ?? 0) * DRIFT_FACTOR;
  return {
    ...identity,
    nextId: 1,
    assignment,
    formerMaster: assignment.role === 'replica' ? assignment.peer : null,
    server: null,
    sampledAt: -Infinity,
    acceptedRunId: null,
    grantedUntil: Math.max(grantedUntil, getBrokerFence(assignment, at)),
    leaseUntil: -Infinity,
    brokerLeaseUntil: -Infinity,
    isSolo: false,
    strictSince: getStrictSince(Infinity, assignment, at),
    replica: NO_PROGRESS,
    takeover: null,
    request: null,
    requestedAt: -Infinity,
    calls: { sample: IDLE, lease: IDLE, yield: IDLE },
  };
}

/** Handles one event. Publish `getPermit` of the new state, then start the effects. */
export function stepShard(state: ShardState, event: ShardEvent, at: number): ShardStep {
  let next = applyEvent(state, event, at);
  if (mayWriteSolo(state) && !mayWriteSolo(next)) next = resetBarrier(next);
  const takeover = next.takeover && applyDeadline(next.takeover, next.grantedUntil, at);
  if (takeover !== next.takeover) next = { ...next, takeover };
  return startCalls(updateRequest(next, at), at);
}

/** Returns the time of the next `tick`, or `Infinity` if only another event can change anything. */
export function getNextTickAt(state: ShardState, at: number): number {
  const { takeover, grantedUntil, leaseUntil, brokerLeaseUntil } = state;
  let tickAt = takeover === null ? Infinity : getDeadline(takeover, grantedUntil);
  for (const kind of CALL_KINDS) tickAt = Math.min(tickAt, getDueAt(state, kind, at));
  // The permit changes at these times. The data path checks the expiry too, but on a wall clock that may be set back.
  if (state.isSolo && at < grantedUntil) tickAt = Math.min(tickAt, grantedUntil);
  if (at < leaseUntil) tickAt = Math.min(tickAt, leaseUntil);
  if (at < brokerLeaseUntil) tickAt = Math.min(tickAt, brokerLeaseUntil);
  return tickAt;
}

/**
 * Accounts for a forward jump of the clock, which is either a suspension or a correction of the wall clock. It
 * shortens the lease that this server holds, but must not shorten one that it has granted.
 */
export function applyClockJump(state: ShardState, jumpMs: number): ShardState {
  return { ...state, grantedUntil: state.grantedUntil + jumpMs };
}

/**
 * Handles UMCTL LEASE on the replica's proxy. `sample` must have been taken after the request arrived.
 * @returns The state to continue with, and the reply, or `null` if the lease is denied.
 */
export function grantLease(
  state: ShardState,
  request: { readonly master: NodeAddress; readonly leaseMs: number },
  sample: Pick<ServerSample, 'runId' | 'following' | 'isLinked' | 'position'>,
  at: number,
): { readonly state: ShardState; readonly grant: LeaseGrant } | null {
  const { role, peer } = state.assignment;
  if (role !== 'replica' || peer.nodeAddress !== request.master) return null;
  if (sample.following !== request.master || !sample.isLinked) return null;
  // After a restart, this proxy waits only for its own lease duration.
  const leaseMs = Math.min(request.leaseMs, getLeaseMs(state));
  const grantedUntil = Math.max(state.grantedUntil, at + leaseMs * DRIFT_FACTOR);
  const { runId, position } = sample;
  return { state: { ...state, grantedUntil }, grant: { leaseMs, runId, position } };
}

/** Checks whether clients are waiting for a takeover that has only just begun or is making progress. */
export function isTakingOver(state: ShardState, at: number): boolean {
  const { takeover } = state;
  if (takeover === null || state.isSolo || at < state.leaseUntil) return false;
  return takeover.phase !== 'done' || at < takeover.startedAt + 3 * getLeaseMs(state);
}

function applyEvent(state: ShardState, event: ShardEvent, at: number): ShardState {
  switch (event.kind) {
    case 'assigned': {
      const strictSince = getStrictSince(state.strictSince, event.assignment, at);
      return onAssigned({ ...state, strictSince }, event.assignment, at);
    }
    case 'sampled':
      if (event.id !== state.calls.sample.id) return state;
      return onSample(endCall(state, 'sample'), event.sample, at);
    case 'lease-replied':
      if (event.id !== state.calls.lease.id) return state;
      return onGrant(endCall(state, 'lease'), event.grant);
    case 'yield-replied': {
      if (event.id !== state.calls.yield.id || state.takeover === null) return state;
      const takeover = applyYieldReply(state.takeover, event.reply, at);
      const grantedUntil = event.reply.kind === 'yielded' ? -Infinity : state.grantedUntil;
      return { ...endCall(state, 'yield'), takeover, grantedUntil };
    }
    case 'server-changed':
      return { ...state, sampledAt: -Infinity, calls: { ...state.calls, sample: IDLE } };
    case 'run-accepted':
      return { ...state, acceptedRunId: event.runId };
    case 'tick':
      return state;
    default:
      return unreachable(event);
  }
}

/** Returns the time by which the old master's broker lease has expired, for a server that becomes a master now. */
function getBrokerFence({ role, sync }: ShardAssignment, at: number): number {
  const isFenced = role === 'master' && mayHaveBrokerLease(sync);
  return isFenced ? at + BROKER_LEASE_MS * DRIFT_FACTOR : -Infinity;
}

function onAssigned(state: ShardState, assignment: ShardAssignment, at: number): ShardState {
  const { role, peer, sync } = assignment;
  const before = state.assignment;
  const formerMaster = role === 'replica' ? peer : state.formerMaster;
  // Pushes can be skipped, so a master may see its promotion reversed without having seen the demotion. It may have
  // yielded in between, which voids its lease.
  const isPromotedAgain =
    role === 'master' && sync.state === 'promoting' && sync.version !== before.sync.version;
  if (role !== before.role || isPromotedAgain) {
    return {
      ...state,
      assignment,
      formerMaster,
      server: null,
      sampledAt: -Infinity,
      acceptedRunId: null,
      grantedUntil: Math.max(state.grantedUntil, getBrokerFence(assignment, at)),
      // A demoted master may deliver the replies that are in flight, since its successor waits for the lease.
      leaseUntil: role === 'replica' ? state.leaseUntil : -Infinity,
      brokerLeaseUntil: -Infinity,
      isSolo: false,
      replica: NO_PROGRESS,
      takeover: null,
      calls: { sample: IDLE, lease: IDLE, yield: IDLE },
    };
  }
  const { request } = state;
  const isConfirmed = request?.kind === 'mark-out-of-sync' && request.id === sync.requestId;
  const isSolo = (state.isSolo || isConfirmed) && sync.state === 'out-of-sync';
  const isReported = sync.state !== 'promoting' && isReadyMaster(state);
  const takeover = isReported ? null : state.takeover;
  const brokerLeaseUntil = getBrokerLeaseUntil(state, sync);
  const next = { ...state, assignment, formerMaster, isSolo, brokerLeaseUntil, takeover };
  if (isSamePeer(peer, before.peer)) return next;
  // The old lease stays valid. A new replica starts out of sync, and marking it in sync requires a lease from its own proxy.
  return { ...next, replica: NO_PROGRESS, calls: { ...state.calls, lease: IDLE } };
}

function onSample(state: ShardState, sample: ServerSample | null, at: number): ShardState {
  if (sample === null) return { ...state, sampledAt: -Infinity };
  const sampledAt = state.calls.sample.sentAt;
  const isSameRun = sample.runId === state.server?.runId;
  const next = { ...state, server: sample, sampledAt };
  if (sample.following !== null) {
    const running = state.server?.following === null ? null : state.takeover;
    const takeover = running ?? beginTakeover(findSource(state, sample), at);
    return { ...next, takeover: applyProgress(takeover, sample, at), replica: NO_PROGRESS };
  }
  // A replica that restarts comes up as a master, so there is nothing left to catch up with.
  const takeover = state.takeover?.phase === 'done' ? state.takeover : null;
  if (!isReadyMaster(next)) {
    const calls = { ...state.calls, lease: IDLE };
    const leases = { leaseUntil: -Infinity, brokerLeaseUntil: -Infinity };
    return { ...next, ...leases, takeover, calls, replica: NO_PROGRESS };
  }
  const replica = isSameRun ? state.replica : NO_PROGRESS;
  const { position } = sample;
  const barrier = replica.barrier?.history === position.history ? replica.barrier : position;
  const backlog = addPosition(replica.backlog, position, sampledAt);
  return { ...next, takeover, replica: { ...replica, backlog, barrier } };
}

function onGrant(state: ShardState, grant: LeaseReply): ShardState {
  if (grant === 'resync') return { ...state, replica: { ...state.replica, intactRunId: null } };
  if (grant === null || grant.position.history !== state.server?.position.history) return state;
  const { sentAt } = state.calls.lease;
  const { runId, barrier, unansweredSince } = state.replica;
  const backlog = dropReached(state.replica.backlog, grant.position);
  const progress = { ...state.replica, backlog, intactRunId: grant.runId };
  const isRejoining = state.isSolo || sentAt < state.brokerLeaseUntil;
  const maxLagMs = getLeaseMs(state) * (isRejoining ? REJOIN_LAG_FRACTION : 1);
  if (sentAt - backlog.reachedAt > maxLagMs) {
    // If the replica has reached every sample, it is the master's own Redis that is late.
    const since = backlog.pending.length === 0 ? null : unansweredSince;
    return { ...state, replica: { ...progress, unansweredSince: since } };
  }
  const caughtUpRunId =
    barrier !== null && hasReached(grant.position, barrier) ? grant.runId : null;
  const replica = { ...progress, runId: grant.runId, caughtUpRunId, unansweredSince: null };
  const next = { ...state, leaseUntil: sentAt + grant.leaseMs, isSolo: false, replica };
  return grant.runId === runId ? next : resetBarrier(next);
}

function mayWriteSolo({ isSolo, assignment }: ShardState): boolean {
  return isSolo || assignment.leaseMs === null;
}

/** Makes the replica catch up again. A sample that is in flight may predate writes that it lacks, so it is dropped. */
function resetBarrier(state: ShardState): ShardState {
  const replica = { ...state.replica, barrier: null, caughtUpRunId: null };
  return { ...state, replica, calls: { ...state.calls, sample: IDLE } };
}

/** Keeps the current request while it is still the right one, so that its confirmation can be recognized. */
function updateRequest(state: ShardState, at: number): ShardState {
  const { request, assignment, nextId } = state;
  const change = chooseChange(state, at);
  if (change === null) return request === null ? state : { ...state, request: null };
  const { version } = assignment.sync;
  const isSame =
    request?.version === version &&
    request.kind === change.kind &&
    request.masterRunId === change.masterRunId &&
    request.replicaRunId === change.replicaRunId;
  if (isSame) return state;
  const shard = { proxy: state.proxy, master: state.node, replica: assignment.peer.nodeAddress };
  return {
    ...state,
    nextId: nextId + 1,
    isSolo: state.isSolo && change.kind === 'mark-out-of-sync',
    brokerLeaseUntil: change.kind === 'mark-in-sync' ? -Infinity : state.brokerLeaseUntil,
    request: { id: `${state.instanceId}-${nextId}`, ...change, ...shard, version },
    requestedAt: at,
  };
}

function chooseChange(state: ShardState, at: number): Change | null {
  const { assignment, server } = state;
  const { role, leaseMs, sync } = assignment;
  if (role !== 'master' || leaseMs === null || server === null) return null;
  if (server.aheadReplicaRunId !== null) {
    // This master restarted with less data, so its replica has everything that is left.
    if (sync.replicaRunId === server.aheadReplicaRunId) return null;
    return { kind: 'mark-in-sync', masterRunId: null, replicaRunId: server.aheadReplicaRunId };
  }
  if (!isReadyMaster(state)) return null;
  // The record must stay as it is until the wait is over, so that a restarted proxy would wait again.
  if (at < state.grantedUntil && mayHaveBrokerLease(sync)) return null;
  const markOutOfSync = {
    kind: 'mark-out-of-sync',
    masterRunId: server.runId,
    replicaRunId: null,
  } as const;
  // A solo master that has restarted keeps serving, but the broker must learn its new run ID.
  if (state.isSolo) return sync.masterRunId === server.runId ? null : markOutOfSync;
  if (hasLostReplica(state, at)) {
    if (!mayLag(state, at)) return markOutOfSync;
    const { masterRunId, replicaRunId } = sync;
    return isRenewalDue(state, at) ? { kind: 'lease', masterRunId, replicaRunId } : null;
  }
  // Only a current lease from the replica shows that it has the writes that were acknowledged under the broker's.
  if (sync.state === 'lagging' && at >= state.leaseUntil) return null;
  const { caughtUpRunId } = state.replica;
  const isRecorded =
    sync.state === 'in-sync' &&
    sync.masterRunId === server.runId &&
    sync.replicaRunId === caughtUpRunId;
  if (caughtUpRunId === null || isRecorded) return null;
  return { kind: 'mark-in-sync', masterRunId: server.runId, replicaRunId: caughtUpRunId };
}

/**
 * Checks whether the replica is at fault for the missing lease. That requires a later reply from the master's own
 * Redis: if that one has died, a mark-out-of-sync request would block the failover.
 */
function hasLostReplica(state: ShardState, at: number): boolean {
  const { assignment, takeover, sampledAt } = state;
  const { unansweredSince } = state.replica;
  // After a planned switchover the old master is about to follow, which avoids acknowledging writes on one server.
  const isSwitchover = takeover?.phase === 'done' && takeover.outcome === 'caught-up';
  const expectsLease =
    state.leaseUntil > at ||
    assignment.sync.state === 'in-sync' ||
    (isSwitchover && assignment.durability !== 'async');
  if (!expectsLease) return sampledAt > -Infinity;
  return (
    unansweredSince !== null && sampledAt >= unansweredSince + getLeaseMs(state) * GRACE_FRACTION
  );
}

/** Returns the time at which a call is due, or `Infinity` if it is in flight or not needed. */
function getDueAt(state: ShardState, kind: CallKind, at: number): number {
  const { assignment, takeover, calls, replica } = state;
  const { id, sentAt } = calls[kind];
  if (id !== null || assignment.role !== 'master') return Infinity;
  const isFencing = takeover !== null && takeover.phase !== 'done';
  if (kind === 'yield') {
    return isFencing && takeover.source !== null ? sentAt + TAKEOVER_POLL_MS.yield : Infinity;
  }
  const needsReplica = assignment.leaseMs !== null || assignment.durability !== 'async';
  if (kind === 'lease' && !(needsReplica && isReadyMaster(state))) return Infinity;
  if (isTakingOver(state, at) && (isFencing || needsReplica))
    return sentAt + TAKEOVER_POLL_MS[kind];
  if (!needsReplica && sentAt > -Infinity) return Infinity;
  const leaseMs = getLeaseMs(state);
  const isRejoining =
    at < state.leaseUntil && replica.runId !== null && replica.caughtUpRunId === null;
  if (kind === 'lease' && isRejoining) return sentAt + TAKEOVER_POLL_MS.lease;
  const dueAt = sentAt + Math.min(leaseMs * RENEWAL_FRACTION, INTERVAL_MS_MAX);
  // Sample as soon as the grace period ends, because the mark-out-of-sync request waits for that.
  const graceEndsAt = (replica.unansweredSince ?? Infinity) + leaseMs * GRACE_FRACTION;
  return kind === 'sample' && sentAt < graceEndsAt ? Math.min(dueAt, graceEndsAt) : dueAt;
}

function startCalls(before: ShardState, at: number): ShardStep {
  let state = before;
  const effects: ShardEffect[] = [];
  for (const kind of CALL_KINDS) {
    if (getDueAt(state, kind, at) > at) continue;
    const { nextId: id, assignment, takeover, replica } = state;
    state = { ...state, nextId: id + 1, calls: { ...state.calls, [kind]: { id, sentAt: at } } };
    if (kind === 'sample') effects.push({ kind, id });
    if (kind === 'yield' && takeover?.source) effects.push({ kind, id, source: takeover.source });
    if (kind === 'lease') {
      effects.push({ kind, id, peer: assignment.peer, leaseMs: getLeaseMs(state) });
      state = { ...state, replica: { ...replica, unansweredSince: replica.unansweredSince ?? at } };
    }
  }
  return { state, effects };
}

function endCall(state: ShardState, kind: CallKind): ShardState {
  const call = { id: null, sentAt: state.calls[kind].sentAt };
  return { ...state, calls: { ...state.calls, [kind]: call } };
}

/** Finds the proxy of the master that the server replicates. */
function findSource(state: ShardState, { following }: ServerSample): ReplPeer | null {
  const candidates = [state.formerMaster, state.assignment.peer];
  return candidates.find((peer) => peer?.nodeAddress === following) ?? null;
}

function isSamePeer(left: ReplPeer, right: ReplPeer): boolean {
  return left.nodeAddress === right.nodeAddress && left.proxyAddress === right.proxyAddress;
}
