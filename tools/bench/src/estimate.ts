import type { Goal } from './goals.ts';
import type { Metric, RowSummary } from './samples.ts';
import { median, medianInterval, spread, type MedianInterval } from './statistics.ts';

/**
 * One-sided error probability of the median's confidence interval (sign test). With five rounds the interval spans
 * all values; with more it excludes outliers.
 */
const ERROR_PROBABILITY = 0.035;

/** Maximum relative interval width, (high - low) / median, at which the median is still trusted. */
const SPREAD_MAX: Readonly<Record<Metric, number>> = {
  rps: 0.2,
  proxyCpuUs: 0.15,
  redisCpuUs: 0.25,
  p50Ms: 0.3,
  // Tail latencies rest on a few events per sample, so they vary more.
  p99Ms: 0.6,
  p999Ms: 1.5,
  maxMs: 3,
  startMs: 0.5,
  proxyRssBytes: 0.3,
  redisRssBytes: 0.3,
  connectionBytes: 0.4,
};

/** An estimate of a row's metric, or of its ratio to another row. */
export interface Estimate {
  /** Median over the rounds, or NaN if there are none. */
  readonly value: number;
  /** Confidence interval, or `null` if there are too few undisturbed rounds. */
  readonly interval: MedianInterval | null;
  /** The reason the estimate is unreliable, or `null` if it is reliable. */
  readonly caveat: string | null;
}

/** Estimates a metric of one row. Requires at least `rounds` undisturbed samples. */
export function estimateMetric(metric: Metric, row: RowSummary, rounds: number): Estimate {
  const values = row.figures[metric]?.values ?? [];
  return estimateMedian(
    values,
    metric,
    row.cleanCount < rounds ? describeUnusableSamples(row) : null,
  );
}

/**
 * Estimates the ratio or difference between two rows. It is computed within each round, so changes in machine speed
 * between rounds cancel out.
 */
export function estimateComparison(
  { metric, isDifference = false }: Pick<Goal, 'metric' | 'isDifference'>,
  own: RowSummary,
  other: RowSummary,
  rounds: number,
): Estimate {
  const above = own.figures[metric];
  const below = other.figures[metric];
  const baselineByRound = new Map(
    below?.rounds.map((round, index) => [round, below.values[index]]),
  );
  const results = (above?.values ?? []).flatMap((value, index) => {
    const baseline = baselineByRound.get(above?.rounds[index] ?? -1);
    return baseline === undefined ? [] : [isDifference ? value - baseline : value / baseline];
  });
  const lacking = [own, other].filter(({ cleanCount }) => cleanCount < rounds);
  const tooFew =
    lacking.length > 0
      ? lacking.map(describeUnusableSamples).join('; ')
      : results.length < rounds
        ? `both were undisturbed in only ${results.length} rounds`
        : null;
  return estimateMedian(results, metric, tooFew);
}

function estimateMedian(
  values: readonly number[],
  metric: Metric,
  tooFew: string | null,
): Estimate {
  const value = median(values);
  if (tooFew !== null) return { value, interval: null, caveat: tooFew };
  const interval = medianInterval(values, ERROR_PROBABILITY);
  const found = spread(interval === null ? values : [interval.low, value, interval.high]);
  const isNarrow = found <= SPREAD_MAX[metric];
  const caveat = `spread of ${percent(found)} exceeds ${percent(SPREAD_MAX[metric])}`;
  return { value, interval, caveat: isNarrow ? null : caveat };
}

function describeUnusableSamples(row: RowSummary): string {
  const { target, cleanCount, disturbedCount, failedCount, lateCount } = row;
  const troubles = [
    `disturbed in ${disturbedCount}`,
    ...(lateCount > 0 ? [`load generator late in ${lateCount}`] : []),
    ...(failedCount > 0 ? [`failed in ${failedCount}`] : []),
  ];
  return `${target} ${troubles.join(', ')} of ${cleanCount + disturbedCount + failedCount} samples`;
}

function percent(share: number): string {
  return `${Math.round(share * 100)} %`;
}
