import type { Batch, Unit } from './program.ts';

/** Runs a program on empty servers. Resolves to `true` if it reproduces the difference. */
export type StillDiffers = (batches: readonly Batch[]) => Promise<boolean>;

/** Minimizes a failing program by removing units and then pipelining. Runs at most `triesMax` candidates. */
export async function shrink(
  batches: readonly Batch[],
  stillDiffers: StillDiffers,
  triesMax: number,
): Promise<readonly Batch[]> {
  let triesLeft = triesMax;
  const differs = async (candidate: readonly Batch[]): Promise<boolean> => {
    if (triesLeft === 0 || candidate.length === 0) return false;
    triesLeft--;
    return stillDiffers(candidate);
  };
  let best = await shortestTail(batches, differs);
  best = await withoutUnits(best, differs);
  const apart = best.flatMap(({ units, cutSeed }) =>
    units.map((unit) => ({ units: [unit], cutSeed })),
  );
  return apart.length > best.length && (await differs(apart)) ? apart : best;
}

/** Most differences need only the last few batches. */
async function shortestTail(
  batches: readonly Batch[],
  differs: StillDiffers,
): Promise<readonly Batch[]> {
  for (let count = 1; count < batches.length; count *= 4) {
    const tail = batches.slice(-count);
    if (await differs(tail)) return tail;
  }
  return batches;
}

/** Removes progressively smaller ranges of units. */
async function withoutUnits(
  batches: readonly Batch[],
  differs: StillDiffers,
): Promise<readonly Batch[]> {
  let best = batches;
  let size = Math.ceil(unitCount(best) / 2);
  for (;;) {
    let isShorter = false;
    for (let from = Math.max(0, unitCount(best) - size); ; from = Math.max(0, from - size)) {
      const candidate = without(best, from, from + size);
      if (unitCount(candidate) < unitCount(best) && (await differs(candidate))) {
        best = candidate;
        isShorter = true;
      }
      if (from === 0) break;
    }
    if (size > 1) size = Math.ceil(size / 2);
    else if (!isShorter) return best;
  }
}

function unitCount(batches: readonly Batch[]): number {
  return batches.reduce((sum, { units }) => sum + units.length, 0);
}

/** Removes the units in [start, end), indexed across all batches. */
function without(batches: readonly Batch[], start: number, end: number): Batch[] {
  let index = 0;
  return batches.flatMap(({ units, cutSeed }): Batch[] => {
    const kept: Unit[] = [];
    for (const unit of units) {
      if (index < start || index >= end) kept.push(unit);
      index++;
    }
    return kept.length === 0 ? [] : [{ units: kept, cutSeed }];
  });
}
