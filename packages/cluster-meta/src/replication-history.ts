// Where a server stands in a replication stream, according to INFO. A history is a replication ID with an offset. A
// promotion starts a new one, and the server remembers where the older one ended.

/** The fields of a reply to INFO, such as the result of `parseInfo`. */
export interface InfoFields {
  /** Returns the value of a field, or `undefined` if the reply lacks it. */
  get(name: string): string | undefined;
}

/** A server's replication ID and offset. `older` is its previous ID and the offset at which that ended. */
export interface ReplicationHistory {
  /** Empty if the server has no replication IDs, like Kvrocks. */
  readonly id: string;
  readonly offset: number;
  readonly older: { readonly id: string; readonly offset: number } | null;
}

/** How much of a replication stream a server has applied. */
export interface ReplicationPosition {
  /** The replication ID, or an empty string if the server has none. Then only offsets are compared. */
  readonly history: string;
  readonly offset: number;
}

const OFFSET = /^\d{1,16}$/;

/** Returns a server's history, or `null` if it reports no offset. */
export function parseHistory(info: InfoFields): ReplicationHistory | null {
  const offset = parseOffset(info.get('master_repl_offset'));
  if (offset === null) return null;
  // This is the first offset that is not part of the older history, or -1 if there is none.
  const end = parseOffset(info.get('second_repl_offset'));
  const olderId = info.get('master_replid2');
  const older = olderId === undefined || end === null ? null : { id: olderId, offset: end - 1 };
  return { id: info.get('master_replid') ?? '', offset, older };
}

/** Returns the position of a master or a replica. The offset is 0 if it reports none, and `NaN` if it is malformed. */
export function parsePosition(info: InfoFields): ReplicationPosition {
  const offset = Number(info.get('slave_repl_offset') ?? info.get('master_repl_offset') ?? 0);
  return { history: info.get('master_replid') ?? '', offset };
}

/** Lists the current replication ID and then the previous one, as far as the server has them. */
export function listReplicationIds(history: ReplicationHistory | null): string[] {
  return [history?.id ?? '', history?.older?.id ?? ''].filter((id) => id !== '');
}

/** Checks whether a server at `position` has all writes up to `target`. */
export function hasReached(position: ReplicationPosition, target: ReplicationPosition): boolean {
  return position.history === target.history && position.offset >= target.offset;
}

/**
 * Returns the offsets of the history `id` from which a server accepts a partial resync, both inclusive, or `null` if
 * there are none. This is Redis' own condition: the offset must be in its history and in its backlog.
 */
export function findResumableRange(
  info: InfoFields,
  id: string,
): { readonly start: number; readonly end: number } | null {
  if (info.get('repl_backlog_active') !== '1') return null;
  const history = parseHistory(info);
  const end = [history, history?.older].find((each) => each?.id === id)?.offset;
  const start = Number(info.get('repl_backlog_first_byte_offset')) - 1;
  return end !== undefined && start <= end ? { start, end } : null;
}

function parseOffset(text: string | undefined): number | null {
  return text !== undefined && OFFSET.test(text) ? Number(text) : null;
}
