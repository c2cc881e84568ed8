import {
  databaseKeySlot,
  listSlots,
  subtractRanges,
  unionRanges,
  type SlotRanges,
} from '@undermoon/slots';

import type { Archive } from '../archive/archive.ts';
import { ALL_SLOTS } from '../archive/periods.ts';
import { BackupError } from '../errors.ts';
import type { Progress } from '../progress.ts';
import { toRanges } from '../restore/key-filter.ts';
import { FanOuts, TENANT_PAUSE_MAX_MS, type FanOut } from './fan-outs.ts';
import { isAt, type Position } from './position.ts';
import { scanLog, type Batch } from './scan-log.ts';
import type { FoundWrite } from './slot-stops.ts';
import type { WriteFilter } from './write-filter.ts';

interface WriteRange {
  readonly first: Position;
  readonly last: Position;
  /** Selects among the writes after the first. */
  readonly filter: WriteFilter;
  /** Called for each selected write, and for each part of a selected flush. */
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
  /** True if a failover has lost a selected write. */
  readonly isDiscarded: boolean;
}

/**
 * Finds the writes from one position through another again, in the order in which `searchLog` lists them.
 * @throws BackupError NOT_COVERED, INVALID_ARGUMENT, or an error of `Archive.read`
 */
export async function findWrites(archive: Archive, range: WriteRange): Promise<Surroundings> {
  const finder = new WriteFinder(range);
  const batches = scanLog(archive, await archive.listIndexes(), {
    from: range.first.sequence,
    getEnd: () => Math.max(range.last.sequence, finder.lastSequence) + TENANT_PAUSE_MAX_MS,
    names: null,
    hasValues: false,
    onProgress: range.onProgress,
  });
  for await (const batch of batches) finder.add(batch);
  return finder.finish(archive.store.location);
}

class WriteFinder {
  /** The round of the last selected write. */
  lastSequence = 0;
  readonly #range: WriteRange;
  readonly #fanOuts = new FanOuts();
  readonly #selected = new WeakSet<FanOut>();
  /** A position can name a later part of a flush. */
  readonly #earlierParts = new WeakMap<FanOut, FoundWrite[]>();
  readonly #writtenSlots = new Map<number, Set<number>>();
  /** The end of each interval. */
  readonly #ends: Batch[] = [];
  #first: FoundWrite | null = null;
  #isLastFound = false;
  #isDiscarded = false;

  constructor(range: WriteRange) {
    this.#range = range;
  }

  add(batch: Batch): void {
    const { interval, writes, damage } = batch;
    const { first, last, filter, onOther } = this.#range;
    // A replay needs an earlier object only if no snapshot follows it, and then fails itself.
    if (damage && (this.#first !== null || interval.mark.sequence >= first.sequence)) throw damage;
    if (writes.length === 0) this.#ends.push(batch);
    for (const write of writes) {
      const found = { interval, write };
      const fanOut = this.#fanOuts.join(interval, write, filter.getCommand(write));
      const isInRange = this.#first !== null && !this.#isLastFound;
      if (this.#first === null && isAt(write, first)) {
        for (const part of (fanOut && this.#earlierParts.get(fanOut)) ?? [])
          this.#select(part, fanOut);
        this.#select(found, fanOut);
      } else if (
        (fanOut !== null && this.#selected.has(fanOut)) ||
        (isInRange && filter.select(write, interval.mark.shard) !== null)
      ) {
        this.#select(found, fanOut);
      } else {
        this.#noteSlots(found);
        if (this.#first !== null) onOther(found);
        else if (fanOut !== null) this.#noteEarlierPart(found, fanOut);
      }
      this.#isLastFound ||= this.#first !== null && isAt(write, last);
    }
  }

  finish(location: string): Surroundings {
    const first = this.#first;
    if (first === null) {
      const message = `${location} has no write at the position options.before. It may have expired, or belong to another archive; "undermoon backup log" shows the positions`;
      throw new BackupError('NOT_COVERED', message);
    }
    if (!this.#isLastFound) {
      const message = 'options.through: expected the position of a write after options.before';
      throw new BackupError('INVALID_ARGUMENT', message);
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
      isDiscarded: this.#isDiscarded,
    };
  }

  #select(found: FoundWrite, fanOut: FanOut | null): void {
    this.#first ??= found;
    this.#isDiscarded ||= found.write.isDiscarded;
    this.lastSequence = found.interval.mark.sequence;
    if (fanOut !== null) this.#selected.add(fanOut);
    this.#range.onSelected(found);
  }

  #noteEarlierPart(found: FoundWrite, fanOut: FanOut): void {
    const parts = this.#earlierParts.get(fanOut) ?? [];
    parts.push(found);
    this.#earlierParts.set(fanOut, parts);
  }

  #noteSlots({ interval: { mark }, write }: FoundWrite): void {
    if (mark.sequence > (this.#first?.interval.mark.sequence ?? Infinity)) return;
    const keys = this.#range.filter.selectKeys(write, mark.shard);
    if (keys === null) return;
    const slots = this.#writtenSlots.get(mark.sequence) ?? new Set<number>();
    this.#writtenSlots.set(mark.sequence, slots);
    for (const key of keys) slots.add(databaseKeySlot(write.database ?? 0, key));
    if (keys.length === 0) for (const slot of listSlots(write.slots)) slots.add(slot);
  }
}
