import {
  equalRanges,
  SLOT_COUNT,
  type SlotRange,
  type SlotRanges,
  subtractRanges,
} from '@undermoon/slots';

/**
 * What a Redis server remembers about migrations. The record is a key in the server itself, so it is exactly as old
 * as the server's data. A replica with the entry `taken` has everything that was copied before it. A replica without
 * that entry also lacks every later write, and the source never had those either. So the server that is the master
 * now decides who owns the slots, and nobody else has to remember it.
 */
export interface RecordEntry {
  readonly ranges: SlotRanges;
  readonly state:
    /** There may be keys of an unfinished copy. */
    | 'staged'
    /** A source of undermoon 0.6 may move keys here, and deletes them at its own server. */
    | 'invited'
    /** The server owns the slots, but such a source may still have some of their keys. */
    | 'arriving'
    /** The server owns the slots, even if the metadata does not say so yet. */
    | 'taken'
    /** The server gave the slots away, and may still have their keys. */
    | 'given';
  /** The copy that may become the owner's data; empty: there is none. */
  readonly attempt: string;
  /** The process (`run_id`) that the copy was written to. Another process may have lost the end of it. */
  readonly run: string;
}

/** Each slot is in at most one entry. */
export type MoveRecord = readonly RecordEntry[];

/** The name of the one key that proxies put among those of clients begins with this: see `witnessOf`. */
export const WITNESS_PREFIX = 'undermoon:staged:';

/** A server never takes part in so many migrations, because each has slots of its own. */
const ENTRIES_MAX = 1024;
const STATES = ['staged', 'invited', 'arriving', 'taken', 'given'] as const;

/** The entry for exactly these ranges. */
export function entryOf(record: MoveRecord, ranges: SlotRanges): RecordEntry | null {
  return record.find((entry) => equalRanges(entry.ranges, ranges)) ?? null;
}

/** Whether this server owns all of these slots, according to its record. */
export function isTaken(record: MoveRecord, ranges: SlotRanges): boolean {
  const taken = record.filter(({ state }) => state === 'taken');
  return taken.reduce((left, entry) => subtractRanges(left, entry.ranges), ranges).length === 0;
}

/** Whether a source of undermoon 0.6 may have moved some keys of these slots here, and not all. */
export function isPromised(record: MoveRecord, ranges: SlotRanges): boolean {
  const state = entryOf(record, ranges)?.state;
  return state === 'invited' || state === 'arriving';
}

/** Returns the record with this entry in the place of everything that it said about these slots. */
export function withRecordEntry(record: MoveRecord, entry: RecordEntry): MoveRecord {
  return [...withoutSlots(record, entry.ranges), entry];
}

export function withoutSlots(record: MoveRecord, ranges: SlotRanges): MoveRecord {
  return record
    .map((entry) => ({ ...entry, ranges: subtractRanges(entry.ranges, ranges) }))
    .filter((entry) => entry.ranges.length > 0);
}

/** Returns the record without the name of any copy, so that none of the earlier ones can be taken over. */
export function withoutAttempt(record: MoveRecord, ranges: SlotRanges): MoveRecord {
  const entry = entryOf(record, ranges);
  if (entry?.state !== 'staged' || entry.attempt === '') return record;
  return withRecordEntry(record, { ...entry, attempt: '' });
}

/** Returns the record after this copy has become the owner's data. Null: the copy is not there, or not complete. */
export function takenOver(
  record: MoveRecord,
  ranges: SlotRanges,
  copy: Pick<RecordEntry, 'attempt' | 'run'>,
): MoveRecord | null {
  const entry = entryOf(record, ranges);
  if (entry?.state !== 'staged' || copy.attempt === '') return null;
  if (entry.attempt !== copy.attempt || entry.run !== copy.run) return null;
  return withRecordEntry(record, { ...entry, state: 'taken', attempt: '' });
}

/** One line for each entry: state, attempt, process, ranges. */
export function recordText(record: MoveRecord): string {
  return record
    .map(({ state, attempt, run, ranges }) => {
      const list = ranges.map(([start, end]) => `${start}-${end}`).join(',');
      return `${state} ${attempt || '-'} ${run || '-'} ${list}`;
    })
    .join('\n');
}

/** Null: this is not a record. */
export function parseRecord(text: string): MoveRecord | null {
  if (text === '') return [];
  const lines = text.split('\n', ENTRIES_MAX + 1);
  const entries = lines.map(parseEntry).filter((entry) => entry !== null);
  return entries.length === lines.length && lines.length <= ENTRIES_MAX ? entries : null;
}

function parseEntry(line: string): RecordEntry | null {
  const [word, attempt = '', run = '', list = '', ...rest] = line.split(' ');
  const state = STATES.find((known) => known === word);
  if (state === undefined) return null;
  const ranges = list
    .split(',')
    .map(parseRange)
    .filter((range) => range !== null);
  if (rest.length > 0 || ranges.length !== list.split(',').length) return null;
  return { state, ranges, attempt: attempt === '-' ? '' : attempt, run: run === '-' ? '' : run };
}

function parseRange(text: string): SlotRange | null {
  const found = /^(\d{1,5})-(\d{1,5})$/.exec(text);
  const [start, end] = [Number(found?.[1]), Number(found?.[2])];
  return start <= end && end < SLOT_COUNT ? [start, end] : null;
}
