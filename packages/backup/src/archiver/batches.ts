import type { Trend } from '../archive/breaks.ts';
import type { Mark } from '../archive/layout.ts';
import { isContinuous } from '../archive/rounds.ts';

/** Rounds that one index or delta can have, with what its name says about them. */
export interface Batch {
  readonly marks: readonly Mark[];
  readonly trend: Trend;
  readonly isFull: boolean;
  readonly hasBreak: boolean;
}

/** Joins consecutive batches wherever one name can describe them. */
export function joinBatches(batches: readonly Batch[]): Batch[] {
  const joined: (Batch & { marks: Mark[]; trend: Trend })[] = [];
  for (const batch of batches) {
    const last = joined.at(-1);
    if (last === undefined || !canJoin(last, batch)) {
      joined.push({ ...batch, marks: [...batch.marks] });
      continue;
    }
    for (const mark of batch.marks) last.marks.push(mark);
    last.trend = batch.trend;
  }
  return joined;
}

function canJoin(before: Batch, after: Batch): boolean {
  const [last, first] = [before.marks.at(-1), after.marks[0]];
  if (last === undefined || first === undefined || before.isFull !== after.isFull) return false;
  if (after.hasBreak && (!before.hasBreak || after.isFull)) return false;
  return last.time <= first.time && isContinuous(last, first);
}
