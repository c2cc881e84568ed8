import { formatDuration, formatTime } from '@undermoon/runtime';
import { formatRanges, intersectRanges, subtractRanges, type SlotRanges } from '@undermoon/slots';

import { BackupError, type ObjectError } from '../errors.ts';
import { hasSamePrefixes } from '../prefix-rules.ts';
import { KeyFilter, type KeyFilterOptions } from './key-filter.ts';
import { CLOCK_SKEW_MAX_MS, toTime } from '../time.ts';
import { ignoreUnreadable, type Archive } from './archive.ts';
import { describeBreak, isEmptied, type Break } from './breaks.ts';
import { listOutline } from './catalog.ts';
import { loadDeltas, loadOvertakenDeltas } from './deltas.ts';
import { getMasterOffset, parseIndexName, type IndexEntry, type Mark } from './layout.ts';
import { findLostIndexes, listChainStarts } from './lost-indexes.ts';
import { ALL_SLOTS, findMissingSlots, listRounds, GAP_MS } from './rounds.ts';

/** The number of archiver processes whose last points are compared. */
const RUNS_COMPARED = 4;
const OTHER_PREFIXES =
  'this point leaves out newer data of some shards, because the key prefixes were changed before all were archived again';

/** Selects the point in time to restore. */
export interface PointOptions {
  /**
   * A date, or milliseconds since the Unix epoch, on the servers' clocks. It selects the last point at or before that
   * time. Default: the newest point, unless a shard has lost its history or all selected databases were flushed.
   */
  readonly at?: Date | number | undefined;
  /**
   * Takes each slot from its newest mark, however old that is, even if shards then come from different times. Data that
   * moved between them can be missing or duplicated. Default: false.
   */
  readonly allowStale?: boolean | undefined;
}

/** Archived writes of a shard that a point leaves out, because another shard was not archived at their time. */
export interface NewerData {
  readonly shard: number;
  readonly slots: SlotRanges;
  /** The time of the shard's newest mark, and how much later than the point that is. */
  readonly time: number;
  readonly newerByMs: number;
}

/** What the data of a point can lack. */
export interface PointCaveats {
  /** True if the shards come from different times, which only `allowStale` accepts. */
  readonly isMixed: boolean;
  /** The archived writes that the point leaves out, because other shards were not archived at their time. */
  readonly newer: readonly NewerData[];
  /** The recent breaks that the point comes after. */
  readonly breaks: readonly Break[];
  /** Sentences for those three and for anything else that the result can lack, with advice. */
  readonly warnings: readonly string[];
}

/** What to restore, and what its user must know. */
export interface Selection extends Pick<Mark, 'sequence' | 'time' | 'config'>, PointCaveats {
  /** Newest first, narrowed so that each slot is in exactly one. The fields above are those of the first. */
  readonly marks: readonly Mark[];
}

/** Marks, and the breaks that were open when they were stored. */
interface FoundMarks {
  readonly marks: readonly Mark[];
  readonly breaks: readonly Break[];
}

/** @throws BackupError INVALID_ARGUMENT, NOT_COVERED, BREAK, STALE, or an error of `Archive.read` */
export async function selectPoint(
  archive: Archive,
  options: PointOptions & KeyFilterOptions,
): Promise<Selection> {
  const at = options.at === undefined ? null : toTime(options.at, 'at');
  const selection = await select(archive, at, options.allowStale === true, options);
  const { time, breaks } = selection;
  const [first, last] = [breaks[0], breaks.at(-1)];
  if (at !== null || first === undefined || last === undefined) return selection;
  // The shards of one event break within moments, and only the first has a point before all of them.
  const latest = breaks.find((one) => last.sequence - one.sequence <= 60_000) ?? last;
  const sentences = [
    `there is no default point, because ${describeBreak(latest)}`,
    offer(latest),
    ...(latest === first ? [] : [`Earlier, ${describeBreak(first)}`, offer(first)]),
    `For the newest point, pass options.at ${formatTime(time)}`,
  ];
  throw new BackupError('BREAK', sentences.join('. '));
}

function offer({ lastPointTime }: Break): string {
  return `For the last point before that, pass options.at ${formatTime(lastPointTime ?? 0)}`;
}

/** Returns the newest point, even after a break. */
export function selectNewest(archive: Archive): Promise<Selection> {
  return select(archive, null, false);
}

/** Gives each slot to its newest mark. */
export function selectMarks(all: readonly Mark[]): Mark[] {
  const marks: Mark[] = [];
  let missing = ALL_SLOTS;
  for (const mark of all.toSorted((a, b) => b.sequence - a.sequence)) {
    const slots = intersectRanges(missing, mark.slots);
    if (slots.length > 0) marks.push({ ...mark, slots });
    missing = subtractRanges(missing, slots);
  }
  return marks;
}

async function select(
  archive: Archive,
  at: number | null,
  canMix: boolean,
  scope: KeyFilterOptions = {},
): Promise<Selection> {
  const stored = await listOutline(archive, (series) => isWithin(series, at ?? NaN));
  const merged = stored.at(-1);
  const errors: ObjectError[] = [];
  const isOld = at !== null && merged !== undefined && at <= merged.lastTime;
  const deltas = await loadDeltas(archive, merged?.last ?? 0, { errors });
  const overtaken = at === null ? [] : await loadOvertakenDeltas(archive, stored, at);
  const entries = stored.concat(overtaken, deltas);
  // Like an unreadable index, the last delta must not silently give older data.
  const unreadable = errors.find(({ object }) => {
    const { last = 0, firstTime = 0 } = parseIndexName(object) ?? {};
    return !isOld && firstTime <= (at ?? Infinity) && deltas.every((one) => one.last < last);
  });
  if (unreadable !== undefined) throw unreadable;
  const full = entries.filter(({ isFull }) => isFull);
  const point = await (at === null ? findNewest(archive, full) : findAt(archive, full, at));
  const losses = await checkForLostIndex(archive, stored, point.marks[0], { at, canMix });
  const later = await findLaterMarks(archive, entries, point.marks[0], at);
  // With marks from both sides of a change of the prefixes, a key could be taken twice, or not at all.
  const rules = point.marks[0] ?? later.marks[0] ?? {};
  const mixable = later.marks.filter((mark) => hasSamePrefixes(mark, rules));
  const marks = selectMarks(canMix ? [...mixable, ...point.marks] : point.marks);
  const [newest] = marks;
  if (newest === undefined || findMissingSlots(marks).length > 0) {
    const problem =
      at === null
        ? 'has no complete backup yet. Create one with "undermoon backup run" or "undermoon backup snapshot"'
        : `has no backup of all slots at or before ${formatTime(at)}. "undermoon backup list" shows the restorable periods`;
    throw new BackupError('NOT_COVERED', `${archive.store.location} ${problem}`);
  }
  const { sequence, time, config } = newest;
  if (at !== null && !canMix) checkAge(time, later.marks, at);
  const newer = (canMix ? [] : mixable)
    .filter((mark) => !marks.some((own) => isSameHistory(mark, own) && !isAhead(mark, own)))
    .map((mark) => ({
      shard: mark.shard,
      slots: mark.slots,
      time: mark.time,
      newerByMs: mark.sequence - sequence,
    }));
  // Once all points before a break have expired, there is nothing to choose.
  const open = (canMix && mixable.length > 0 ? later : point).breaks.filter(
    ({ sequence: seenAt, lastPointTime }) =>
      seenAt <= sequence && lastPointTime !== null && full.some(({ first }) => first < seenAt),
  );
  const [breaks, flushes] = selectBreaks(open, marks, new KeyFilter(scope));
  const isMixed = marks.some((mark) => mark.sequence !== sequence);
  const selection = { sequence, time, config, marks, isMixed, newer, breaks };
  const isAmbiguous = full.some(
    (entry) =>
      isWithin(entry, at ?? NaN) &&
      Math.abs(entry.first - entry.firstTime - (sequence - time)) > 1000,
  );
  const ambiguity = `the servers' clocks were set back, so ${formatTime(at ?? 0)} occurred more than once. "undermoon backup list" shows the periods in their true order`;
  return {
    ...selection,
    warnings: [
      ...losses,
      ...flushes,
      ...(mixable.length < later.marks.length ? [OTHER_PREFIXES] : []),
      ...listWarnings(selection),
      ...(isAmbiguous ? [ambiguity] : []),
    ],
  };
}

/**
 * Decides whether flushes block the newest point. They do only if they have emptied everything selected, because an
 * older point would lose other data.
 */
function selectBreaks(open: Break[], all: Mark[], filter: KeyFilter): [Break[], string[]] {
  const isIn = ({ slots }: Mark, one: Break): boolean =>
    intersectRanges(intersectRanges(slots, filter.slots), one.slots).length > 0 &&
    (one.database === undefined || filter.hasDatabase(one.database));
  const marks = all.filter(({ shard }) => filter.hasShard(shard));
  const breaks = open.filter((one) => marks.some((mark) => isIn(mark, one)));
  const isFlushed = (mark: Mark): boolean => {
    const own = breaks.filter((one) => isIn(mark, one));
    const counts = Object.entries(mark.keys).filter(([name]) => filter.hasDatabase(Number(name)));
    const keys = counts.reduce((sum, [, count]) => sum + count, 0);
    if (own.some((one) => one.isFlushAll === true && isEmptied(one.keysBefore, keys))) return true;
    return counts.every(([name]) => own.some(({ database }) => database === Number(name)));
  };
  if (marks.every(isFlushed)) return [breaks, []];
  const warnings = breaks
    .filter(({ kind }) => kind === 'flushed')
    .map((one) => `${describeBreak(one)}. If that was a mistake, see "undermoon backup log"`);
  return [breaks.filter(({ kind }) => kind === 'restarted'), warnings];
}

/** Finds the newest point by its offsets, because the sequences of concurrent archivers agree only roughly. */
async function findNewest(archive: Archive, full: readonly IndexEntry[]): Promise<FoundMarks> {
  const lastByRun = new Map(full.map((entry) => [entry.run, entry]));
  const [last, ...others] = [...lastByRun.values()].toSorted((a, b) => b.last - a.last);
  if (last === undefined) return { marks: [], breaks: [] };
  let newest = await readPoint(archive, last, Infinity);
  for (const entry of others.slice(0, RUNS_COMPARED - 1)) {
    const other = await readPoint(archive, entry, Infinity).catch(ignoreUnreadable);
    if (other && isAnyAhead(other, newest) && !isAnyAhead(newest, other)) newest = other;
  }
  return newest;
}

async function findAt(
  archive: Archive,
  full: readonly IndexEntry[],
  at: number,
): Promise<FoundMarks> {
  let best: FoundMarks = { marks: [], breaks: [] };
  const candidates = full.filter(({ firstTime }) => firstTime <= at).toReversed();
  for (const entry of candidates.toSorted((a, b) => b.lastTime - a.lastTime)) {
    const time = best.marks[0]?.time ?? -Infinity;
    if (Math.min(entry.lastTime, at) <= time) break;
    const point = await readPoint(archive, entry, at);
    if ((point.marks[0]?.time ?? -Infinity) > time) best = point;
  }
  return best;
}

async function readPoint(archive: Archive, { name }: IndexEntry, at: number): Promise<FoundMarks> {
  const { marks, trend } = await archive.readIndex(name);
  const round = listRounds(marks.filter(({ time }) => time <= at)).at(-1);
  return { marks: round ?? [], breaks: trend.breaks };
}

/** Returns the newest marks of the incomplete rounds after a point. */
async function findLaterMarks(
  archive: Archive,
  entries: readonly IndexEntry[],
  point: Mark | undefined,
  at: number | null,
): Promise<FoundMarks> {
  const isLater = (sequence: number, time: number): boolean =>
    point === undefined || (sequence > point.sequence && (at === null || time > point.time));
  const until = at ?? Infinity;
  const all: Mark[] = [];
  let breaks: readonly Break[] | undefined;
  // A shard can be down for days. An index adds nothing to a later one with the same references.
  const seen = new Set<string>();
  for (const { name, isFull, last, firstTime, lastTime, references } of entries.toReversed()) {
    if (isFull || !isLater(last, lastTime) || firstTime > until || seen.has(references)) continue;
    if (lastTime <= until) seen.add(references);
    const { marks, trend } = await archive.readIndex(name);
    all.push(...marks.filter(({ sequence, time }) => isLater(sequence, time) && time <= until));
    breaks ??= trend.breaks;
  }
  return { marks: selectMarks(all), breaks: breaks ?? [] };
}

function isWithin({ firstTime, lastTime }: IndexEntry, time: number): boolean {
  return firstTime <= time && time <= lastTime;
}

function isSameHistory(a: Mark, b: Mark): boolean {
  return a.shard === b.shard && a.replicationId === b.replicationId;
}

function isAhead(a: Mark, b: Mark): boolean {
  return isSameHistory(a, b) && a.offset > getMasterOffset(b);
}

function isAnyAhead(a: FoundMarks, b: FoundMarks): boolean {
  return a.marks.some((mark) => b.marks.some((other) => isAhead(mark, other)));
}

function listWarnings({ sequence, marks, newer, breaks }: Omit<Selection, 'warnings'>): string[] {
  return [
    ...newer.map(
      (data) =>
        `this point leaves out newer data of ${describeShard(data)}, which was archived for another ${formatDuration(data.newerByMs)} while other shards were not. To take each shard's newest data, pass options.allowStale`,
    ),
    ...marks
      .filter((mark) => mark.sequence !== sequence)
      .map(
        (mark) =>
          `the data of ${describeShard(mark)} is ${formatDuration(sequence - mark.sequence)} older than the rest, from ${formatTime(mark.time)}. What moved between shards since then can be missing or duplicated, and transactions can be half applied`,
      ),
    ...breaks.map((one) => `this point comes after a break: ${describeBreak(one)}. ${offer(one)}`),
    ...listMasterWarnings(marks),
  ];
}

/** Returns the warnings about the marks' masters, which apply however the marks were selected. */
export function listMasterWarnings(marks: readonly Mark[]): string[] {
  return [
    ...(marks.length > 1 && marks.some(({ isSkewed }) => isSkewed)
      ? [
          'the archiver could not sample the masters at one instant, so this point can have a write and lack an earlier one on another shard',
        ]
      : []),
    ...(marks.some(({ hasVectorWrites }) => hasVectorWrites)
      ? [
          'elements of vector sets can have outdated values. Redis 8 does not replicate a VADD that updates an element, so this point has such updates only up to its last snapshot of a master',
        ]
      : []),
    ...marks
      .filter(({ time, serverTime }) => Math.abs(serverTime - time) > CLOCK_SKEW_MAX_MS)
      .map(
        (mark) =>
          `the master of ${describeShard(mark)} had the time ${formatTime(mark.serverTime)}, unlike the other servers, so its keys can have wrong expiry times. To give them the TTLs that they had, pass options.ttl remaining`,
      ),
  ];
}

function describeShard({ shard, slots }: Pick<Mark, 'shard' | 'slots'>): string {
  return `shard ${shard} (slots ${formatRanges(slots)})`;
}

/**
 * Throws if a missing index may have a point that is closer to the request, unless older data is accepted. Without this
 * check, it would look like a gap, or silently give older data.
 * @returns Warnings.
 */
async function checkForLostIndex(
  archive: Archive,
  entries: readonly IndexEntry[],
  point: Mark | undefined,
  { at, canMix }: { readonly at: number | null; readonly canMix: boolean },
): Promise<string[]> {
  if (at !== null && entries.some((entry) => entry.isFull && isWithin(entry, at))) return [];
  const [after, until] = [point?.sequence ?? -1, at ?? Infinity];
  const end =
    entries.find(({ last, firstTime }) => last > after && firstTime > until)?.last ?? Infinity;
  const starts = listChainStarts(entries).filter(({ last }) => last > after && last <= end);
  const warnings: string[] = [];
  for (const { object, message } of await findLostIndexes(archive, entries, starts)) {
    const lost = parseIndexName(object);
    if (lost === null && end === Infinity) warnings.push(`newer points may be lost: ${message}`);
    if (lost === null || lost.last <= after || lost.last >= end) continue;
    const { run, ordinal, firstTime } = lost;
    const isAlone =
      ordinal === 0 || entries.some((e) => e.run === run && e.ordinal === ordinal - 1);
    if (isAlone && firstTime > until) continue;
    const problem = `${message}, so points up to ${formatTime(lost.lastTime)} are lost`;
    if (point === undefined) throw new BackupError('DAMAGED', problem);
    const advice = `For the last point before them, pass options.at ${formatTime(point.time)}`;
    if (!canMix) throw new BackupError('DAMAGED', `${problem}. ${advice}`);
    warnings.push(problem);
  }
  return warnings;
}

function checkAge(time: number, later: readonly Mark[], at: number): void {
  if (at - time <= GAP_MS) return;
  const slots = findMissingSlots(later.filter((mark) => at - mark.time <= GAP_MS));
  throw new BackupError(
    'STALE',
    `the backup has a gap at ${formatTime(at)}: the data of slots ${formatRanges(slots.length > 0 ? slots : ALL_SLOTS)} is up to ${formatDuration(at - time)} older. For the last point before it, pass options.at ${formatTime(time)}. To take each shard's newest data before that time, pass options.allowStale`,
  );
}
