/** Slots from `start` to before `end` with the same value. */
export interface SlotRun {
  readonly start: number;
  readonly end: number;
  readonly value: number;
}

const CHANGES_TRACKED_MAX = 32;

const known = new WeakMap<Int16Array, readonly SlotRun[]>();

/**
 * The runs of equal values in the slots of a routing table, which must not change any more. They are remembered, because
 * clients wait while a routing table is made, and a loop over 16,384 slots takes milliseconds where that is rarely done.
 */
export function runsOf(slots: Int16Array): readonly SlotRun[] {
  const found = known.get(slots) ?? findRuns(slots);
  known.set(slots, found);
  return found;
}

/** A copy of the slots of a routing table with other values. */
export function withValues(slots: Int16Array, valueOf: (value: number) => number): Int16Array {
  const runs = joined(runsOf(slots).map((run) => ({ ...run, value: valueOf(run.value) })));
  const changed = new Int16Array(slots.length);
  for (const { start, end, value } of runs) changed.fill(value, start, end);
  known.set(changed, runs);
  return changed;
}

/** A copy of the slots of a routing table with the values of `changes`. Where these overlap, the later one counts. */
export function withRuns(slots: Int16Array, changes: readonly SlotRun[]): Int16Array {
  const changed = slots.slice();
  for (const { start, end, value } of changes) changed.fill(value, start, end);
  // With many changes it is quicker to look at all slots, if anybody wants to know.
  if (changes.length <= CHANGES_TRACKED_MAX) {
    known.set(changed, changes.reduce(withRun, runsOf(slots)));
  }
  return changed;
}

function withRun(runs: readonly SlotRun[], change: SlotRun): readonly SlotRun[] {
  const { start, end } = change;
  if (start >= end) return runs;
  const before = runs.filter((run) => run.start < start);
  const after = runs.filter((run) => run.end > end);
  return joined([
    ...before.map((run) => ({ ...run, end: Math.min(run.end, start) })),
    change,
    ...after.map((run) => ({ ...run, start: Math.max(run.start, end) })),
  ]);
}

/** Makes one run of neighbours with the same value. */
function joined(runs: readonly SlotRun[]): readonly SlotRun[] {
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
