import { hasReached, type Position } from './position.ts';

/** Positions of a master that its replica has not reached yet, oldest first, each with the time it was sampled. */
export type Backlog = readonly { readonly at: number; readonly position: Position }[];

const ENTRIES_MAX = 16;

/** Appends a position. A full backlog keeps the older time for it, so the lag is never underestimated. */
export function addPosition(backlog: Backlog, position: Position, at: number): Backlog {
  const last = backlog.at(-1);
  if (last === undefined) return [{ at, position }];
  // Offsets from different histories are not comparable.
  if (last.position.history !== position.history) return [{ at: backlog[0]?.at ?? at, position }];
  if (last.position.offset === position.offset) return backlog;
  if (backlog.length < ENTRIES_MAX) return [...backlog, { at, position }];
  return backlog.with(-1, { at: last.at, position });
}

export function dropReached(backlog: Backlog, replica: Position): Backlog {
  return backlog.filter(({ position }) => !hasReached(replica, position));
}

/** Returns the age of the oldest sampled position that the replica lacks, or 0 if there is none. */
export function getLagMs(backlog: Backlog, at: number): number {
  return Math.max(0, at - (backlog[0]?.at ?? at));
}
