import { Buffer } from 'node:buffer';
import { getOrCreate } from '@undermoon/runtime';
import type { SlotRanges } from '@undermoon/slots';

/** The consecutive slots `[start, end)` that have the same value. */
export interface SlotRun {
  readonly start: number;
  readonly end: number;
  readonly value: number;
}

const runCache = new WeakMap<Int16Array, readonly SlotRun[]>();

/**
 * Returns the runs of equal values in a slot array, which must not be modified afterwards. The result is cached.
 */
export function getSlotRuns(slots: Int16Array): readonly SlotRun[] {
  const found = runCache.get(slots) ?? findRuns(slots);
  runCache.set(slots, found);
  return found;
}

/** Returns a copy of a slot array with every value mapped. */
export function withValues(slots: Int16Array, mapValue: (value: number) => number): Int16Array {
  const runs = mergeAdjacent(
    getSlotRuns(slots).map((run) => ({ ...run, value: mapValue(run.value) })),
  );
  const changed = new Int16Array(slots.length);
  for (const { start, end, value } of runs) changed.fill(value, start, end);
  runCache.set(changed, runs);
  return changed;
}

/** Returns a copy of a slot array with `changes` applied. Where changes overlap, the last one wins. */
export function withRuns(slots: Int16Array, changes: readonly SlotRun[]): Int16Array {
  const changed = slots.slice();
  for (const { start, end, value } of changes) changed.fill(value, start, end);
  return changed;
}

/** Assigns `value` to those slots in `[start, end)` that are still `free`. Returns `true` if there were any. */
export function fillFree(slots: Int16Array, { start, end, value }: SlotRun, free: number): boolean {
  const range = slots.subarray(start, end);
  const first = range.indexOf(free);
  for (let at = first; at >= 0;) {
    const next = findRunEnd(range, at);
    range.fill(value, at, next);
    at = range.indexOf(free, next);
  }
  return first >= 0;
}

/**
 * Identifies the shard of each slot by that shard's first slot, or by -1 if it is in none. A shard whose slots have
 * several owners, as in a handover, counts as one shard per owner.
 */
export function indexShards(owners: Int16Array, shards: readonly SlotRanges[]): Int16Array {
  const index = new Int16Array(owners.length).fill(-1);
  for (const ranges of shards) {
    const firstByOwner = new Map<number, number>();
    for (const [first, last] of ranges) {
      for (const { start, end, value } of findRuns(owners.subarray(first, last + 1))) {
        const shard = getOrCreate(firstByOwner, value, () => first + start);
        index.fill(shard, first + start, first + end);
      }
    }
  }
  return index;
}

/** Merges adjacent runs that have the same value. */
function mergeAdjacent(runs: readonly SlotRun[]): readonly SlotRun[] {
  const result: SlotRun[] = [];
  for (const run of runs) {
    const last = result.at(-1);
    if (last?.value === run.value) result[result.length - 1] = { ...last, end: run.end };
    else result.push(run);
  }
  return result;
}

function findRuns(slots: Int16Array): SlotRun[] {
  const runs: SlotRun[] = [];
  for (let start = 0, end = 0; start < slots.length; start = end) {
    end = findRunEnd(slots, start);
    runs.push({ start, end, value: slots[start] ?? 0 });
  }
  return runs;
}

/**
 * Returns the first index after `start` that has another value, or the array's length.
 *
 * Clients wait while a routing table is built, and that happens too rarely for the code to be optimized: a loop over
 * all slots takes milliseconds. So this is a binary search with native comparisons. All values in a range are equal
 * exactly if the range equals itself shifted by one slot, which is two bytes.
 */
function findRunEnd(slots: Int16Array, start: number): number {
  if (slots[start + 1] !== slots[start]) return start + 1;
  const bytes = Buffer.from(slots.buffer, slots.byteOffset, slots.byteLength);
  // `last` is known to be in the run, and `limit` to be beyond it.
  let last = start;
  for (let limit = slots.length, probe = limit - 1; probe > last; probe = (last + limit) >> 1) {
    const isSame =
      slots[probe] === slots[start] &&
      bytes.compare(bytes, 2 * last, 2 * probe, 2 * last + 2, 2 * probe + 2) === 0;
    if (isSame) last = probe;
    else limit = probe;
  }
  return last + 1;
}
