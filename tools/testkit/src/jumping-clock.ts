import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

/** Returns a system clock whose monotonic time is `jumpMs` ahead, to simulate a paused process. */
export function jumpingClock(): Clock & { jumpMs: number } {
  const clock = {
    ...systemClock,
    jumpMs: 0,
    monotonicMs: () => systemClock.monotonicMs() + clock.jumpMs,
  };
  return clock;
}
