import type { Comparison } from '../comparison.ts';
import type { Pace } from '../measure.ts';

/** One comparison of base and head. */
export interface Look {
  readonly rounds: number;
  /** At most so many more, for what was disturbed. */
  readonly makeUpRounds: number;
  readonly pace: Pace;
  /** How probable a "loss" may be where there is none, for each figure: see `compareRows`. */
  readonly errorProbability: number;
  /** No round begins later. */
  readonly limitMs: number;
}

const PACE: Pace = { sampleMs: 500, requests: null, rateWarmUpMs: 0, rateMs: 0 };

/** What the guard looks at. */
export const GUARDED: readonly string[] = ['get-64-c50-p1', 'get-64-c50-p16', 'set-64-c50-p16'];

/** For all workloads. */
export const FIRST_LOOK: Look = {
  rounds: 7,
  makeUpRounds: 5,
  pace: PACE,
  errorProbability: 0.01,
  limitMs: 90_000,
};

/** Only for the workloads that the first look did not clear. */
export const SECOND_LOOK: Look = {
  rounds: 15,
  makeUpRounds: 5,
  pace: { ...PACE, sampleMs: 1000 },
  errorProbability: 0.01,
  limitMs: 180_000,
};

/** The result of the guard. Its reason is printed. */
export interface GuardResult {
  readonly outcome: 'passed' | 'failed' | 'skipped';
  readonly reason: string;
}

/** 77 is the conventional exit code of a skipped test (Automake, Meson). */
export const EXIT_CODES = { passed: 0, failed: 1, skipped: 77 } as const;

/** The workloads to measure again: those with a loss or an inconclusive result. */
export function suspects(first: readonly Comparison[]): readonly string[] {
  const open = first.filter(({ outcome }) => outcome !== 'no loss');
  return [...new Set(open.map(({ workload }) => workload))];
}

/** The figures that both looks found lost. */
function confirmed(
  first: readonly Comparison[],
  second: readonly Comparison[],
): readonly Comparison[] {
  const isLost = new Set(first.filter(({ outcome }) => outcome === 'loss').map(nameOf));
  return second.filter((one) => one.outcome === 'loss' && isLost.has(nameOf(one)));
}

/** Fails for a loss that both looks found. Passes only if the latest look at every figure rules out a loss. */
export function judgeLooks(
  first: readonly Comparison[],
  second: readonly Comparison[],
): GuardResult {
  const lost = confirmed(first, second);
  if (lost.length > 0) {
    return { outcome: 'failed', reason: `regression in ${lost.map(nameOf).join(', ')}` };
  }
  const latest = new Map([...first, ...second].map((one) => [nameOf(one), one]));
  if (latest.size === 0) return { outcome: 'skipped', reason: 'nothing was measured' };
  const open = [...latest.values()].filter(({ outcome }) => outcome !== 'no loss');
  if (open.length === 0) return { outcome: 'passed', reason: 'no regression' };
  const names = open.map(nameOf).join(', ');
  return { outcome: 'skipped', reason: `too few or too noisy samples to judge ${names}` };
}

function nameOf({ workload, metric }: Comparison): string {
  return `${workload} ${metric}`;
}
