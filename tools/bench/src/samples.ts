import { isDisturbed, isLate, type Disturbance } from './disturbance.ts';
import { median, spread } from './statistics.ts';
import type { TargetName } from './targets.ts';
import type { Placement } from './workloads.ts';

/** The metrics of a row. CPU times are per request; latencies are measured at the client. */
export const METRICS = [
  'rps',
  'proxyCpuUs',
  'redisCpuUs',
  'p50Ms',
  'p99Ms',
  'p999Ms',
  'maxMs',
  'startMs',
  'proxyRssBytes',
  'redisRssBytes',
  'connectionBytes',
] as const;
export type Metric = (typeof METRICS)[number];
export type MetricValues = Readonly<Partial<Record<Metric, number>>>;

/** One measurement. */
export interface Sample {
  readonly round: number;
  readonly figures: MetricValues;
  readonly disturbance: Disturbance;
}

/** All measurements of one target under one workload. */
export interface Row {
  readonly workload: string;
  readonly placement: Placement;
  readonly target: TargetName;
  readonly samples: readonly Sample[];
  /** Number of samples that failed. */
  readonly failedCount: number;
}

/** A metric summarized over all rounds. */
export interface MetricSummary {
  readonly median: number;
  /** (max - min) / median. */
  readonly spread: number;
  readonly values: readonly number[];
  /** The round of each value. */
  readonly rounds: readonly number[];
}

/** Summary of a row. Uses the undisturbed samples, or all samples if every one was disturbed. */
export interface RowSummary {
  readonly workload: string;
  readonly placement: Placement;
  readonly target: TargetName;
  readonly figures: Readonly<Partial<Record<Metric, MetricSummary>>>;
  readonly cleanCount: number;
  readonly disturbedCount: number;
  readonly failedCount: number;
  /** Number of samples in which the load generator could not sustain its rate. */
  readonly lateCount: number;
  /** Peak CPU use of other processes and the hypervisor in any sample, in cores. */
  readonly otherCoresMax: number;
}

export function summarize({ samples, ...key }: Row): RowSummary {
  const clean = samples.filter(({ disturbance }) => !isDisturbed(disturbance));
  const counted = clean.length > 0 ? clean : samples;
  const figures: Partial<Record<Metric, MetricSummary>> = {};
  for (const metric of METRICS) {
    const having = counted.filter((sample) => sample.figures[metric] !== undefined);
    if (having.length === 0) continue;
    const values = having.flatMap((sample) => sample.figures[metric] ?? []);
    const rounds = having.map(({ round }) => round);
    figures[metric] = { median: median(values), spread: spread(values), values, rounds };
  }
  const others = samples.map(({ disturbance: { otherCores, stealCores } }) => {
    return otherCores + stealCores;
  });
  return {
    ...key,
    figures,
    cleanCount: clean.length,
    disturbedCount: samples.length - clean.length,
    lateCount: samples.filter(({ disturbance }) => isLate(disturbance)).length,
    otherCoresMax: Math.max(0, ...others),
  };
}
