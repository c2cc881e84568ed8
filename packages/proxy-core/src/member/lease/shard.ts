// The proxy's side of the failover protocol: one state machine per local Redis server. It combines the leases between
// primary and secondaries of PacificA (Lin et al., 2008) with Kafka's in-sync replica set (KIP-497, KIP-903, KIP-966).
//
// Needed    A master needs the replicas in its latest record and those that it may have proposed since, which is
//           Kafka's maximal ISR. Only a newer record shrinks that set, never a timeout. A restarted proxy needs all.
// Serving   It serves while it holds a lease from every needed replica, or from the broker. It is solo if it needs
//           none.
// Lease     It names the term. It counts from when the master sent the request, but for the grantor from when it
//           replied, so it always expires at the master first. The master accepts it only while the lag is below one
//           lease.
// Dropping  The master proposes a record without the replicas that grant no lease. See proposal.ts.
// Lagging   If none does, it may ask the broker for a lease instead. See broker-lease.ts.
// Adding    It first needs the replica, then waits for it to catch up, and only then proposes it.
// Fencing   A promoted server grants no more leases. It serves and proposes only after the last one has expired or the
//           old master has confirmed that it stopped. See takeover.ts. It then needs leases like any other master.
// Demotion  A demoted master sends no more commands without a lease, but delivers the replies to those in flight once
//           all replicas that it needed have their effects. See `ServerGate`.
// Witness   A master without replicas may need a lease from a free server instead. See witness.ts.
//
// Invariant: the master needs every replica that the broker may consider in sync. Since the broker promotes only such a
// replica, its proxy can fence the old master alone, and it has every `replicated` write.
//
// The record is the broker's `ShardSync`, which names the in-sync replicas. A term lasts from one promotion or reset to
// the next. The permit tells the data path until when it may use the server. To yield is to stop serving at the
// successor's request. Roles without a lease duration (`leaseMs` is `null`) are unmanaged.
// `at` is the current time, on the clock of elapsed-time.ts. A sample is a reading of the local server's INFO.

import { getReplicaRunId, getSyncState, hasReached, type ReplPeer } from '@undermoon/cluster-meta';
import { type Step, unreachable, type Variants } from '@undermoon/runtime';
import { getBrokerLeaseUntil, getPredecessorLeaseMs, getStrictSince } from './broker-lease.ts';
import type { Position } from './position.ts';
import { chooseProposal, getGraceEndsAt, getSlowUntil, isSameProposal } from './proposal.ts';
import { assumeReadLeases, DRIFT_FACTOR } from './read-lease.ts';
import { addPosition, dropReached } from './replica-lag.ts';
import {
  getLeasedRunId,
  getLeaseMs,
  getPermit,
  IDLE,
  isReadyMaster,
  type LeaseGrant,
  type LeaseReply,
  type LeaseRequest,
  NO_PROGRESS,
  type ReadLease,
  type Replica,
  type ServerSample,
  type ShardAssignment,
  type ShardState,
  type WitnessLease,
} from './shard-state.ts';
import {
  applyDeadline,
  applyProgress,
  applyRival,
  applyYieldReply,
  beginTakeover,
  getDeadline,
  getTakeoverLimits,
  hasFailedOver,
  type Takeover,
  type YieldReply,
} from './takeover.ts';
import { applyWitnessReply, assignWitness, createWitness } from './witness.ts';

/** Each effect must be answered by exactly one event with its ID, also if it fails or times out. */
export type ShardEffect = Variants<{
  sample: { id: number };
  lease: { id: number; peer: ReplPeer; request: LeaseRequest };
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
  /** This process may serve although it restarted: no replica has more data, or an administrator said so. */
  'run-accepted': { runId: string };
  /** Clients have stopped or resumed using the server. Leases are renewed less often while it is idle. */
  'idleness-changed': { isIdle: boolean };
  /** Due at `getNextTickAt`. */
  tick: object;
}>;

export type ShardStep = Step<ShardState, ShardEffect>;

/** Renewals per lease. A shard is unsteady unless all of them succeed. */
const ROUNDS_PER_LEASE = { idle: 2, steady: 3, unsteady: 6 } as const;
/** A replica rejoins only well below the lag limit, so that a slow one does not flap. */
const REJOIN_LAG_FRACTION = 0.5;
/** A longer lease is renewed as often as this one, so that it does not delay adding a replica. */
const PACED_LEASE_MS_MAX = 1000;
/** The interval of samples and renewals while writes wait for them. */
const HURRIED_ROUND_MS = 10;
/** The longest intervals during a takeover. The one for leases also applies while a replica joins. */
const TAKEOVER_POLL_MS = { position: 5, sample: 50, lease: 20, yield: 50 } as const;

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
  const { role, peers, leaseMs } = assignment;
  const grantedUntil = processStartedAt + (leaseMs ?? 0) * DRIFT_FACTOR;
  return {
    ...identity,
    nextId: 1,
    assignment,
    formerMaster: role === 'replica' ? (peers[0] ?? null) : null,
    masterHeardAt: -Infinity,
    server: null,
    sampledAt: -Infinity,
    acceptedRunId: null,
    grantedUntil: Math.max(grantedUntil, getBrokerFence(assignment, at)),
    brokerLeaseUntil: -Infinity,
    strictSince: getStrictSince(Infinity, assignment, at),
    // All replicas start as needed, because a proposal of the previous proxy process may still be in flight.
    replicas: role === 'master' ? peers.map((peer) => createReplica(peer, leaseMs !== null)) : [],
    witness: createWitness(assignment, true),
    readLeases: [],
    inheritedReadLeases: assumeReadLeases(assignment, processStartedAt),
    takeover: null,
    request: null,
    requestedAt: -Infinity,
    isIdle: false,
    isHurried: false,
    calls: { sample: IDLE, yield: IDLE },
  };
}

/** Handles one event. Publish `getPermit` of the new state, then start the effects. */
export function stepShard(state: ShardState, event: ShardEvent, at: number): ShardStep {
  let next = applyEvent(state, event, at);
  // `grantedUntil` is when the last lease that an old master may hold expires. A new master normally waits for that.
  if (at < next.grantedUntil && isUnopposed(next)) next = { ...next, grantedUntil: -Infinity };
  const takeover = next.takeover && applyDeadline(next.takeover, next.grantedUntil, at);
  if (takeover !== next.takeover) next = { ...next, takeover };
  return startCalls(updateRequest(next, at), at);
}

/** Returns the time of the next `tick`, or `Infinity` if only another event can change anything. */
export function getNextTickAt(state: ShardState, at: number): number {
  const { takeover, grantedUntil, brokerLeaseUntil, replicas, witness } = state;
  // The permit changes at these times. The data path checks the expiry too, but on a wall clock that may be set back.
  const expiries = [
    brokerLeaseUntil,
    witness?.leaseUntil ?? -Infinity,
    ...replicas.map(({ leaseUntil }) => leaseUntil),
    ...[...state.readLeases, ...state.inheritedReadLeases].map(({ until }) => until),
  ];
  if (state.assignment.role === 'master') expiries.push(grantedUntil);
  return Math.min(
    takeover === null ? Infinity : getDeadline(takeover, grantedUntil),
    getSampleDueAt(state, at),
    getYieldDueAt(state),
    getWitnessDueAt(state),
    ...replicas.map((replica) => getLeaseDueAt(state, replica, at)),
    ...expiries.filter((expiry) => at < expiry),
  );
}

/**
 * Accounts for a forward jump of the clock, which is either a suspension or a correction of the wall clock. It
 * shortens the leases that this server holds, but must not shorten one that it has granted.
 */
export function applyClockJump(state: ShardState, jumpMs: number): ShardState {
  const extend = (leases: readonly ReadLease[]): ReadLease[] =>
    leases.map(({ node, until }) => ({ node, until: until + jumpMs }));
  return {
    ...state,
    grantedUntil: state.grantedUntil + jumpMs,
    readLeases: extend(state.readLeases),
    inheritedReadLeases: extend(state.inheritedReadLeases),
  };
}

/**
 * Handles UMCTL LEASE on a replica's proxy. `sample` must have been taken after the request arrived.
 * @returns The state to continue with, and the reply, whose duration is 0 if the lease is denied.
 */
export function grantLease(
  before: ShardState,
  { master, leaseMs: requestedMs, term }: LeaseRequest,
  sample: Pick<ServerSample, 'runId' | 'following' | 'isLinked' | 'position'>,
  at: number,
): { readonly state: ShardState; readonly grant: LeaseGrant } {
  const state = sample.following === master ? { ...before, masterHeardAt: at } : before;
  const { assignment } = state;
  const { runId, position } = sample;
  // In an earlier term, this server could still be told to follow a master that came in between.
  const isSameTerm = term === assignment.sync.term || term === null || assignment.leaseMs === null;
  const isAssigned = assignment.role === 'replica' && assignment.peers[0]?.nodeAddress === master;
  if (!isSameTerm || !isAssigned || sample.following !== master || !sample.isLinked)
    return { state, grant: { leaseMs: 0, runId, position } };
  // After a restart, this proxy waits only for its own lease duration.
  const leaseMs = Math.min(requestedMs, getLeaseMs(state));
  const grantedUntil = Math.max(state.grantedUntil, at + leaseMs * DRIFT_FACTOR);
  return { state: { ...state, grantedUntil }, grant: { leaseMs, runId, position } };
}

/** Checks whether clients are waiting for a takeover that has only just begun or is making progress. */
export function isTakingOver(state: ShardState, at: number): boolean {
  const { takeover, assignment } = state;
  if (takeover === null) return false;
  const { until, isSolo } = getPermit(state, at);
  // The takeover is over once the master may serve or, with unmanaged roles, once a replica follows it.
  if (assignment.leaseMs === null ? !isSolo : at < until) return false;
  // After the promotion, the master still needs its first leases. That wait counts only for a limited time.
  return takeover.phase !== 'done' || at < takeover.startedAt + 3 * getLeaseMs(state);
}

/** Records an event in the state. A reply whose ID matches no call in flight is outdated, and is ignored. */
function applyEvent(state: ShardState, event: ShardEvent, at: number): ShardState {
  switch (event.kind) {
    case 'assigned': {
      const strictSince = getStrictSince(state.strictSince, event.assignment, at);
      const witness = assignWitness(state, event.assignment);
      return onAssigned({ ...state, strictSince, witness }, event.assignment, at);
    }
    case 'sampled':
      if (event.id !== state.calls.sample.id) return state;
      return onSample(endCall(state, 'sample'), event.sample, at);
    case 'lease-replied': {
      if (state.witness?.call.id === event.id)
        return { ...state, witness: applyWitnessReply(state.witness, event.grant) };
      const replica = state.replicas.find(({ call }) => call.id === event.id);
      if (replica === undefined) return state;
      const isUnavailable = event.grant === 'unavailable';
      const isAnswered = event.grant !== null && !isUnavailable;
      const slowUntil = isAnswered ? getSlowUntil(state, replica, at) : replica.slowUntil;
      const call = { ...replica.call, id: null };
      return onLeaseReply(state, { ...replica, isUnavailable, slowUntil, call }, event.grant);
    }
    case 'yield-replied': {
      if (event.id !== state.calls.yield.id || state.takeover === null) return state;
      const takeover = applyYieldReply(state.takeover, event.reply, at);
      // An old master that has yielded no longer uses its lease, so there is no need to wait for the expiry.
      const grantedUntil = event.reply.kind === 'yielded' ? -Infinity : state.grantedUntil;
      const { calls } = endCall(state, 'yield');
      // The replica has usually caught up already, which only a new sample can show.
      const sample = takeover.phase === state.takeover.phase ? calls.sample : IDLE;
      const inherited = event.reply.kind === 'yielded' ? (event.reply.readLeases ?? []) : [];
      const inheritedReadLeases = [
        ...state.inheritedReadLeases.filter(({ until }) => at < until),
        ...inherited.map(({ node, leftMs }) => ({ node, until: at + leftMs * DRIFT_FACTOR })),
      ];
      return { ...state, calls: { ...calls, sample }, takeover, grantedUntil, inheritedReadLeases };
    }
    case 'server-changed':
      // `IDLE` drops the call in flight and makes the next one due at once.
      return { ...state, sampledAt: -Infinity, calls: { ...state.calls, sample: IDLE } };
    case 'run-accepted':
      return { ...state, acceptedRunId: event.runId };
    case 'idleness-changed':
      return { ...state, isIdle: event.isIdle };
    case 'tick':
      return state;
    default:
      return unreachable(event);
  }
}

function createReplica(peer: ReplPeer, isNeeded: boolean): Replica {
  return { peer, isNeeded, call: IDLE, ...NO_PROGRESS };
}

/** Returns the time by which the old master's broker lease has expired, for a server that becomes a master now. */
function getBrokerFence(assignment: ShardAssignment, at: number): number {
  const leaseMs = assignment.role === 'master' ? getPredecessorLeaseMs(assignment) : 0;
  return leaseMs > 0 ? at + leaseMs * DRIFT_FACTOR : -Infinity;
}

/** Checks whether all other servers of the shard replicate this one in this term, so that none is left to wait for. */
function isUnopposed(state: ShardState): boolean {
  const { replicas, assignment } = state;
  // The old master of a recreated shard is not among the replicas, so they prove nothing about it.
  if (!isReadyMaster(state) || assignment.sync.isRecreated) return false;
  if (replicas.length === 0) return getPredecessorLeaseMs(assignment) === 0;
  // `intactRunId` is set once a replica has granted this master a lease.
  return replicas.every(({ intactRunId }) => intactRunId !== null);
}

/**
 * Applies new metadata. In the same role, the server keeps its leases and what it knows about its replicas. A promotion
 * or demotion discards its samples, its calls in flight and its broker lease.
 */
function onAssigned(state: ShardState, assignment: ShardAssignment, at: number): ShardState {
  const { role, peers, sync } = assignment;
  const before = state.assignment;
  const formerMaster = role === 'replica' ? (peers[0] ?? null) : state.formerMaster;
  // Pushes can be skipped, so a master may see its promotion reversed without having seen the demotion. It may have
  // yielded in between, which voids its leases.
  const isPromotedAgain =
    role === 'master' &&
    sync.term !== before.sync.term &&
    (sync.inSync.length > 0 || sync.isRecreated === true);
  if (role === before.role && !isPromotedAgain) {
    // The record says `promoting` until the broker has heard from the new master.
    const isReported = getSyncState(sync) !== 'promoting' && isReadyMaster(state);
    const takeover = isReported ? null : state.takeover;
    const brokerLeaseUntil = getBrokerLeaseUntil(state, sync);
    const next = { ...state, assignment, formerMaster, brokerLeaseUntil, takeover };
    if (role === 'replica') return { ...next, replicas: keepForGrace(state, assignment, at) };
    const replicas = peers.map(
      (peer) =>
        state.replicas.find((each) => isSamePeer(each.peer, peer)) ?? createReplica(peer, false),
    );
    return updateNeeded({ ...next, replicas }, before);
  }
  const next = {
    ...state,
    assignment,
    formerMaster,
    server: null,
    sampledAt: -Infinity,
    acceptedRunId: null,
    grantedUntil: Math.max(state.grantedUntil, getBrokerFence(assignment, at)),
    brokerLeaseUntil: -Infinity,
    takeover: null,
    calls: { sample: IDLE, yield: IDLE },
  };
  if (role === 'master')
    return updateNeeded(
      { ...next, replicas: peers.map((peer) => createReplica(peer, true)) },
      before,
    );
  return { ...next, replicas: keepForGrace(state, assignment, at) };
}

/**
 * Returns the replicas of a demoted master. When their leases expire, a grace period starts in which it may still
 * deliver the replies that they confirm. If the leases have already expired, it gets one only while an in-sync
 * successor is taking over. Otherwise nothing would confirm its replies, and clients would wait in vain.
 */
function keepForGrace(state: ShardState, { sync }: ShardAssignment, at: number): Replica[] {
  const { until } = getPermit(state, at);
  const hasGrace = at < until || (getSyncState(sync) === 'promoting' && sync.brokerLeaseMs === 0);
  return state.replicas.map((replica) => ({
    ...createReplica(replica.peer, replica.isNeeded),
    leaseUntil: hasGrace ? Math.min(replica.leaseUntil, until) : -Infinity,
    // Its receipts count only with this, and the new record no longer lists the successor as a replica.
    runId: getLeasedRunId(state, replica),
  }));
}

/** Applies a record to the set of needed replicas. */
function updateNeeded(state: ShardState, before: ShardAssignment): ShardState {
  const { leaseMs, sync } = state.assignment;
  // A newer record invalidates all requests so far, so replicas that were only proposed are no longer needed.
  const isNewer = sync.version > before.sync.version || sync.requestId === state.request?.id;
  // The broker promotes any replica of an untracked shard, and the record is unknown to an unmanaged master.
  const needsAll = !sync.isTracked || before.leaseMs === null;
  return state.replicas.reduce((next, replica) => {
    const isRecorded = sync.inSync.some(({ node }) => node === replica.peer.nodeAddress);
    const isNeeded = leaseMs !== null && (needsAll || isRecorded || (replica.isNeeded && !isNewer));
    const changed = { ...replica, isNeeded };
    return isNeeded && !replica.isNeeded ? resetBarrier(next, changed) : withReplica(next, changed);
  }, state);
}

/**
 * Applies a sample of a server that is assigned as the master. If Redis still runs as a replica, this starts or
 * advances the takeover. Otherwise the sampled position becomes a target by which the replicas' lag is measured.
 */
function onSample(state: ShardState, sample: ServerSample | null, at: number): ShardState {
  if (sample === null) return { ...state, sampledAt: -Infinity };
  const sampledAt = state.calls.sample.sentAt;
  const next = { ...state, server: sample, sampledAt };
  if (sample.following !== null) {
    // If the previous sample showed a master, the server has become a replica again and needs a new takeover.
    const running = state.server?.following === null ? null : state.takeover;
    if (running !== null) return { ...next, takeover: applyProgress(running, sample, at) };
    return { ...forgetReplicas(next), takeover: createTakeover(state, sample, at) };
  }
  // A replica that restarts comes up as a master, so there is nothing left to catch up with.
  const takeover = state.takeover?.phase === 'done' ? state.takeover : null;
  if (!isReadyMaster(next)) return { ...forgetReplicas(next), takeover };
  const isSame = sample.runId === state.server?.runId && state.server.following === null;
  const { replicas } = isSame ? next : forgetReplicas(next);
  const { position } = sample;
  return {
    ...next,
    takeover,
    replicas: replicas.map((each) => addSample(each, position, sampledAt)),
  };
}

/**
 * Adds a position of the master to a replica's backlog. If there is no valid barrier, it also becomes that: the
 * position that the replica must reach before it may be proposed as in sync.
 */
function addSample(replica: Replica, position: Position, at: number): Replica {
  const barrier = replica.barrier?.history === position.history ? replica.barrier : position;
  return { ...replica, barrier, backlog: addPosition(replica.backlog, position, at) };
}

/** Drops all leases and progress, which hold for only one master process. Needed replicas stay needed. */
function forgetReplicas(state: ShardState): ShardState {
  const replicas = state.replicas.map(({ peer, isNeeded }) => createReplica(peer, isNeeded));
  return { ...state, replicas, brokerLeaseUntil: -Infinity };
}

/** Begins to take over from the master that the server follows. The other in-sync replicas are its rivals. */
function createTakeover(state: ShardState, { following }: ServerSample, at: number): Takeover {
  const { peers, sync } = state.assignment;
  const source = [state.formerMaster, ...peers].find((peer) => peer?.nodeAddress === following);
  const rivals = sync.inSync.map(({ node }) => node).filter((node) => node !== following);
  const limits = getTakeoverLimits(state.assignment);
  return beginTakeover(
    { source: source ?? null, rivals, limits, startedAt: at },
    state.masterHeardAt,
  );
}

/**
 * Applies the reply to a lease request. Before the promotion, it only reveals the position of a rival (see
 * takeover.ts). Afterwards, a grant counts if the replica has the master's replication ID.
 */
function onLeaseReply(state: ShardState, replica: Replica, grant: LeaseReply): ShardState {
  const { server, takeover, assignment } = state;
  const reply = typeof grant === 'string' ? null : grant;
  if (server === null || !isReadyMaster(state)) {
    const node = replica.peer.nodeAddress;
    // A rival counts only if it is still the process that the record names.
    const position =
      reply?.runId === getReplicaRunId(assignment.sync, node) ? reply.position : null;
    const compared = takeover && server && applyRival(takeover, node, position, server.position);
    return { ...withReplica(state, replica), takeover: compared };
  }
  // The replica's proxy replies, but none of its leases has been accepted yet.
  const isAttaching = reply !== null && replica.leasedAt === -Infinity;
  if (reply !== null && reply.leaseMs > 0 && reply.position.history === server.position.history)
    return onGrant(state, { ...replica, isAttaching }, reply);
  const intactRunId = grant === 'resync' ? null : replica.intactRunId;
  return withReplica(state, { ...replica, isAttaching, intactRunId });
}

/**
 * Accepts a granted lease unless the replica lags too far behind. The replica is then needed, and may be proposed as in
 * sync once it has reached its barrier. See `ReplicaProgress`.
 */
function onGrant(state: ShardState, replica: Replica, grant: LeaseGrant): ShardState {
  const { sentAt } = replica.call;
  const { runId, barrier, isNeeded } = replica;
  const backlog = dropReached(replica.backlog, grant.position);
  const progress = { ...replica, backlog, intactRunId: grant.runId };
  const isManaged = state.assignment.leaseMs !== null;
  // The replica is out of sync, or lagging while the master serves under a lease from the broker.
  const isRejoining = (isManaged && !isNeeded) || sentAt < state.brokerLeaseUntil;
  const maxLagMs = getLeaseMs(state) * (isRejoining ? REJOIN_LAG_FRACTION : 1);
  if (sentAt - backlog.reachedAt > maxLagMs) {
    // If the replica has reached every sample, it is the master's own Redis that is late.
    const unansweredSince = backlog.pending.length === 0 ? null : replica.unansweredSince;
    return withReplica(state, { ...progress, unansweredSince });
  }
  const hasCaughtUp = barrier !== null && hasReached(grant.position, barrier);
  const leased = {
    ...progress,
    isNeeded: isManaged,
    isAttaching: false,
    leaseUntil: sentAt + grant.leaseMs,
    leasedAt: sentAt,
    runId: grant.runId,
    caughtUpRunId: hasCaughtUp ? grant.runId : null,
    unansweredSince: null,
  };
  // A replica that has restarted or has just become needed may lack acknowledged writes.
  const isSame = grant.runId === runId && isNeeded === leased.isNeeded;
  return isSame ? withReplica(state, leased) : resetBarrier(state, leased);
}

/** Makes a replica catch up again. A sample that is in flight may predate writes that it lacks, so it is dropped. */
function resetBarrier(state: ShardState, replica: Replica): ShardState {
  const next = withReplica(state, { ...replica, barrier: null, caughtUpRunId: null });
  return { ...next, calls: { ...state.calls, sample: IDLE } };
}

function withReplica(state: ShardState, replica: Replica): ShardState {
  const replicas = state.replicas.map((each) => (each.peer === replica.peer ? replica : each));
  return { ...state, replicas };
}

/** Keeps the current request while it is still the right one, so that its confirmation can be recognized. */
function updateRequest(state: ShardState, at: number): ShardState {
  const { request, assignment, nextId, proxy, node: master } = state;
  const proposal = chooseProposal(state, at);
  if (proposal === null) return request === null ? state : { ...state, request: null };
  const { version } = assignment.sync;
  if (request?.version === version && isSameProposal(request, proposal)) return state;
  // Once the broker accepts such a proposal, a promotion no longer waits for the broker lease. So give that up first.
  const endsLagging = proposal.brokerLeaseMs === 0 && proposal.inSync.length > 0;
  return {
    ...state,
    nextId: nextId + 1,
    brokerLeaseUntil: endsLagging ? -Infinity : state.brokerLeaseUntil,
    request: { id: `${state.instanceId}-${nextId}`, proxy, master, version, ...proposal },
    requestedAt: at,
  };
}

// Each of the next four functions returns the time at which a call is due, or `Infinity` if it is in flight or not
// needed.

function getYieldDueAt({ takeover, assignment, calls }: ShardState): number {
  const isWaiting = takeover?.phase === 'fencing' || takeover?.phase === 'catching-up';
  const isDue = assignment.role === 'master' && isWaiting && takeover.source !== null;
  return isDue && calls.yield.id === null ? calls.yield.sentAt + TAKEOVER_POLL_MS.yield : Infinity;
}

function getWitnessDueAt(state: ShardState): number {
  const call = state.witness?.call;
  return call?.id === null ? getRoundAfter(state, call.sentAt) : Infinity;
}

function getSampleDueAt(state: ShardState, at: number): number {
  const { id, sentAt } = state.calls.sample;
  if (id !== null || state.assignment.role !== 'master') return Infinity;
  const { takeover } = state;
  if (takeover?.phase === 'comparing')
    return getRetryAt(sentAt, takeover.since, TAKEOVER_POLL_MS.position);
  if (takeover?.phase === 'catching-up')
    return getRetryAt(sentAt, takeover.progressAt, TAKEOVER_POLL_MS.position);
  const isFencing = takeover?.phase === 'fencing';
  const isUrgent = isTakingOver(state, at) && (isFencing || usesLeases(state));
  // Without leases, one sample is enough until the server changes.
  if (!isUrgent && !usesLeases(state) && sentAt > -Infinity) return Infinity;
  // Sample as soon as a grantor's time to reply has run out, because dropping it waits for that sample.
  const grantors = state.witness === null ? state.replicas : [state.witness];
  const graceEnds = grantors.map((each) => getGraceEndsAt(state, each));
  const dueAt = isUrgent ? sentAt + TAKEOVER_POLL_MS.sample : getRoundAfter(state, sentAt);
  return Math.min(dueAt, ...graceEnds.filter((end) => sentAt < end));
}

function getLeaseDueAt(state: ShardState, replica: Replica, at: number): number {
  const { takeover } = state;
  const { id, sentAt } = replica.call;
  if (id !== null || state.assignment.role !== 'master') return Infinity;
  // Ask each rival for a lease at once. It will deny the lease, but its reply contains its position.
  if (takeover?.phase === 'comparing')
    return takeover.rivals.includes(replica.peer.nodeAddress) ? -Infinity : Infinity;
  if (!usesLeases(state) || !isReadyMaster(state)) return Infinity;
  // Clients wait for the first lease of a term, which the replica grants as soon as its link is up.
  if (isTakingOver(state, at) && replica.isAttaching)
    return getRetryAt(sentAt, replica.unansweredSince ?? sentAt, TAKEOVER_POLL_MS.lease);
  // Poll quickly while a needed replica has yet to grant its first lease, or has granted it and is catching up.
  const isJoining = replica.isAttaching
    ? replica.isNeeded && at < getGraceEndsAt(state, replica)
    : at < replica.leaseUntil && replica.caughtUpRunId === null;
  // An old master that was replaced without a handover is probably down, so it is not polled quickly.
  const isAwaited = at >= replica.leaseUntil && !hasFailedOver(takeover, replica.peer);
  const isUrgent = isJoining || (isAwaited && isTakingOver(state, at));
  return isUrgent ? sentAt + TAKEOVER_POLL_MS.lease : getRoundAfter(state, sentAt);
}

/**
 * Returns when to poll a replica's offset or link again, since Redis announces neither. The interval is 1 ms plus an
 * eighth of the wait so far, up to `intervalMsMax`.
 */
function getRetryAt(sentAt: number, waitingSince: number, intervalMsMax: number): number {
  return (
    sentAt + (sentAt > waitingSince ? Math.min(1 + (sentAt - waitingSince) / 8, intervalMsMax) : 1)
  );
}

/** An unmanaged master asks for leases only to learn which replicas can acknowledge writes. */
function usesLeases({ assignment }: ShardState): boolean {
  return assignment.leaseMs !== null || assignment.durability !== 'async';
}

/**
 * Returns the start of the next round of samples and renewals. All shards share these times, and thus their messages.
 */
function getRoundAfter(state: ShardState, at: number): number {
  const pace = state.isIdle ? 'idle' : 'steady';
  const rounds =
    ROUNDS_PER_LEASE[state.replicas.every((each) => isSteady(state, each)) ? pace : 'unsteady'];
  const usualMs = Math.min(getLeaseMs(state), PACED_LEASE_MS_MAX) / rounds;
  const intervalMs = state.isHurried ? Math.min(usualMs, HURRIED_ROUND_MS) : usualMs;
  // The microsecond keeps a rounding error from repeating the round that starts at `at`.
  return (Math.floor((at + 0.001) / intervalMs) + 1) * intervalMs;
}

/** Checks whether a replica has caught up, and has granted every request but one in flight that is not overdue. */
function isSteady(state: ShardState, replica: Replica): boolean {
  const { caughtUpRunId, unansweredSince, call } = replica;
  if (caughtUpRunId === null || state.sampledAt >= getGraceEndsAt(state, replica)) return false;
  return unansweredSince === null || (call.id !== null && unansweredSince === call.sentAt);
}

/** Emits an effect for each sample, lease request and yield request that is due, and marks it as in flight. */
function startCalls(before: ShardState, at: number): ShardStep {
  const { node: master, assignment, takeover } = before;
  let { nextId, calls } = before;
  const effects: ShardEffect[] = [];
  if (getSampleDueAt(before, at) <= at) {
    calls = { ...calls, sample: { id: nextId, sentAt: at } };
    effects.push({ kind: 'sample', id: nextId++ });
  }
  const requestLease = <T extends WitnessLease>(grantor: T, dueAt: number): T => {
    if (dueAt > at) return grantor;
    const { peer, unansweredSince } = grantor;
    const term = assignment.leaseMs === null ? null : assignment.sync.term;
    const request = { master, replica: peer.nodeAddress, leaseMs: getLeaseMs(before), term };
    effects.push({ kind: 'lease', id: nextId, peer, request });
    return {
      ...grantor,
      call: { id: nextId++, sentAt: at },
      unansweredSince: unansweredSince ?? at,
    };
  };
  const replicas = before.replicas.map((each) =>
    requestLease(each, getLeaseDueAt(before, each, at)),
  );
  const witness = before.witness && requestLease(before.witness, getWitnessDueAt(before));
  if (takeover?.source && getYieldDueAt(before) <= at) {
    calls = { ...calls, yield: { id: nextId, sentAt: at } };
    effects.push({ kind: 'yield', id: nextId++, source: takeover.source });
  }
  return {
    state: effects.length === 0 ? before : { ...before, nextId, calls, replicas, witness },
    effects,
  };
}

function endCall(state: ShardState, kind: keyof ShardState['calls']): ShardState {
  const call = { id: null, sentAt: state.calls[kind].sentAt };
  return { ...state, calls: { ...state.calls, [kind]: call } };
}

function isSamePeer(left: ReplPeer, right: ReplPeer): boolean {
  return left.nodeAddress === right.nodeAddress && left.proxyAddress === right.proxyAddress;
}
