import { SLOT_COUNT, type SlotRange, type SlotRanges } from '@undermoon/slots';

/**
 * An entry in a server's migration record. The record is a key on the server itself, so it is always consistent
 * with the server's data. A replica with a `taken` entry has everything transferred before it. A replica without
 * that entry also lacks all later writes, which the source never had either. The current master therefore decides
 * who owns the slots, and no other component has to persist that.
 */
export interface RecordEntry {
  /** The slots that the entry describes. */
  readonly ranges: SlotRanges;
  /** How far their migration has come on this server. */
  readonly state:
    /** The server may have keys from an unfinished transfer. */
    | 'staged'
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

/** A sanity limit for parsing. Entries have disjoint slots, and a server never takes part in this many migrations. */
const ENTRIES_MAX = 1024;
const STATES = ['staged', 'taken', 'handed-over'] as const;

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
