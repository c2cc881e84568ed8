// How much time has passed for a lease. It is measured by the monotonic clock. If the wall clock ran ahead of that,
// its time counts, because the monotonic clock may stand still while a machine is suspended.

/** Ordinary corrections of the wall clock are smaller than this between two looks, so anything larger is a jump. */
const JUMP_MS_MIN = 50;

/** Both clocks at the last look. */
export interface ElapsedTime {
  readonly monotonicMs: number;
  readonly wallMs: number;
  /** By how much the wall clock has jumped ahead in all. */
  readonly jumpedMs: number;
}

export function startElapsed(monotonicMs: number, wallMs: number): ElapsedTime {
  return { monotonicMs, wallMs, jumpedMs: 0 };
}

/** Takes the next look at the clocks. A wall clock that was set back adds nothing. */
export function passTime(before: ElapsedTime, monotonicMs: number, wallMs: number): ElapsedTime {
  const aheadMs = wallMs - before.wallMs - (monotonicMs - before.monotonicMs);
  const jumpedMs = before.jumpedMs + (aheadMs >= JUMP_MS_MIN ? aheadMs : 0);
  return { monotonicMs, wallMs, jumpedMs };
}

/** Milliseconds since an arbitrary moment. They never go back. */
export function elapsedMs({ monotonicMs, jumpedMs }: ElapsedTime): number {
  return monotonicMs + jumpedMs;
}
