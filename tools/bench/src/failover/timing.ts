/** Summary of a set of durations, in milliseconds. */
export interface Timing {
  readonly count: number;
  readonly p50Ms: number;
  readonly maxMs: number;
}

export function summarizeTimings(samplesMs: readonly number[]): Timing {
  const sorted = samplesMs.toSorted((a, b) => a - b);
  const at = (share: number): number => {
    return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? Number.NaN;
  };
  return { count: sorted.length, p50Ms: at(0.5), maxMs: at(1) };
}
