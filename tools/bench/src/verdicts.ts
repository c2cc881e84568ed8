import { estimateComparison, estimateMetric } from './estimate.ts';
import type { Goal } from './goals.ts';
import type { RowSummary } from './samples.ts';
import type { TargetName } from './targets.ts';

/**
 * The result for one goal. `inconclusive` means the measurement was too noisy. `out of reach` means that no target,
 * not even direct Redis, reaches the limit on this machine; `ceiling` is the best value measured.
 */
export type Verdict = {
  readonly goal: Goal;
} & (
  | {
      readonly outcome: 'met' | 'missed';
      readonly value: number;
      /** The limit is inside the confidence interval, so more rounds could change the result. */
      readonly isClose: boolean;
    }
  | { readonly outcome: 'inconclusive'; readonly reason: string }
  | { readonly outcome: 'out of reach'; readonly ceiling: number }
);

/** Judges every goal whose rows were measured. */
export function judge(
  goals: readonly Goal[],
  rows: readonly RowSummary[],
  rounds: number,
): readonly Verdict[] {
  return goals.flatMap((goal): Verdict[] => {
    const { elsewhere } = goal;
    const ceiling = elsewhere === undefined ? null : findCeiling(goal, rows);
    if (elsewhere === undefined || ceiling === null || ceiling >= goal.limit) {
      return judgeOne(goal, rows, rounds);
    }
    const { workload, metric, bound } = goal;
    return [
      { goal, outcome: 'out of reach', ceiling },
      ...judgeOne({ workload, metric, bound, ...elsewhere }, rows, rounds),
    ];
  });
}

function judgeOne(goal: Goal, rows: readonly RowSummary[], rounds: number): Verdict[] {
  const { metric, against, bound, limit } = goal;
  const own = findRow(goal, goal.of ?? 'undermoon', rows);
  const other = against === null ? null : findRow(goal, against, rows);
  if (own === undefined || other === undefined) return [];
  const { value, interval, caveat } =
    other === null
      ? estimateMetric(metric, own, rounds)
      : estimateComparison(goal, own, other, rounds);
  // A wide interval is still conclusive if the limit lies outside it.
  const isSignificant = interval !== null && (limit < interval.low || limit > interval.high);
  if (caveat !== null && !isSignificant) return [{ goal, outcome: 'inconclusive', reason: caveat }];
  const isMet = bound === 'at most' ? value <= limit : value >= limit;
  return [{ goal, outcome: isMet ? 'met' : 'missed', value, isClose: !isSignificant }];
}

/** Returns the best value of any target in any round, or `null` if direct Redis was not measured. */
function findCeiling(
  { workload, placement = 'pinned', metric }: Goal,
  rows: readonly RowSummary[],
): number | null {
  const goalRows = rows.filter((row) => row.workload === workload && row.placement === placement);
  if (!goalRows.some(({ target }) => target === 'direct')) return null;
  return Math.max(...goalRows.flatMap(({ figures }) => figures[metric]?.values ?? []));
}

/** Returns 1 if a goal is missed, otherwise 3 if any is inconclusive, otherwise 0. */
export function getExitCode(verdicts: readonly Verdict[]): 0 | 1 | 3 {
  if (verdicts.some(({ outcome }) => outcome === 'missed')) return 1;
  return verdicts.some(({ outcome }) => outcome === 'inconclusive') ? 3 : 0;
}

function findRow(
  { workload, placement = 'pinned' }: Goal,
  target: TargetName,
  rows: readonly RowSummary[],
): RowSummary | undefined {
  return rows.find(
    (row) => row.workload === workload && row.target === target && row.placement === placement,
  );
}
