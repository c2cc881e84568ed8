import type { Buffer } from 'node:buffer';

import { intersectRanges, type SlotRanges } from '@undermoon/slots';
import { getDatabaseSlot } from '@undermoon/slots/internal';

import { SlotStops, type FoundWrite } from './slot-stops.ts';
import { describeKeySet, KeySet, TouchedKeys } from './touched-keys.ts';
import { isDeletion, type WriteFilter } from './write-filter.ts';
import { BackupError } from '../errors.ts';

/** Function libraries are restored with this slot. */
const FUNCTION_SLOTS: SlotRanges = [[0, 0]];
const OTHER_KEYS_MAX = 1_000_000;

/** Collects the keys that some writes have changed, and where each shard must stop to have them as they were before. */
export class UndoCollector {
  readonly stops: SlotStops = new SlotStops();
  readonly touched: TouchedKeys = new TouchedKeys();
  readonly #filter: WriteFilter;
  /** The keys that other writes have changed since their shard's stop. */
  readonly #others = new KeySet();
  /** Those of them that are restored, and so lose that change. */
  readonly #outdated = new KeySet();

  constructor(filter: WriteFilter) {
    this.#filter = filter;
  }

  /**
   * Adds a write that is undone.
   * @throws BackupError REFUSED if its keys are unknown, because a wrong guess would overwrite an unrelated key
   */
  add(found: FoundWrite): void {
    const { write, interval } = found;
    const { command, database } = write;
    if (write.hasGuessedKeys === true) {
      const message = `cannot undo ${command}: the keys of that command are unknown. Name them with options.match instead of options.touched`;
      throw new BackupError('REFUSED', message);
    }
    const keys = this.#filter.selectKeys(write, interval.mark.shard);
    if (keys === null) return;
    if (command === 'FUNCTION') {
      this.touched.hasFunctions = true;
      this.stops.addRanges(found, intersectRanges(write.slots, FUNCTION_SLOTS));
    } else if (keys.length === 0 || database === null) this.#addFlush(found);
    else for (const key of keys) this.#addKey(found, database, key);
  }

  /** Adds a write that is not undone. */
  addOther({ write, interval }: FoundWrite): void {
    const { database } = write;
    const { shard } = interval.mark;
    if (database === null || this.#others.size >= OTHER_KEYS_MAX) return;
    for (const key of this.#filter.selectKeys(write, shard) ?? []) {
      const isAfterStop = this.stops.hasStopped(shard, write.placement.getKeySlot(key, database));
      if (isAfterStop && !this.touched.named.has(database, key)) this.#others.add(database, key);
    }
  }

  listWarnings(): string[] {
    const isUnknown = this.#others.size >= OTHER_KEYS_MAX;
    if (this.#outdated.size === 0 && !isUnknown) return [];
    const keys = isUnknown ? 'some keys' : describeKeySet(this.#outdated);
    return [
      `each shard stops before the first of the writes, so the result ${isUnknown ? 'may lack' : 'lacks'} changes that were made between them to ${keys}. To get those, undo the write to such a key on its own`,
    ];
  }

  #addKey(found: FoundWrite, database: number, key: Buffer): void {
    const { named, created } = this.touched;
    if (named.has(database, key)) return;
    named.add(database, key);
    if (!isDeletion(found.write.command)) created.add(database, key);
    if (this.#others.has(database, key)) this.#outdated.add(database, key);
    this.stops.add(found, found.write.placement.getKeySlot(key, database), true);
  }

  #addFlush(found: FoundWrite): void {
    const { database, slots: owned } = found.write;
    const slot = getDatabaseSlot(database ?? 0);
    const slots: SlotRanges = database === null || database === 0 ? owned : [[slot, slot]];
    this.touched.addFlush(database, slots);
    this.stops.addRanges(found, slots);
  }
}
