import { getKeyPlacement } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import { intersectRanges, subtractRanges, unionRanges, type SlotRanges } from '@undermoon/slots';

import {
  getMetadataBytes,
  isDamage,
  isUnreadable,
  readAhead,
  type Archive,
} from '../archive/archive.ts';
import { listOutline } from '../archive/catalog.ts';
import { loadDeltas } from '../archive/deltas.ts';
import type { Index, IndexEntry, Mark } from '../archive/layout.ts';
import { listRounds } from '../archive/rounds.ts';
import { selectMarks } from '../archive/select-point.ts';
import { BackupError, type ObjectError } from '../errors.ts';
import { hasSamePrefixes, pickPrefixes } from '../prefix-rules.ts';
import type { Progress } from '../progress.ts';
import {
  CommandDecoder,
  type DecoderOptions,
  type MarkedState,
  type Write,
} from './command-decoder.ts';
import { PrefixMoves } from './prefix-moves.ts';
import { openShardLogs, type Shard, type ShardLog } from './shard-log.ts';

/** A shard's log between two marks. */
export interface Interval {
  /** The newest mark of each slot before this round. */
  readonly owners: readonly Mark[];
  /** The one of those that the interval starts with. */
  readonly previous: Mark;
  /** It has no slots if the shard has left the cluster. */
  readonly mark: Mark;
}

/** A part of an interval. */
export interface Batch {
  readonly interval: Interval;
  readonly writes: readonly Write[];
  /** The slots that may have had other writes, which the archive lacks. */
  readonly missingSlots: SlotRanges;
  /** Set if that is because of a missing or unreadable object. The scan continues after it. */
  readonly damage?: ObjectError | undefined;
}

interface ScanOptions extends DecoderOptions {
  /** The sequence of the first round that is needed. */
  readonly from: number;
  /** The scan ends once each slot has a mark after this sequence. It is called again for each round. */
  readonly getEnd: () => number;
  readonly onProgress?: ((progress: Progress) => void) | undefined;
}

/** A scan starts this early, to find the start of a flush that was still running. */
const LOOKBACK_MS = 60_000;

/** Lists the indexes and deltas for a scan between two times, or two sequences. Elsewhere, they may be an outline. */
export async function listForScan(
  archive: Archive,
  unit: 'time' | 'sequence',
  [from, to]: readonly [number, number],
): Promise<IndexEntry[]> {
  const stored = await listOutline(archive, ({ first, last, firstTime, lastTime }) => {
    const [start, end] = unit === 'time' ? [firstTime, lastTime] : [first, last];
    return end >= from - 2 * LOOKBACK_MS && start <= to + LOOKBACK_MS;
  });
  return stored.concat(await loadDeltas(archive, stored.at(-1)?.last ?? 0));
}

/**
 * Visits the marks in order, so each write is found at the first mark that includes it.
 * @param indexes Must be listed before this call, because a running archiver stores them after the logs.
 * @throws BackupError NOT_COVERED, or an error of `Archive.read`
 */
export async function* scanLog(
  archive: Archive,
  indexes: readonly IndexEntry[],
  options: ScanOptions,
): AsyncGenerator<Batch> {
  const start = await findStart(archive, indexes, options.from - LOOKBACK_MS);
  let owners: readonly Mark[] = start.marks;
  const { logs, errors } = await openShardLogs(archive, start.sequence - LOOKBACK_MS);
  const getLog = ({ timeline }: Mark): ShardLog => {
    const log = logs.get(timeline);
    if (log === undefined)
      throw errors.get(timeline) ?? archive.createMissingError(`timelines/${timeline}`);
    return log;
  };
  for (const mark of owners) passMark(getLog(mark), mark);
  const decoder = new CommandDecoder(options);
  let moves: PrefixMoves | null = null;
  let [doneBytes, estimate] = [0, 0];
  for (const log of new Set(logs.values())) estimate += log.countBytes(options.getEnd());
  for await (const round of readRounds(archive, indexes, start.sequence)) {
    const [first] = round;
    if (first === undefined || owners.every(({ sequence }) => sequence > options.getEnd())) return;
    // The owners are newest first. A shard that has no mark in this round needs the moves later.
    if (!hasSamePrefixes(owners[0] ?? first, first))
      moves = await findMoves(archive, owners, round);
    const nextOwners = selectMarks([...round, ...owners]);
    const shards = new Set([...round, ...nextOwners].map((mark) => getLog(mark).shard));
    // A shard that has handed over its last slots gets no more marks, but its log has the writes until the handover.
    for (const previous of owners.filter((mark) => !shards.has(getLog(mark).shard))) {
      const { sequence, time } = first;
      const offset = getLog(previous).findOffsetAfter(sequence);
      const { keyPrefixes: _, ...rest } = previous;
      const mark = { ...rest, ...pickPrefixes(first), sequence, time, offset, slots: [] };
      yield* scanInterval({ owners, previous, mark });
      getLog(mark).shard.clientSlots = [];
    }
    for (const mark of round) {
      const previous =
        owners.findLast(({ slots }) => intersectRanges(slots, mark.slots).length > 0) ?? mark;
      yield* scanInterval({ owners, previous, mark });
      dropHandedOverSlots(getLog(mark).shard, mark, nextOwners);
    }
    owners = nextOwners;
    if (owners.every((mark) => hasSamePrefixes(mark, first))) moves = null;
  }

  async function* scanInterval(interval: Interval): AsyncGenerator<Batch> {
    const { previous, mark } = interval;
    const log = getLog(mark);
    const { shard } = log;
    // The same shard has a new replication ID, as after a restart.
    let isIncomplete = previous.shard === mark.shard && getLog(previous).shard !== shard;
    if (isIncomplete && shard.clientSlots.length === 0) shard.clientSlots = mark.slots;
    const marked = describeMarks(previous, mark);
    let damage: ObjectError | undefined;
    for await (const piece of log.readTo(mark.offset)) {
      if (piece === null || isUnreadable(piece)) {
        damage ??= piece ?? undefined;
        isIncomplete = true;
        shard.transaction = null;
        continue;
      }
      const writes = decoder.decode(piece, shard, marked).filter((one) => moves?.has(one) !== true);
      yield { interval, writes, missingSlots: [] };
      doneBytes += piece.bytes.length;
      const totalBytes = Math.max(estimate, doneBytes);
      options.onProgress?.({ phase: 'search', doneBytes, totalBytes });
    }
    const missingSlots = subtractRanges(mark.slots, isIncomplete ? [] : shard.clientSlots);
    passMark(log, mark);
    yield { interval, writes: [], missingSlots, damage };
  }
}

function describeMarks(previous: Mark, mark: Mark): MarkedState {
  const before = getKeyPlacement(previous);
  const isSame = hasSamePrefixes(previous, mark);
  return { nextSlots: mark.slots, placements: isSame ? [before] : [before, getKeyPlacement(mark)] };
}

/** Reads ahead, from the last marks before a change of the prefixes to the first round after it. */
async function findMoves(
  archive: Archive,
  owners: readonly Mark[],
  round: readonly Mark[],
): Promise<PrefixMoves> {
  const [newest, first] = [requireDefined(owners[0]), requireDefined(round[0])];
  const moves = new PrefixMoves(getKeyPlacement(newest), getKeyPlacement(first));
  const since = Math.min(...owners.map(({ sequence }) => sequence)) - LOOKBACK_MS;
  const { logs } = await openShardLogs(archive, since);
  const decoder = new CommandDecoder({ names: null, hasValues: false });
  for (const owner of owners) {
    const log = logs.get(owner.timeline);
    if (log !== undefined) passMark(log, owner);
  }
  const unmarked = owners.filter(({ shard }) => !round.some((mark) => mark.shard === shard));
  for (const mark of [...round, ...unmarked]) {
    // The scan itself reports what is unreadable.
    const log = logs.get(mark.timeline);
    if (log === undefined) continue;
    const marked = { ...describeMarks(newest, first), nextSlots: mark.slots };
    const end = unmarked.includes(mark) ? log.findOffsetAfter(first.sequence) : mark.offset;
    for await (const piece of log.readTo(end)) {
      if (piece === null || isUnreadable(piece)) continue;
      for (const write of decoder.decode(piece, log.shard, marked)) moves.add(write);
    }
  }
  return moves;
}

/** Returns the newest point at or before a sequence, or else the oldest one. */
async function findStart(
  archive: Archive,
  indexes: readonly IndexEntry[],
  from: number,
): Promise<{ sequence: number; marks: Mark[] }> {
  const full = indexes.filter(({ isFull }) => isFull).toSorted((a, b) => a.first - b.first);
  const earlier = full.filter(({ first }) => first <= from).toReversed();
  for (const entry of [...earlier, ...full.slice(earlier.length)]) {
    const marks = (await readIntactIndex(archive, entry))?.marks;
    if (marks === undefined) continue;
    const sequence = marks.findLast((mark) => mark.sequence <= from)?.sequence ?? entry.first;
    return { sequence, marks: marks.filter((mark) => mark.sequence === sequence) };
  }
  throw new BackupError('NOT_COVERED', `${archive.store.location} has no intact point`);
}

/** Without an index, its writes are found at the next marks. */
function readIntactIndex(archive: Archive, { name }: IndexEntry): Promise<Index | null> {
  return archive.readIndex(name).catch((error: unknown) => {
    if (!isDamage(error)) throw error;
    return null;
  });
}

function passMark(log: ShardLog, mark: Mark): void {
  log.skipTo(mark.offset);
  log.shard.clientSlots = unionRanges(log.shard.clientSlots, mark.slots);
  log.shard.markedSlots = unionRanges(log.shard.markedSlots, mark.slots);
}

/** A source's log shows only the cleanup after a handover, which comes later, and never for a slot without keys. */
function dropHandedOverSlots(shard: Shard, mark: Mark, owners: readonly Mark[]): void {
  for (const owner of owners) {
    const lost = owner.shard === mark.shard ? [] : intersectRanges(shard.markedSlots, owner.slots);
    if (lost.length === 0) continue;
    shard.markedSlots = subtractRanges(shard.markedSlots, lost);
    shard.clientSlots = subtractRanges(shard.clientSlots, lost);
  }
}

/** Yields the rounds after a sequence in order, although the indexes of two archivers can overlap. */
async function* readRounds(
  archive: Archive,
  all: readonly IndexEntry[],
  after: number,
): AsyncGenerator<Mark[]> {
  const indexes = all.filter(({ last }) => last > after).toSorted((a, b) => a.first - b.first);
  let pending: Mark[] = [];
  let count = 0;
  const contents = readAhead(indexes, (entry) => readIntactIndex(archive, entry), getMetadataBytes);
  for await (const index of contents) {
    const next = indexes[++count]?.first ?? Infinity;
    const marks = pending.concat(index?.marks ?? []).toSorted((a, b) => a.sequence - b.sequence);
    const ready = marks.filter(({ sequence }) => sequence > after && sequence < next);
    pending = marks.filter(({ sequence }) => sequence >= next);
    yield* listRounds(ready);
  }
}
