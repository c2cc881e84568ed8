import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { TICK_MS } from '../src/event-loop/data-loop.ts';

/**
 * Returns a clock whose monotonic time advances by `TICK_MS` with each tick of a proxy on this thread, however late
 * the tick is. So the time that a backend timeout takes on it does not depend on the load of the machine.
 */
export function startTickClock(): Clock & Disposable {
  let nowMs = 0;
  const timer = setInterval(() => (nowMs += TICK_MS), TICK_MS);
  return { ...systemClock, monotonicMs: () => nowMs, [Symbol.dispose]: () => clearInterval(timer) };
}
