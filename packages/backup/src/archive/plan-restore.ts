import { formatDuration } from '@undermoon/runtime';
import {
  formatRanges,
  intersectRanges,
  subtractRanges,
  unionRanges,
  type SlotRanges,
} from '@undermoon/slots';

import { BackupError } from '../errors.ts';
import type { Archive } from './archive.ts';
import { parseIndexName, type IndexEntry, type Mark } from './layout.ts';
import { ALL_SLOTS, findNewestTime, MARK_AGE_MAX_MS } from './periods.ts';

const CLOCK_SKEW_MAX_MS = 60_000;

/** Selects the point in time to restore. */
export interface PointOptions {
  /**
   * A date, or milliseconds since the Unix epoch, on the archiver's clock. Each slot is taken from its newest mark at or
   * before that time. Default: the newest time with marks for all slots.
   */
  readonly at?: Date | number | undefined;
  /** Accepts marks that are more than 5 seconds older than `at`. Default: false. */
  readonly allowStale?: boolean | undefined;
}

export interface RestorePlan {
  /** The time and the configuration of the newest mark. */
  readonly time: number;
  readonly config: string;
  /** Newest first, narrowed so that each slot is in exactly one. */
  readonly marks: readonly Mark[];
}

/** @throws BackupError INVALID_ARGUMENT, NOT_COVERED, REFUSED, STALE, or an error of `Archive.read` */
export async function planRestore(archive: Archive, options: PointOptions): Promise<RestorePlan> {
  const entries = await archive.listIndexes();
  const newestFirst = entries.toSorted((a, b) => b.last - a.last);
  const at =
    options.at === undefined ? await findNewestTime(archive, entries) : toTime(options.at, 'at');
  if (at === null) {
    throw new BackupError(
      'NOT_COVERED',
      `${archive.store.location} has no complete backup yet. Create one with "undermoon backup run" or "undermoon backup snapshot"`,
    );
  }
  // Points from a clock that was once ahead would hide all that were taken since.
  if (options.at === undefined && at > Date.now() + CLOCK_SKEW_MAX_MS) {
    throw new BackupError(
      'REFUSED',
      `the newest point, ${formatTime(at)}, is in the future, so it may not have the newest data. Check the clocks of this host and the archiver, or choose a point with options.at`,
    );
  }
  let plan = selectMarks([], at);
  for (const { name, last } of newestFirst.filter(({ first }) => first <= at)) {
    if (plan.missing.length === 0 && plan.marks.every(({ time }) => time >= last)) break;
    plan = selectMarks([...plan.marks, ...(await archive.readIndex(name)).marks], at);
  }
  const { marks, missing } = plan;
  const [newest] = marks;
  if (newest === undefined || missing.length > 0) {
    throw new BackupError(
      'NOT_COVERED',
      `${archive.store.location} has no backup of slots ${formatRanges(missing)} at or before ${formatTime(at)}. "undermoon backup list" shows the restorable periods`,
    );
  }
  if (options.allowStale !== true) {
    await checkForLostIndex(archive, entries, at);
    checkAge(marks, at);
  }
  return { time: newest.time, config: newest.config, marks };
}

/** @throws BackupError INVALID_ARGUMENT */
export function toTime(value: Date | number, label: string): number {
  const time = value instanceof Date || typeof value === 'number' ? new Date(value).getTime() : NaN;
  if (!Number.isNaN(time)) return time;
  const expected = 'a valid Date, or milliseconds since the Unix epoch';
  throw new BackupError('INVALID_ARGUMENT', `${label}: expected ${expected}, got ${String(value)}`);
}

/** Gives each slot to its newest mark at or before `at`. */
export function selectMarks(
  all: readonly Mark[],
  at: number,
): { marks: Mark[]; missing: SlotRanges } {
  const marks: Mark[] = [];
  let missing = ALL_SLOTS;
  for (const mark of all.filter(({ time }) => time <= at).toSorted((a, b) => b.time - a.time)) {
    const slots = intersectRanges(missing, mark.slots);
    if (slots.length > 0) marks.push({ ...mark, slots });
    missing = subtractRanges(missing, slots);
  }
  return { marks, missing };
}

/** Without this check, a lost index would look like a gap, or silently give slightly older data. */
async function checkForLostIndex(
  archive: Archive,
  entries: IndexEntry[],
  at: number,
): Promise<void> {
  const next = entries.find(({ first }) => first > at);
  if (next === undefined || entries.some(({ first, last }) => first <= at && at <= last)) return;
  const previous = parseIndexName((await archive.readIndex(next.name)).previous ?? '');
  if (previous === null || entries.some(({ name }) => name === previous.name)) return;
  if (previous.first <= at) throw archive.createMissingError(previous.name);
}

function checkAge(marks: readonly Mark[], at: number): void {
  const stale = marks.filter(({ time }) => at - time > MARK_AGE_MAX_MS);
  const oldest = stale.at(-1)?.time;
  if (oldest === undefined) return;
  const slots = stale.reduce<SlotRanges>((all, mark) => unionRanges(all, mark.slots), []);
  throw new BackupError(
    'STALE',
    `the backup has a gap at ${formatTime(at)}: the data of slots ${formatRanges(slots)} is up to ${formatDuration(at - oldest)} older, from ${formatTime(oldest)}. Choose another time, or accept the older data with options.allowStale`,
  );
}

function formatTime(time: number): string {
  return new Date(time).toISOString();
}
