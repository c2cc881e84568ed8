import { Buffer } from 'node:buffer';
import { truncateArgument } from '../protocol/truncate-argument.ts';
import { truncateToRetain } from '../protocol/retained-memory.ts';

/**
 * An ACL LOG entry: one failed login or denied command, or a group of similar ones. It is cloned between threads, so it
 * must be plain data without views of larger buffers.
 */
export interface DenialEntry {
  readonly id: number;
  readonly count: number;
  readonly reason: 'auth' | 'command' | 'key' | 'channel';
  readonly context: 'toplevel' | 'multi' | 'lua';
  /** The command, key or channel, decoded as latin1. */
  readonly object: string;
  readonly username: Uint8Array;
  /** The CLIENT LIST line of the client that failed most recently. */
  readonly client: string;
  /** The times of the first and the latest failure, in Unix milliseconds. */
  readonly createdMs: number;
  readonly updatedMs: number;
}

export type DeniedAttempt = Pick<
  DenialEntry,
  'reason' | 'context' | 'object' | 'username' | 'client'
>;

/** As in Redis, similar failures within this window share one entry. */
const GROUPING_WINDOW_MS = 60_000;
/** How many of the newest entries are searched for a similar one. */
const GROUPING_SCAN_MAX = 10;
const USERNAME_BYTES_MAX = 1024;
const CLIENT_BYTES_MAX = 4096;

/** The ACL LOG of one event loop, newest first. When the log is full, the oldest entries are dropped. */
export class DenialLog {
  #entriesMax: number;
  #entries: DenialEntry[] = [];
  /** The next entry id and its increment. Ids are interleaved, so that they are unique across event loops. */
  readonly #ids: { next: number; readonly step: number };

  constructor(entriesMax: number, ids = { next: 0, step: 1 }) {
    this.#entriesMax = entriesMax;
    this.#ids = { ...ids };
  }

  get entries(): readonly DenialEntry[] {
    return this.#entries;
  }

  set entriesMax(entriesMax: number) {
    this.#entriesMax = entriesMax;
    this.#trim();
  }

  /** Records a failure. As in Redis, a recent similar entry is incremented instead of adding a new one. */
  record(attempt: DeniedAttempt, nowMs: number): void {
    const kept: DenialEntry = {
      ...attempt,
      username: truncateArgument(attempt.username, USERNAME_BYTES_MAX),
      client: truncateToRetain(attempt.client, CLIENT_BYTES_MAX),
      id: this.#ids.next,
      count: 1,
      createdMs: nowMs,
      updatedMs: nowMs,
    };
    const at = this.#entries
      .slice(0, GROUPING_SCAN_MAX)
      .findIndex((existing) => isSimilar(existing, kept));
    const [existing] = at < 0 ? [] : this.#entries.splice(at, 1);
    if (existing === undefined) this.#ids.next += this.#ids.step;
    this.#entries.unshift(existing === undefined ? kept : combineEntries(kept, existing));
    this.#trim();
  }

  clear(): void {
    this.#entries = [];
  }

  #trim(): void {
    if (this.#entries.length > this.#entriesMax) this.#entries.length = this.#entriesMax;
  }
}

/** Merges the entries of several event loops, newest first, and combines similar ones. */
export function mergeDenied(lists: readonly (readonly DenialEntry[])[]): readonly DenialEntry[] {
  if (lists.length === 1) return lists[0] ?? [];
  const merged: DenialEntry[] = [];
  for (const entry of lists.flat().toSorted((a, b) => b.updatedMs - a.updatedMs)) {
    const at = merged.findIndex((existing) => isSimilar(existing, entry));
    const existing = merged[at];
    if (existing === undefined) merged.push(entry);
    else merged[at] = combineEntries(existing, entry);
  }
  return merged;
}

/** Checks whether two entries describe the same failure within the grouping window. */
function isSimilar(a: DenialEntry, b: DenialEntry): boolean {
  return (
    Math.abs(a.updatedMs - b.updatedMs) <= GROUPING_WINDOW_MS &&
    a.reason === b.reason &&
    a.context === b.context &&
    a.object === b.object &&
    Buffer.compare(a.username, b.username) === 0
  );
}

function combineEntries(later: DenialEntry, earlier: DenialEntry): DenialEntry {
  const { id, createdMs } = earlier;
  return { ...later, id, createdMs, count: later.count + earlier.count };
}
