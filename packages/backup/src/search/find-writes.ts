import { listSlots, subtractRanges, unionRanges, type SlotRanges } from '@undermoon/slots';

import type { Archive } from '../archive/archive.ts';
import type { Mark } from '../archive/layout.ts';
import { ALL_SLOTS } from '../archive/rounds.ts';
import { BackupError } from '../errors.ts';
import type { Progress } from '../progress.ts';
import { toRanges } from '../archive/key-filter.ts';
import { FanOuts, TENANT_PAUSE_MAX_MS, type FanOut } from './fan-outs.ts';
import { isAt, type Position } from './position.ts';
import { listForScan, scanLog, type Batch } from './scan-log.ts';
import type { FoundWrite } from './slot-stops.ts';
import type { WriteFilter } from './write-filter.ts';

/** A flush that takes longer is still found, but with fewer marks. */
const FLUSH_MAX_MS = 3_600_000;

interface WriteQuery {
  readonly first: Position;
  readonly filter: WriteFilter;
  /** Called for the write, or for each part of a flush. */
  readonly onSelected: (found: FoundWrite) => void;
  /** Called for the other writes from the first on. */
  readonly onOther: (found: FoundWrite) => void;
  readonly onProgress?: ((progress: Progress) => void) | undefined;
}

/** What else the log showed about the time of some writes. */
export interface Surroundings {
  /** The first write, or the first part of its flush. */
  readonly first: FoundWrite;
  /** The slots whose log is missing for some of that time. */
  readonly missingSlots: SlotRanges;
  /** The slots with keys that were written in the round of the first write. */
  readonly writtenSlots: SlotRanges;
  /** The points before the first write, oldest first. */
  readonly points: readonly (readonly Mark[])[];
  /** The marks from the round of the first write on, oldest first. */
  readonly laterMarks: readonly Mark[];
  /** True if a failover has lost a selected write. */
  readonly isDiscarded: boolean;
}

/**
 * Finds the write at a position again, with the other parts of its command.
 * @throws BackupError NOT_COVERED, or an error of `Archive.read`
 */
export async function findWrites(archive: Archive, query: WriteQuery): Promise<Surroundings> {
  const finder = new WriteFinder(query);
  const { sequence } = query.first;
  const indexes = await listForScan(archive, 'sequence', [sequence, sequence + FLUSH_MAX_MS]);
  const batches = scanLog(archive, indexes, {
    from: query.first.sequence,
    getEnd: () => Math.max(query.first.sequence, finder.lastSequence) + TENANT_PAUSE_MAX_MS,
    names: null,
    hasValues: false,
    onProgress: query.onProgress,
  });
  for await (const batch of batches) finder.add(batch);
  return finder.finish(archive.store.location);
}

class WriteFinder {
  /** The round of the last selected write. */
  lastSequence = 0;
  readonly #query: WriteQuery;
  readonly #fanOuts = new FanOuts();
  readonly #selected = new WeakSet<FanOut>();
  /** A position can name a later part of a flush. */
  readonly #earlierParts = new WeakMap<FanOut, FoundWrite[]>();
  readonly #writtenSlots = new Map<number, Set<number>>();
  /** The end of each interval. */
  readonly #ends: Batch[] = [];
  #first: FoundWrite | null = null;
  #isDiscarded = false;

  constructor(query: WriteQuery) {
    this.#query = query;
  }

  add(batch: Batch): void {
    const { interval, writes, damage } = batch;
    const { first, filter, onOther } = this.#query;
    // A replay needs an earlier object only if no snapshot follows it, and then fails itself.
    if (damage && (this.#first !== null || interval.mark.sequence >= first.sequence)) throw damage;
    if (writes.length === 0) this.#ends.push(batch);
    for (const write of writes) {
      const found = { interval, write };
      const fanOut = this.#fanOuts.join(interval, write, filter.getCommand(write));
      if (this.#first === null && isAt(write, first)) {
        for (const part of (fanOut && this.#earlierParts.get(fanOut)) ?? [])
          this.#select(part, fanOut);
        this.#select(found, fanOut);
      } else if (fanOut !== null && this.#selected.has(fanOut)) {
        this.#select(found, fanOut);
      } else {
        this.#noteSlots(found);
        if (this.#first !== null) onOther(found);
        else if (fanOut !== null) this.#noteEarlierPart(found, fanOut);
      }
    }
  }

  finish(location: string): Surroundings {
    const first = this.#first;
    if (first === null) {
      const message = `${location} has no write at the position options.before. It may have expired, or belong to another archive; "undermoon backup log" shows the positions`;
      throw new BackupError('NOT_COVERED', message);
    }
    const { sequence } = first.interval.mark;
    let [missingSlots, unmarked]: [SlotRanges, SlotRanges] = [[], ALL_SLOTS];
    // The other parts of a flush can be in the next round.
    const end = this.lastSequence + (first.write.keys.length === 0 ? 1 : 0);
    for (const { interval, missingSlots: slots } of this.#ends) {
      const { previous, mark } = interval;
      if (mark.sequence >= end) unmarked = subtractRanges(unmarked, mark.slots);
      if (mark.sequence >= sequence && previous.sequence < end)
        missingSlots = unionRanges(missingSlots, slots);
    }
    return {
      first,
      missingSlots: unionRanges(missingSlots, unmarked),
      writtenSlots: toRanges(this.#writtenSlots.get(sequence) ?? []),
      points: [...new Set(this.#ends.map(({ interval }) => interval.owners))].filter((marks) =>
        marks.every((mark) => mark.sequence === marks[0]?.sequence && mark.sequence < sequence),
      ),
      laterMarks: this.#ends
        .map(({ interval }) => interval.mark)
        .filter((mark) => mark.sequence >= sequence),
      isDiscarded: this.#isDiscarded,
    };
  }

  #select(found: FoundWrite, fanOut: FanOut | null): void {
    this.#first ??= found;
    this.#isDiscarded ||= found.write.isDiscarded;
    this.lastSequence = found.interval.mark.sequence;
    if (fanOut !== null) this.#selected.add(fanOut);
    this.#query.onSelected(found);
  }

  #noteEarlierPart(found: FoundWrite, fanOut: FanOut): void {
    const parts = this.#earlierParts.get(fanOut) ?? [];
    parts.push(found);
    this.#earlierParts.set(fanOut, parts);
  }

  #noteSlots({ interval: { mark }, write }: FoundWrite): void {
    if (mark.sequence > (this.#first?.interval.mark.sequence ?? Infinity)) return;
    const keys = this.#query.filter.selectKeys(write, mark.shard);
    if (keys === null) return;
    const slots = this.#writtenSlots.get(mark.sequence) ?? new Set<number>();
    this.#writtenSlots.set(mark.sequence, slots);
    for (const key of keys) slots.add(write.placement.getKeySlot(key, write.database ?? 0));
    if (keys.length === 0) for (const slot of listSlots(write.slots)) slots.add(slot);
  }
}
