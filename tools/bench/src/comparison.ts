import { isDisturbed } from './disturbance.ts';
import type { Metric, Row, Sample } from './samples.ts';
import { median, medianInterval, type MedianInterval } from './statistics.ts';
import { TARGETS } from './targets.ts';

/** Regression of head against base in one metric: 0.1 means 10% more CPU or 10% fewer requests. */
export interface Comparison {
  readonly workload: string;
  readonly metric: Metric;
  /** Median over all rounds. */
  readonly loss: number;
  /** Lower confidence bound of the loss, or `null` if there are too few rounds. */
  readonly lossLowerBound: number | null;
  readonly rounds: number;
  readonly outcome: 'no loss' | 'loss' | 'unknown';
}

/** Smaller losses do not fail the build, even if they are statistically significant. */
const TOLERANCE: Readonly<Partial<Record<Metric, number>>> = { proxyCpuUs: 0.03, rps: 0.03 };

/** "No loss" must rule out a loss of this size. Otherwise enough noise would hide any regression. */
const UNDETECTED_LOSS_MAX = 0.1;

/** Maximum false positive rate per metric. The tolerance makes the actual rate much lower. */
const ERROR_PROBABILITY = 0.02;

/**
 * Compares base and head round by round. The two samples of a round are taken back to back with fresh processes, so
 * the variation between rounds captures all noise, including that between processes.
 */
export function compareRows(rows: readonly Row[]): readonly Comparison[] {
  return rows
    .filter(({ target }) => TARGETS[target].program === 'undermoon')
    .flatMap((head) => {
      const base = rows.find(
        (row) => TARGETS[row.target].program === 'base' && row.workload === head.workload,
      );
      return (['proxyCpuUs', 'rps'] as const).map((metric) => compareRow(metric, head, base));
    });
}

/** Returns 1 if there is a regression, otherwise 3 if any result is inconclusive, otherwise 0. */
export function compareExitCode(comparisons: readonly Comparison[]): 0 | 1 | 3 {
  if (comparisons.some(({ outcome }) => outcome === 'loss')) return 1;
  return comparisons.some(({ outcome }) => outcome === 'unknown') ? 3 : 0;
}

function compareRow(metric: Metric, head: Row, base: Row | undefined): Comparison {
  const losses = cleanSamples(head).flatMap((sample) => {
    const baseSamples = base === undefined ? [] : cleanSamples(base);
    const other = baseSamples.find(({ round }) => round === sample.round)?.figures[metric];
    const own = sample.figures[metric];
    if (own === undefined || other === undefined) return [];
    return metric === 'rps' ? other / own - 1 : own / other - 1;
  });
  const interval = medianInterval(losses, ERROR_PROBABILITY);
  return {
    workload: head.workload,
    metric,
    loss: median(losses),
    lossLowerBound: interval?.low ?? null,
    rounds: losses.length,
    outcome: judgeLoss(interval, TOLERANCE[metric] ?? 0),
  };
}

function judgeLoss(interval: MedianInterval | null, tolerance: number): Comparison['outcome'] {
  if (interval === null) return 'unknown';
  if (interval.low > tolerance) return 'loss';
  return interval.high > UNDETECTED_LOSS_MAX ? 'unknown' : 'no loss';
}

function cleanSamples({ samples }: Row): readonly Sample[] {
  return samples.filter(({ disturbance }) => !isDisturbed(disturbance));
}
