import {
  equalRanges,
  SLOT_COUNT,
  type SlotRange,
  type SlotRanges,
  subtractRanges,
} from '@undermoon/slots';

/**
 * An entry in a server's migration record. The record is a key on the server itself, so it is always consistent
 * with the server's data. A replica with a `taken` entry has everything transferred before it. A replica without
 * that entry also lacks all later writes, which the source never had either. The current master therefore decides
 * who owns the slots, and no other component has to persist that.
 */
export interface RecordEntry {
  readonly ranges: SlotRanges;
  readonly state:
    /** The server may have keys from an unfinished transfer. */
    | 'staged'
    /** An undermoon 0.6 source may migrate keys here and delete them from its own server. */
    | 'prepared'
    /** The server owns the slots, but an undermoon 0.6 source may still have some of their keys. */
    | 'arriving'
    /** The server owns the slots, even if the metadata does not say so yet. */
    | 'taken'
    /** The server has handed over the slots, and may still have their keys. */
    | 'handed-over';
  /** The ticket of the transfer that may be handed over, or empty if there is none. */
  readonly attempt: string;
  /** The `run_id` of the process that the transfer wrote to. A later process may have lost the last writes. */
  readonly run: string;
}

/** Each slot is in at most one entry. */
export type MigrationRecord = readonly RecordEntry[];

/** Prefix of the witness key, the only key that proxies store among client keys. See `findWitnessKey`. */
export const WITNESS_PREFIX = 'undermoon:staged:';

/** A sanity limit for parsing. Entries have disjoint slots, and a server never takes part in this many migrations. */
const ENTRIES_MAX = 1024;
const STATES = ['staged', 'prepared', 'arriving', 'taken', 'handed-over'] as const;

/** Finds the entry for exactly these ranges. */
export function findEntry(record: MigrationRecord, ranges: SlotRanges): RecordEntry | null {
  return record.find((entry) => equalRanges(entry.ranges, ranges)) ?? null;
}

/** Checks whether the record shows that this server owns all of these slots. */
export function isTaken(record: MigrationRecord, ranges: SlotRanges): boolean {
  const taken = record.filter(({ state }) => state === 'taken');
  return taken.reduce((left, entry) => subtractRanges(left, entry.ranges), ranges).length === 0;
}

/** Checks whether an undermoon 0.6 source may have migrated some, but not all, keys of these slots here. */
export function isLegacyInProgress(record: MigrationRecord, ranges: SlotRanges): boolean {
  const state = findEntry(record, ranges)?.state;
  return state === 'prepared' || state === 'arriving';
}

/** Returns the record with this entry replacing all earlier state for its slots. */
export function withRecordEntry(record: MigrationRecord, entry: RecordEntry): MigrationRecord {
  return [...withoutSlots(record, entry.ranges), entry];
}

export function withoutSlots(record: MigrationRecord, ranges: SlotRanges): MigrationRecord {
  return record
    .map((entry) => ({ ...entry, ranges: subtractRanges(entry.ranges, ranges) }))
    .filter((entry) => entry.ranges.length > 0);
}

/** Returns the record with the staged ticket cleared, so that no earlier transfer can be handed over. */
export function withoutAttempt(record: MigrationRecord, ranges: SlotRanges): MigrationRecord {
  const entry = findEntry(record, ranges);
  if (entry?.state !== 'staged' || entry.attempt === '') return record;
  return withRecordEntry(record, { ...entry, attempt: '' });
}

/**
 * Returns the record after the handover of this transfer, or `null` if the transfer is missing or may be
 * incomplete.
 */
export function withHandover(
  record: MigrationRecord,
  ranges: SlotRanges,
  transfer: Pick<RecordEntry, 'attempt' | 'run'>,
): MigrationRecord | null {
  const entry = findEntry(record, ranges);
  if (entry?.state !== 'staged' || transfer.attempt === '') return null;
  if (entry.attempt !== transfer.attempt || entry.run !== transfer.run) return null;
  return withRecordEntry(record, { ...entry, state: 'taken', attempt: '' });
}

/** Serializes the record with one line per entry: state, attempt, run ID, ranges. */
export function formatRecord(record: MigrationRecord): string {
  return record
    .map(({ state, attempt, run, ranges }) => {
      const list = ranges.map(([start, end]) => `${start}-${end}`).join(',');
      return `${state} ${attempt || '-'} ${run || '-'} ${list}`;
    })
    .join('\n');
}

/** Returns `null` if the text is not a valid record. */
export function parseRecord(text: string): MigrationRecord | null {
  if (text === '') return [];
  const lines = text.split('\n', ENTRIES_MAX + 1);
  const entries = lines.map(parseEntry).filter((entry) => entry !== null);
  return entries.length === lines.length && lines.length <= ENTRIES_MAX ? entries : null;
}

function parseEntry(line: string): RecordEntry | null {
  const [stateName, attempt = '', run = '', list = '', ...rest] = line.split(' ');
  const state = STATES.find((candidate) => candidate === stateName);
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
