// Read leases, under which a replica's proxy answers reads without the master. See docs/design/local-reads.md for the rules
// that the comments name. `getPermit` enforces them.
import { getReplicaRunId, getSyncState, type NodeAddress } from '@undermoon/cluster-meta';
import { getPermit, type ReadLease, type ShardAssignment, type ShardState } from './shard-state.ts';
import type { OpenReadLease } from './takeover.ts';

/** Shorter than the third of a lease after which a silent replica is dropped, so that writes wait no longer for it. */
const READ_LEASE_MS = 250;
/** The grantor waits this much longer than a lease, which covers clocks that run at different rates. */
export const DRIFT_FACTOR = 1.05;

/** @returns The state to continue with, and the duration, which is 0 if the lease is denied. */
export function grantReadLease(
  state: ShardState,
  node: NodeAddress,
  runId: string,
  at: number,
): { readonly state: ShardState; readonly leaseMs: number } {
  // wait-for-successor: it waits for these leases, but not always for one from the broker.
  const fencedAt = Math.min(
    getPermit(state, at).until,
    ...state.replicas.filter(({ isNeeded }) => isNeeded).map(({ leaseUntil }) => leaseUntil),
  );
  const leaseMs = Math.floor(Math.min(READ_LEASE_MS, (fencedAt - at) / DRIFT_FACTOR));
  if (leaseMs <= 0 || !isCurrentReplica(state, node, runId)) return { state, leaseMs: 0 };
  const others = state.readLeases.filter((each) => each.node !== node && at < each.until);
  const before = state.readLeases.find((each) => each.node === node)?.until ?? -Infinity;
  const until = Math.max(before, at + leaseMs * DRIFT_FACTOR);
  return { state: { ...state, readLeases: [...others, { node, until }] }, leaseMs };
}

/** Checks whether a process has every acknowledged write, and the master has no plan to go on without it. */
function isCurrentReplica(state: ShardState, node: NodeAddress, runId: string): boolean {
  const { role, leaseMs, durability, sync } = state.assignment;
  if (role !== 'master' || leaseMs === null || durability === 'async') return false;
  if (getSyncState(sync) === 'promoting' || getReplicaRunId(sync, node) !== runId) return false;
  if (state.request?.inSync.some((each) => each.node === node) === false) return false;
  const replica = state.replicas.find(({ peer }) => peer.nodeAddress === node);
  return replica?.isNeeded === true && replica.caughtUpRunId === runId;
}

/** wait-after-restart: the previous process may have granted or inherited leases, unless the shard has had no replica yet. */
export function assumeReadLeases({ sync }: ShardAssignment, processStartedAt: number): ReadLease[] {
  const until = processStartedAt + READ_LEASE_MS * DRIFT_FACTOR;
  return sync.inSync.length + (sync.formerlyInSync?.length ?? 0) > 0 ? [{ node: null, until }] : [];
}

/** Returns the leases that a master must name when it yields, with the time that each has left. */
export function listOpenReadLeases(
  { readLeases, inheritedReadLeases }: ShardState,
  at: number,
): OpenReadLease[] {
  return [...readLeases, ...inheritedReadLeases]
    .filter(({ until }) => at < until)
    .map(({ node, until }) => ({ node, leftMs: Math.ceil(until - at) }));
}
