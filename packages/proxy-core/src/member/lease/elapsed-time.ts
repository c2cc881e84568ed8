// Measures elapsed time for leases. It uses the monotonic clock plus any forward jumps of the wall clock, because
// the monotonic clock may stop while the machine is suspended.

/** Normal wall clock adjustments between two readings are smaller than this. Anything larger is a jump. */
const JUMP_MS_MIN = 50;

/** The last reading of both clocks. */
export interface ElapsedTime {
  readonly monotonicMs: number;
  readonly wallMs: number;
  /** The sum of all forward jumps of the wall clock. */
  readonly jumpedMs: number;
}

export function startElapsed(monotonicMs: number, wallMs: number): ElapsedTime {
  return { monotonicMs, wallMs, jumpedMs: 0 };
}

/** Records a new reading of both clocks. Backward jumps of the wall clock are ignored. */
export function passTime(before: ElapsedTime, monotonicMs: number, wallMs: number): ElapsedTime {
  const aheadMs = wallMs - before.wallMs - (monotonicMs - before.monotonicMs);
  const jumpedMs = before.jumpedMs + (aheadMs >= JUMP_MS_MIN ? aheadMs : 0);
  return { monotonicMs, wallMs, jumpedMs };
}

/** Returns monotonically increasing milliseconds since an arbitrary origin. */
export function elapsedMs({ monotonicMs, jumpedMs }: ElapsedTime): number {
  return monotonicMs + jumpedMs;
}
