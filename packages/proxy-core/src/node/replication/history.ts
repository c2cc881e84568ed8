import type { ReplicationHistory } from '@undermoon/cluster-meta';
import { type RespValue, textOf } from '@undermoon/resp';

/** What one look at a server has shown. */
export interface ServerContents {
  /** Null: the server does not tell, for instance while it is loading them. */
  readonly keyCount: number | null;
  /** Whether it is still reading its keys from its disk. */
  readonly isLoading: boolean;
  readonly history: ReplicationHistory | null;
}

export const UNKNOWN_CONTENTS: ServerContents = { keyCount: null, isLoading: false, history: null };

const ID = '[0-9a-f]{40}';

/** Reads the reply to INFO replication. Null: it has no history. */
export function historyOf(reply: RespValue): ReplicationHistory | null {
  const text = textOf(reply) ?? '';
  const numberOf = (name: string): string | undefined =>
    new RegExp(String.raw`^${name}:(\d{1,16})\r?$`, 'm').exec(text)?.[1];
  const idOf = (name: string): string | undefined =>
    new RegExp(String.raw`^${name}:(${ID})\r?$`, 'm').exec(text)?.[1];
  const [id, offset] = [idOf('master_replid'), numberOf('master_repl_offset')];
  if (id === undefined || offset === undefined) return null;
  const [olderId, end] = [idOf('master_replid2'), numberOf('second_repl_offset')];
  // Redis tells the first offset that is not in the older history.
  const older =
    olderId === undefined || end === undefined ? null : { id: olderId, offset: Number(end) - 1 };
  return { id, offset: Number(offset), older };
}

/**
 * Whether a server has everything that a restarted master began with, and more. Null: their histories do not tell,
 * for instance because the master had none on its disk.
 */
export function hasMore(server: ReplicationHistory, started: ReplicationHistory): boolean | null {
  // A master that was started from a snapshot goes on with a new id.
  const begun = started.older ?? started;
  const isCommon =
    begun.id === server.id ||
    (begun.id === server.older?.id && begun.offset <= server.older.offset);
  return isCommon ? server.offset > begun.offset : null;
}
