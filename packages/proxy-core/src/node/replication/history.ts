import { type RespValue, textOf } from '@undermoon/resp';

/** A position in a replication history. The id of a history is random, and offsets count the bytes of its writes. */
export interface Place {
  readonly id: string;
  readonly offset: number;
}

/** The histories that a server knows, and how far it has followed them. */
export interface History extends Place {
  /** The history before this one, and where it ended; null: there is none. */
  readonly older: Place | null;
}

/** What one look at a server has shown. */
export interface ServerContents {
  /** Null: the server does not tell, for instance while it is loading them. */
  readonly keyCount: number | null;
  /** Whether it is still reading its keys from its disk. */
  readonly isLoading: boolean;
  readonly history: History | null;
}

export const UNKNOWN_CONTENTS: ServerContents = { keyCount: null, isLoading: false, history: null };

const ID = '[0-9a-f]{40}';

/** Reads the reply to INFO replication. Null: it has no history. */
export function historyOf(reply: RespValue): History | null {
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

/** Writes a history as one word, for UMCTL INFOREPL. */
export function historyWord({ id, offset, older }: History): string {
  return older === null ? `${id}:${offset}` : `${id}:${offset}:${older.id}:${older.offset}`;
}

export function parseHistory(word: string): History | null {
  const match = new RegExp(`^(${ID}):(\\d{1,16})(?::(${ID}):(\\d{1,16}))?$`).exec(word);
  if (match?.[1] === undefined) return null;
  const [, id, offset, olderId, end] = match;
  const older = olderId === undefined ? null : { id: olderId, offset: Number(end) };
  return { id, offset: Number(offset), older };
}

/**
 * Whether a server has everything that a restarted master began with, and more. Null: their histories do not tell,
 * for instance because the master had none on its disk.
 */
export function hasMore(server: History, started: History): boolean | null {
  // A master that was started from a snapshot goes on with a new id.
  const begun = started.older ?? started;
  const isCommon =
    begun.id === server.id ||
    (begun.id === server.older?.id && begun.offset <= server.older.offset);
  return isCommon ? server.offset > begun.offset : null;
}
