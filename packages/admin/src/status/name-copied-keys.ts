import type { Context } from '../context.ts';
import { fetchSpreadReports } from '../keys/spread-reports.ts';
import { getInstructions } from './describe/installation.ts';
import { describeCopiedKeys } from './judge/large-copies.ts';
import { addFixes, type Problem } from './problem.ts';
import type { Snapshot } from './snapshot.ts';

/** Replaces each `LARGE_COPIES` with problems that name the keys and their rules, if the caller may see those. */
export async function nameCopiedKeys(
  context: Context,
  snapshot: Snapshot,
  problems: readonly Problem[],
): Promise<Problem[]> {
  const named = problems.map(async (problem) => {
    const { code, cluster } = problem;
    if (code !== 'LARGE_COPIES' || cluster === null) return [problem];
    const copies = (await fetchSpreadReports(context, cluster)).reports.flatMap(
      (each) => each.copies,
    );
    if (copies.length === 0) return [problem];
    return addFixes(describeCopiedKeys(copies, cluster), getInstructions(snapshot));
  });
  return (await Promise.all(named)).flat();
}
