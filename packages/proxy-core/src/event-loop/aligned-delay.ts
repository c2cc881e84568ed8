import type { Clock } from '@undermoon/runtime';

/** A timer may fire slightly early, and must not fire again at the same multiple. */
const EARLY_MS_MAX = 3;

/** Returns the time until the next multiple of the interval, so that periodic tasks wake the process up together. */
export function getAlignedDelayMs(clock: Clock, intervalMs: number): number {
  const delayMs = Math.ceil(intervalMs - (clock.monotonicMs() % intervalMs));
  return delayMs > EARLY_MS_MAX ? delayMs : intervalMs;
}
