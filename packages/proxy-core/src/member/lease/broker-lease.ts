// The lagging state. A master that loses its replica's lease asks the broker for one instead of going solo, so that the
// replica can still be promoted if the master's host was about to fail. Like Redis' `cluster-replica-validity-factor`,
// this trades a bounded loss of `async` writes for availability.
//
// Lease     Every grant is a compare-and-swap on the shard's record, so it cannot follow a promotion. The master
//           accepts only the confirmation of its latest request, and counts from when it made that request.
// Window    The master asks only while the replica is at most `failover_max_loss` behind. Then it marks the replica out of sync.
//           `replicated_strict` has no writes to lose, so it needs no window once the replica has those of earlier modes.
// Return    It gives up the lease before it requests mark-in-sync, because the promotion of an in-sync replica waits
//           only for the leases that the replica's proxy has granted.

import { BROKER_LEASE_MS, type ShardSync } from '@undermoon/cluster-meta';
import {
  getLeaseMs,
  type ServerSample,
  type ShardAssignment,
  type ShardState,
} from './shard-state.ts';

const RENEWAL_MS = 1000;

/** Checks whether a master without a lease from its replica may ask the broker for one. */
export function mayLag(state: ShardState, at: number): boolean {
  const { assignment, server, replica } = state;
  const { sync, durability, maxLossMs } = assignment;
  // `replicated` acknowledges writes without the replica only if that can no longer be promoted.
  if (durability === 'replicated' || maxLossMs === 0) return false;
  if (sync.state !== 'in-sync' && sync.state !== 'lagging') return false;
  if (sync.masterRunId !== server?.runId || sync.replicaRunId !== replica.intactRunId) return false;
  return hasEveryWrite(state) || at < replica.backlog.reachedAt + maxLossMs;
}

/**
 * Checks whether the replica has every acknowledged write, however far it falls behind from now on. The event loops
 * adopt a new durability later than this state machine, with commands in flight, so they are given one lease.
 */
function hasEveryWrite(state: ShardState): boolean {
  return state.replica.backlog.reachedAt >= state.strictSince + getLeaseMs(state);
}

/** Returns the value of `strictSince` once this assignment has arrived. */
export function getStrictSince(
  before: number,
  { durability }: ShardAssignment,
  at: number,
): number {
  return durability === 'replicated_strict' ? Math.min(before, at) : Infinity;
}

export function isRenewalDue({ brokerLeaseUntil }: ShardState, at: number): boolean {
  return at >= brokerLeaseUntil - BROKER_LEASE_MS + RENEWAL_MS;
}

/** Returns the expiry of the master's broker lease once this record has arrived. */
export function getBrokerLeaseUntil(state: ShardState, sync: ShardSync): number {
  const isGranted = sync.state === 'lagging' && sync.requestId === state.request?.id;
  return isGranted ? state.requestedAt + BROKER_LEASE_MS : state.brokerLeaseUntil;
}

/**
 * Checks whether the predecessor of a new master may hold a broker lease. That is unknown if the broker has reset the
 * record, as it does in a forced failover and after a restore.
 */
export function mayHaveBrokerLease({ state, requestId, wasLagging }: ShardSync): boolean {
  return wasLagging === true || (state === 'out-of-sync' && requestId === null);
}

/** Checks whether a replica has lost the data for which the record vouches, or is about to replace it. */
export function needsResync(
  { assignment }: ShardState,
  sample: Pick<ServerSample, 'runId' | 'isResyncing'>,
): boolean {
  return sample.isResyncing || sample.runId !== assignment.sync.replicaRunId;
}
