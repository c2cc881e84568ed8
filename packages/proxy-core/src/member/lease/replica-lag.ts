// Measures replication lag in time, like Kafka's `lastCaughtUpTimeMs`: the master samples its position, and the lag is
// the age of the newest sample that the replica has reached. Missing samples can only overestimate it.

import { hasReached, type Position } from './position.ts';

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
  const older = backlog.pending.filter(
    (entry) =>
      entry.position.history === position.history && entry.position.offset < position.offset,
  );
  return { ...backlog, pending: [...older.slice(0, PENDING_MAX - 1), { at, position }] };
}

/** Records a position of the replica. */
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
