/** The consecutive slots `[start, end)` that have the same value. */
export interface SlotRun {
  readonly start: number;
  readonly end: number;
  readonly value: number;
}

const CHANGES_TRACKED_MAX = 32;

const runCache = new WeakMap<Int16Array, readonly SlotRun[]>();

/**
 * Returns the runs of equal values in a slot array, which must not be modified afterwards. The result is cached,
 * because clients are blocked while a routing table is built, and an unoptimized loop over 16,384 slots takes
 * milliseconds.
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
  // With many changes, it is faster to rescan all slots on demand.
  if (changes.length <= CHANGES_TRACKED_MAX) {
    runCache.set(changed, changes.reduce(withRun, getSlotRuns(slots)));
  }
  return changed;
}

function withRun(runs: readonly SlotRun[], change: SlotRun): readonly SlotRun[] {
  const { start, end } = change;
  if (start >= end) return runs;
  const before = runs.filter((run) => run.start < start);
  const after = runs.filter((run) => run.end > end);
  return mergeAdjacent([
    ...before.map((run) => ({ ...run, end: Math.min(run.end, start) })),
    change,
    ...after.map((run) => ({ ...run, start: Math.max(run.start, end) })),
  ]);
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
  let start = 0;
  let value = slots[0] ?? 0;
  for (let slot = 1; slot <= slots.length; slot++) {
    const next = slots[slot];
    if (next === value) continue;
    runs.push({ start, end: slot, value });
    start = slot;
    value = next ?? 0;
  }
  return runs;
}
