import type { Comparison } from '../comparison.ts';
import type { Pace } from '../measure.ts';

/** One stage of the comparison between base and head. */
export interface Stage {
  /** All of them run, however long they take: with fewer than seven, no result is significant at 1%. */
  readonly rounds: number;
  /** Maximum number of extra rounds to replace disturbed samples. */
  readonly extraRounds: number;
  readonly pace: Pace;
  /** Maximum false positive rate per metric. See `compareRows`. */
  readonly errorProbability: number;
}

const PACE: Pace = { sampleMs: 500, requests: null, rateWarmUpMs: 0, rateMs: 0 };

/** The workloads that the guard measures. */
export const GUARDED: readonly string[] = [
  'get-64-c50-p1',
  'get-64-c50-p16',
  'set-64-c50-p16',
  'mix-get-p16',
  'mix-mget-10',
  'mix-eval-p16',
  'replicated-mixed-p16',
];

/** Runs for all workloads. */
export const FIRST_STAGE: Stage = {
  rounds: 7,
  extraRounds: 5,
  // Every round starts six targets, and warming them up takes much of its time.
  pace: { ...PACE, warmUpShare: 0.5 },
  errorProbability: 0.01,
};

/** Runs only for workloads that did not pass the first stage. */
export const SECOND_STAGE: Stage = {
  rounds: 15,
  extraRounds: 5,
  pace: { ...PACE, sampleMs: 1000 },
  errorProbability: 0.01,
};

/** The result of the guard. Its reason is printed. */
export interface GuardResult {
  readonly outcome: 'passed' | 'failed' | 'skipped';
  readonly reason: string;
}

/** 77 is the conventional exit code of a skipped test (Automake, Meson). */
export const EXIT_CODES = { passed: 0, failed: 1, skipped: 77 } as const;

/** The workloads to measure again: those with a loss or an inconclusive result. */
export function findSuspects(first: readonly Comparison[]): readonly string[] {
  const open = first.filter(({ outcome }) => outcome !== 'no loss');
  return [...new Set(open.map(({ workload }) => workload))];
}

/** Returns the regressions that both stages found. */
function findConfirmedLosses(
  first: readonly Comparison[],
  second: readonly Comparison[],
): readonly Comparison[] {
  const isLost = new Set(first.filter(({ outcome }) => outcome === 'loss').map(formatName));
  return second.filter((one) => one.outcome === 'loss' && isLost.has(formatName(one)));
}

/** Fails if both stages found the same regression. Passes only if the latest result for every metric rules one out. */
export function judgeStages(
  first: readonly Comparison[],
  second: readonly Comparison[],
): GuardResult {
  const lost = findConfirmedLosses(first, second);
  if (lost.length > 0) {
    return { outcome: 'failed', reason: `regression in ${lost.map(formatName).join(', ')}` };
  }
  const latest = new Map([...first, ...second].map((one) => [formatName(one), one]));
  if (latest.size === 0) return { outcome: 'skipped', reason: 'nothing was measured' };
  const open = [...latest.values()].filter(({ outcome }) => outcome !== 'no loss');
  if (open.length === 0) return { outcome: 'passed', reason: 'no regression' };
  const names = open.map(formatName).join(', ');
  return { outcome: 'skipped', reason: `too few or too noisy samples to judge ${names}` };
}

function formatName({ workload, metric }: Comparison): string {
  return `${workload} ${metric}`;
}
