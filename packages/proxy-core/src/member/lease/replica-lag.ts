// Measures replication lag in time, like Kafka's `lastCaughtUpTimeMs`: the master samples its position, and the lag is
// the age of the newest sample that the replica has reached. Missing samples can only overestimate it.

import { hasReached } from '@undermoon/cluster-meta';
import type { Position } from './position.ts';

export interface Backlog {
  /** The replica has every write from before this time. */
  readonly reachedAt: number;
  /** Positions that it has not reached yet, oldest first, each with the time at which it was requested. */
  readonly pending: readonly { readonly at: number; readonly position: Position }[];
}

export const EMPTY_BACKLOG: Backlog = { reachedAt: -Infinity, pending: [] };

const PENDING_MAX = 16;

/** Appends a position of the master. If the backlog is full, it replaces the last one. */
export function addPosition(backlog: Backlog, position: Position, at: number): Backlog {
  // Drop the samples of another replication ID (`history`), and those that the new one supersedes at the same offset.
  const older = backlog.pending.filter(
    (entry) =>
      entry.position.history === position.history && entry.position.offset < position.offset,
  );
  return { ...backlog, pending: [...older.slice(0, PENDING_MAX - 1), { at, position }] };
}

/** Removes the samples that a replica at this position has reached, and advances `reachedAt` to the newest of them. */
export function dropReached(backlog: Backlog, replica: Position): Backlog {
  const index = backlog.pending.findLastIndex(({ position }) => hasReached(replica, position));
  const reached = backlog.pending[index];
  if (reached === undefined) return backlog;
  return { reachedAt: reached.at, pending: backlog.pending.slice(index + 1) };
}

/** Returns the age of the oldest sampled position that the replica has not confirmed, for monitoring. */
export function getLagMs({ pending: [oldest] }: Backlog, at: number): number {
  return oldest === undefined ? 0 : Math.max(0, Math.round(at - oldest.at));
}
