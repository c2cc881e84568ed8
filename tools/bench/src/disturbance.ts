/** A sample is unreliable if other processes used more than this many cores. */
const OTHER_CORES_MAX = 0.15;

/** Maximum fraction of requests that a fixed-rate load generator may send late. */
const LATE_SHARE_MAX = 0.005;

/** CPU time used during a sample, in µs. */
export interface CpuUse {
  readonly wallUs: number;
  /** Busy time of all cores. */
  readonly busyUs: number;
  readonly stealUs: number;
  /** CPU time of the benchmark's own processes. */
  readonly oursUs: number;
  /** Fraction of requests sent late. Always 0 unless the load has a fixed rate. */
  readonly lateShare: number;
}

/**
 * Interference during a sample: cores lost to other processes and the hypervisor, and the fraction of late
 * requests.
 */
export interface Disturbance {
  readonly otherCores: number;
  readonly stealCores: number;
  readonly lateShare: number;
}

/** Computes the interference. System CPU time is counted in ticks, so even an idle machine is not exactly zero. */
export function computeDisturbance(use: CpuUse): Disturbance {
  const { wallUs, busyUs, stealUs, oursUs, lateShare } = use;
  return {
    otherCores: Math.max(0, busyUs - oursUs) / wallUs,
    stealCores: stealUs / wallUs,
    lateShare,
  };
}

/** Returns `true` if too much CPU was lost or the load generator fell behind. */
export function isDisturbed(disturbance: Disturbance): boolean {
  const { otherCores, stealCores } = disturbance;
  return otherCores + stealCores > OTHER_CORES_MAX || isLate(disturbance);
}

/** Returns `true` if the load generator could not sustain its rate. */
export function isLate({ lateShare }: Disturbance): boolean {
  return lateShare > LATE_SHARE_MAX;
}
