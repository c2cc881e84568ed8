// A master without replicas can have a witness: a free server on another host, whose proxy grants leases like that of a
// replica. The rules of shard.ts apply, except that there is nothing to catch up with. The broker recreates the shard
// only on a witness that the master has confirmed, so that proxy can fence the master alone.

import type { ReplEntry } from '@undermoon/cluster-meta';
import {
  IDLE,
  type LeaseGrant,
  type LeaseReply,
  type LeaseRequest,
  type ShardAssignment,
  type ShardState,
  type WitnessLease,
} from './shard-state.ts';

/**
 * Returns the state for the witness of an assignment, or `null` if it has none. If the witness `isNeeded`, the master
 * serves only while it holds a lease from it.
 */
export function createWitness(
  { role, leaseMs, sync: { witness } }: ShardAssignment,
  isNeeded: boolean,
): WitnessLease | null {
  if (role !== 'master' || leaseMs === null || witness === undefined) return null;
  const peer = { nodeAddress: witness.node, proxyAddress: witness.proxy };
  return { peer, isNeeded, call: IDLE, leaseUntil: -Infinity, unansweredSince: null };
}

/** Returns the state of the witness once this assignment has arrived. */
export function assignWitness(state: ShardState, assignment: ShardAssignment): WitnessLease | null {
  const { witness, assignment: before } = state;
  const { sync } = assignment;
  // `sync` is the broker's record of the shard. It says `isWitnessed` once the master's confirmation has arrived.
  const isRecorded = sync.isWitnessed === true;
  // A master without leases (`leaseMs` is `null`) did not know the record, so it must assume that it needs the witness.
  const next = createWitness(assignment, isRecorded || before.leaseMs === null);
  const isSame =
    witness?.peer.nodeAddress === next?.peer.nodeAddress && sync.term === before.sync.term;
  if (witness === null || !isSame) return next;
  // A confirmation may be in flight. Only a newer record makes sure that the broker can no longer accept it.
  const isNewer = sync.version > before.sync.version;
  return { ...witness, isNeeded: isRecorded || (witness.isNeeded && !isNewer) };
}

/** Ends the call. A grant extends the lease, and makes the witness needed because the master may now propose it. */
export function applyWitnessReply(witness: WitnessLease, reply: LeaseReply): WitnessLease {
  const call = { ...witness.call, id: null };
  // The request has failed or was denied.
  if (reply === null || typeof reply === 'string' || reply.leaseMs === 0)
    return { ...witness, call };
  const leaseUntil = call.sentAt + reply.leaseMs;
  return { ...witness, call, isNeeded: true, leaseUntil, unansweredSince: null };
}

/** Handles UMCTL LEASE for a free server. Returns `null` unless it is the witness of that master in that term. */
export function grantWitnessLease(
  { witnessed = [] }: Pick<ReplEntry, 'witnessed'>,
  request: LeaseRequest,
  ownLeaseMs: number | null,
): LeaseGrant | null {
  const isWitness = witnessed.some(
    ({ master, term }) => master === request.master && term === request.term,
  );
  if (!isWitness || ownLeaseMs === null) return null;
  // After a restart, this proxy waits only for its own lease duration.
  const leaseMs = Math.min(request.leaseMs, ownLeaseMs);
  // A witness has none of the shard's data, so the run ID and the position are placeholders.
  return { leaseMs, runId: '', position: { history: '', offset: 0 } };
}
