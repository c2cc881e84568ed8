import { formatDuration, formatTime } from '@undermoon/runtime';
import { isDeepEqual } from '@undermoon/runtime/node';
import {
  formatRanges,
  intersectRanges,
  subtractRanges,
  unionRanges,
  type SlotRanges,
} from '@undermoon/slots';

import type { Archive } from '../archive/archive.ts';
import type { Mark } from '../archive/layout.ts';
import { ALL_SLOTS, GAP_MS } from '../archive/rounds.ts';
import { listMasterWarnings, type PointOptions, type Selection } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import type { Progress } from '../progress.ts';
import { KeyFilter, type KeyFilterOptions } from '../archive/key-filter.ts';
import { hasSamePrefixes } from '../prefix-rules.ts';
import { BasePoint } from './base-point.ts';
import { findWrites, type Surroundings } from './find-writes.ts';
import { parsePosition } from './position.ts';
import { SlotStops, type FoundWrite } from './slot-stops.ts';
import type { TouchedKeys } from './touched-keys.ts';
import { UndoCollector } from './undo-collector.ts';
import { WriteFilter } from './write-filter.ts';

/** Selects the data as it was just before a write, instead of at a time. */
export interface PositionOptions {
  /**
   * The `position` of an entry of `searchLog`. Its shard stops just before the write, or before its transaction or
   * script, which no other shard then has either. For a flush, each shard stops before its own copy. Other shards are taken from their last mark before it.
   */
  readonly before?: string | undefined;
  /** Selects only the keys that the write at `before` has changed. Fails for a module command. Default: false. */
  readonly touched?: boolean | undefined;
  /** The `command` of the search. With `del`, a position stands for one part of a tenant's flush instead of all. */
  readonly command?: string | undefined;
}

/** What a restore needs in order to have whole transactions before a write. */
export interface PositionFacts {
  readonly isUndo: boolean;
  /** The transaction across shards whose part the write belongs to, or `null`. */
  readonly transactionId: string | null;
  /** The marks that end at the write. */
  readonly stops: readonly Mark[];
  /** How far back the replay of a mark may have to go for whole transactions. Default: its `settledOffset`. */
  readonly baseOffsets: ReadonlyMap<Mark, number>;
  /** How far the replay of another mark may continue, to get the records of the transactions before the write. */
  readonly laterOffsets: ReadonlyMap<Mark, number>;
}

interface BeforeOptions extends PositionOptions, KeyFilterOptions, PointOptions {
  readonly before: string;
  readonly onProgress?: ((progress: Progress) => void) | undefined;
}

export const POSITION_OPTIONS = ['before', 'touched', 'command'] as const;

/** @throws BackupError INVALID_ARGUMENT, NOT_COVERED, REFUSED, STALE, or an error of `Archive.read` */
export async function selectBefore(
  archive: Archive,
  options: BeforeOptions,
): Promise<Selection & { readonly touched: TouchedKeys | null; readonly position: PositionFacts }> {
  const filter = new WriteFilter(options);
  const isUndo = options.touched === true;
  const undo = isUndo ? new UndoCollector(filter) : null;
  const stops = undo?.stops ?? new SlotStops();
  const stopped = new Set<SlotRanges>();
  const stopShard = (found: FoundWrite): void => {
    if (!stopped.has(found.write.slots)) stops.addRanges(found, found.write.slots);
    stopped.add(found.write.slots);
  };
  let earliest: FoundWrite | undefined;
  const surroundings = await findWrites(archive, {
    first: parsePosition(options.before, 'options.before'),
    filter,
    onSelected: (found) => {
      checkPrefixes(found, (earliest ??= found), isUndo);
      if (undo === null) stopShard(found);
      else undo.add(found);
    },
    onOther: (found) => undo?.addOther(found),
    onProgress: options.onProgress,
  });
  const { first, isDiscarded } = surroundings;
  const { owners, previous } = first.interval;
  const rest = narrowMarks(owners, (slots) => subtractRanges(slots, stops.slots));
  const inexact = findInexactMarks(rest, surroundings, options, isUndo);
  const warnings = [
    ...checkInexact(inexact, first, options, isUndo),
    ...(undo?.listWarnings() ?? []),
  ];
  if (isDiscarded)
    warnings.push(
      'a failover has lost the write, and perhaps some before it. The result includes those, although the cluster continued without them',
    );
  let marks = [...stops.createMarks(), ...rest];
  let baseOffsets: ReadonlyMap<Mark, number> = new Map();
  if (undo !== null) {
    const flushed = isFlush(first) ? inexact : [];
    const database = first.write.command === 'FLUSHALL' ? null : first.write.database;
    for (const { slots } of flushed) undo.touched.addFlush(database, slots);
    marks = [...stops.createMarks(), ...flushed];
  } else if (owners.length > 1 || rest.length > 0) {
    const base = new BasePoint(archive, surroundings);
    const continued = await Promise.all(stops.createMarks().map((mark) => base.continueTo(mark)));
    marks = [...continued.map((mark) => unsettle(mark, owners)), ...rest];
    const located = await base.locate(marks, options);
    baseOffsets = located.offsets;
    warnings.push(...located.warnings);
  }
  if (marks.some((mark) => !hasSamePrefixes(mark, marks[0] ?? mark)))
    throw createPrefixError(first);
  warnings.push(...listMasterWarnings(marks));
  const { sequence, time, config } = previous;
  const notes = { isMixed: false, newer: [], breaks: [], warnings };
  const position = {
    isUndo,
    transactionId: first.write.transactionId,
    stops: marks.filter(({ slots }) => intersectRanges(slots, stops.slots).length > 0),
    baseOffsets,
    laterOffsets: new Map(rest.map((mark) => [mark, findLaterOffset(mark, surroundings)])),
  };
  return { sequence, time, config, marks, ...notes, touched: undo?.touched ?? null, position };
}

/**
 * The write's round can have sampled another shard before the write, but the round after that has not. A replay never
 * continues across a handover or a change of the prefixes, because keys would be taken from their former owner.
 */
function findLaterOffset(mark: Mark, { laterMarks }: Surroundings): number {
  const continuing = laterMarks.filter(
    (later) =>
      later.timeline === mark.timeline &&
      isDeepEqual(mark.slots, later.slots) &&
      hasSamePrefixes(mark, later),
  );
  return Math.max(mark.offset, ...continuing.slice(0, 2).map(({ offset }) => offset));
}

/**
 * No log shows how far the other shards were with a change of the prefixes, so a stop within one is exact only for the
 * keys that its write names. The keys of all stops must also have their slots by the same rules.
 */
function checkPrefixes(found: FoundWrite, first: FoundWrite, isUndo: boolean): void {
  const { interval, write } = found;
  const isSharded = write.database === 0 || write.command === 'FLUSHALL';
  const needsAllKeys = !isUndo || (isSharded && isFlush(found));
  const hasOtherShards = interval.owners.length > 1 || !isDeepEqual(interval.mark.slots, ALL_SLOTS);
  const isMoving = hasOtherShards && !hasSamePrefixes(interval.previous, interval.mark);
  if (needsAllKeys && isMoving) throw createPrefixError(first);
  if (!isDeepEqual(write.placement.prefixes, first.write.placement.prefixes))
    throw createPrefixError(first);
}

function createPrefixError({ interval }: FoundWrite): BackupError {
  const time = formatTime(Math.min(...interval.owners.map((mark) => mark.time)));
  const message = `the key prefixes changed around the time of the write, so keys may have been between two shards. For the last point before that, pass options.at ${time}`;
  return new BackupError('REFUSED', message);
}

function narrowMarks(marks: readonly Mark[], narrow: (slots: SlotRanges) => SlotRanges): Mark[] {
  return marks
    .map((mark) => ({ ...mark, slots: narrow(mark.slots) }))
    .filter(({ slots }) => slots.length > 0);
}

function isFlush({ write }: FoundWrite): boolean {
  return write.keys.length === 0 && write.command !== 'FUNCTION';
}

/** Returns the selected slots that did not stop at a write, but may have changed since their marks. */
function findInexactMarks(
  rest: readonly Mark[],
  { first: { write }, missingSlots, writtenSlots }: Surroundings,
  options: BeforeOptions,
  isUndo: boolean,
): Mark[] {
  const { command, database, keys, tenant } = write;
  const isOnOneShard =
    (command !== 'FLUSHALL' && database !== 0) || (keys.length > 0 && tenant === null);
  if (isUndo && isOnOneShard) return [];
  const filter = new KeyFilter(options);
  const changed = isUndo ? missingSlots : unionRanges(missingSlots, writtenSlots);
  return narrowMarks(
    rest.filter(({ shard }) => filter.hasShard(shard)),
    (slots) => intersectRanges(intersectRanges(slots, changed), filter.slots),
  );
}

/** Returns a warning for marks that lack less than a gap. */
function checkInexact(
  marks: readonly Mark[],
  { interval }: FoundWrite,
  { allowStale }: BeforeOptions,
  isUndo: boolean,
): string[] {
  const [oldest] = marks.toSorted((a, b) => a.sequence - b.sequence);
  if (oldest === undefined) return [];
  const shards = [...new Set(marks.map(({ shard }) => shard))].join(', ');
  const ageMs = interval.mark.sequence - oldest.sequence;
  const since = `${formatTime(oldest.time)}, up to ${formatDuration(ageMs)} before the write`;
  const slots = marks.reduce<SlotRanges>((all, mark) => unionRanges(all, mark.slots), []);
  const problem = isUndo
    ? `the archive lacks writes to slots ${formatRanges(slots)} after ${since}, so not everything may be undone there`
    : `the order of writes on different shards is unknown, so shard ${shards} is taken from ${since}`;
  if (ageMs <= GAP_MS || allowStale === true) return [problem];
  const advice = isUndo ? 'Accept' : 'Select the keys of the write with options.touched, or accept';
  const message = `the backup has a gap: ${problem}. ${advice} the older data with options.allowStale`;
  throw new BackupError('STALE', message);
}

/** What this shard did after its mark may have parts that the mark of another lacks. */
function unsettle(mark: Mark, owners: readonly Mark[]): Mark {
  const owner = owners.find(({ shard }) => shard === mark.shard);
  if (owner === undefined || owner.offset > mark.offset) return mark;
  return { ...mark, settledOffset: owner.settledOffset ?? owner.offset };
}
