/** A position in the replication history of a Redis server. */
export interface Position {
  /** The replication ID, or an empty string if the server has none. */
  readonly history: string;
  readonly offset: number;
}

/** A master's replication position: `null` if it is down or not a master, `busy` if it did not reply in time. */
export type MasterPosition = Position | null | 'busy';

/** Checks whether a server at `position` has all writes up to `target`. */
export function hasReached(position: Position, target: Position): boolean {
  return position.history === target.history && position.offset >= target.offset;
}
