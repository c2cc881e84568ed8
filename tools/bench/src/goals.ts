import type { Metric } from './samples.ts';
import type { TargetName } from './targets.ts';
import type { Placement } from './workloads.ts';

/** A performance goal for the proxy. */
export interface Goal {
  readonly workload: string;
  /** The target that is judged. Default: undermoon. */
  readonly of?: TargetName;
  /** Default: pinned. */
  readonly placement?: Placement;
  readonly metric: Metric;
  /** The target to divide by, or `null` if the limit is absolute. */
  readonly against: TargetName | null;
  /** Subtract the metric of `against` instead of dividing by it. */
  readonly isDifference?: boolean;
  readonly bound: 'at most' | 'at least';
  readonly limit: number;
  /** Fallback goal for machines on which even direct Redis misses the limit. */
  readonly elsewhere?: { readonly against: TargetName; readonly limit: number };
}

const UNPIPELINED: readonly Goal[] = ['get-64-c50', 'set-64-c50', 'get-64-c200', 'set-64-c200']
  .map((shape) => `${shape}-p1`)
  .flatMap((workload): Goal[] => [
    { workload, metric: 'proxyCpuUs', against: 'nutcracker', bound: 'at most', limit: 1.05 },
    { workload, metric: 'rps', against: 'nutcracker', bound: 'at least', limit: 1 },
  ]);

const PIPELINE_16: readonly Goal[] = [
  cpu('get-64-c50-p16', 0.4),
  { ...rps('get-64-c50-p16'), against: 'direct', limit: 0.9 },
  cpu('set-64-c50-p16', 0.65),
  { ...rps('set-64-c50-p16'), against: 'direct', limit: 0.9 },
];

const LARGE_VALUES: readonly Goal[] = [
  cpu('get-1k-c50-p16', 0.75),
  rps('get-1k-c50-p16'),
  cpu('set-1k-c50-p16', 0.75),
  rps('set-1k-c50-p16'),
];

/** A second event loop must cost nothing with pipelining. Without pipelining, it needs a spare core. */
const TWO_THREADS: readonly Goal[] = [
  twoThreads('threads-get-64-c50-p16', 1),
  twoThreads('threads-get-64-c50-p32', 1),
];

/** Two processes of the same build differ by about this factor. */
const NOT_MEASURABLE = 1.02;

const FEATURES: readonly Goal[] = [
  ...['get-64-c50-p1', 'get-64-c50-p16', 'set-64-c50-p1', 'set-64-c50-p16'].map((shape): Goal => ({
    ...cpu(`upstream-${shape}`, 1),
    of: 'undermoon-upstream-cluster',
  })),
  {
    ...cpu('acl-get-64-c50-p16', NOT_MEASURABLE),
    of: 'undermoon-full-rights',
    against: 'undermoon',
  },
  { ...cpu('acl-get-64-c50-p16', 1.08), of: 'undermoon-100-patterns', against: 'undermoon' },
  {
    ...cpu('plugins-get-64-c50-p16', NOT_MEASURABLE),
    of: 'undermoon-unmatched-hook',
    against: 'undermoon-upstream',
  },
  {
    ...cpu('plugins-get-64-c50-p16', 1),
    of: 'undermoon-command-hook',
    against: 'undermoon-upstream',
    isDifference: true,
  },
  { ...cpu('tls-get-64-c50-p1', 0.8), of: 'undermoon-tls', against: 'stunnel' },
  { ...cpu('tls-get-64-c50-p16', 0.8), of: 'undermoon-tls', against: 'stunnel' },
  { ...rps('tls-get-64-c50-p1'), of: 'undermoon-tls', against: 'direct-tls', limit: 0.5 },
  { ...rps('tls-get-64-c50-p16'), of: 'undermoon-tls', against: 'direct-tls', limit: 0.8 },
  {
    workload: 'tls-idle',
    of: 'undermoon-tls',
    metric: 'connectionBytes',
    against: null,
    bound: 'at most',
    limit: 45_000,
  },
];

/** All goals, in report order. */
export const GOALS: readonly Goal[] = [
  ...UNPIPELINED,
  ...PIPELINE_16,
  cpu('get-64-c50-p32', 0.25),
  cpu('set-64-c50-p32', 0.4),
  ...LARGE_VALUES,
  ...TWO_THREADS,
  ...FEATURES,
  { workload: 'rate-40k', metric: 'p99Ms', against: 'nutcracker', bound: 'at most', limit: 1.1 },
  { workload: 'idle', metric: 'connectionBytes', against: null, bound: 'at most', limit: 6000 },
  {
    workload: 'reconnect',
    metric: 'rps',
    against: null,
    bound: 'at least',
    limit: 20_000,
    elsewhere: { against: 'nutcracker', limit: 0.72 },
  },
];

function twoThreads(workload: string, limit: number): Goal {
  const of = 'undermoon-2-threads';
  const bound = 'at least';
  return { workload, of, placement: 'free', metric: 'rps', against: 'undermoon', bound, limit };
}

function cpu(workload: string, limit: number): Goal {
  return { workload, metric: 'proxyCpuUs', against: 'nutcracker', bound: 'at most', limit };
}

function rps(workload: string): Goal {
  return { workload, metric: 'rps', against: 'nutcracker', bound: 'at least', limit: 1 };
}
