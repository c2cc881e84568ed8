import type { HistogramRecord } from './latency-histogram.ts';

/** Parameters of a load generator process. */
export interface RateJob {
  readonly port: number;
  readonly connections: number;
  readonly requestsPerSecond: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
}

/** A message from the load generator, written to stdout as one line of JSON. */
export type RateMessage =
  /** The warm-up is over and measuring starts. */
  | { readonly kind: 'measuring' }
  | {
      readonly kind: 'done';
      readonly errors: number;
      /** Number of measured requests sent more than LATE_US after their scheduled time. */
      readonly lateCount: number;
      readonly histogram: HistogramRecord;
    };

/**
 * Requests are sent in batches at this interval. Latency is measured from the scheduled time, not the actual send
 * time, to avoid coordinated omission.
 */
export const GROUP_US = 250;

/** An integer, so that rounding errors cannot shift a request into another batch. */
const GROUPS_PER_SECOND = 1e6 / GROUP_US;

/** A delay this long means the generator was starved of CPU. It is rare in a valid run. */
export const LATE_US = 2000;

/** Returns the number of requests due after `elapsedUs`, in complete batches. */
export function dueCount(elapsedUs: number, requestsPerSecond: number): number {
  if (elapsedUs < 0) return 0;
  const groups = Math.floor(elapsedUs / GROUP_US) + 1;
  return Math.floor((groups * requestsPerSecond) / GROUPS_PER_SECOND);
}

/** Returns the scheduled time of request `index`, in µs since the start. */
export function dueAtUs(index: number, requestsPerSecond: number): number {
  const group = Math.ceil(((index + 1) * GROUPS_PER_SECOND) / requestsPerSecond) - 1;
  return group * GROUP_US;
}
