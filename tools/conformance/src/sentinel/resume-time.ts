const GAP_MS_MAX = 500;
const STEADY_MS = 2000;

/**
 * Returns the milliseconds from `from` until a client began to work for two seconds without a gap of half a second, or
 * `null` if it has not yet. A reply that was already under way, or a single success between failures, does not count.
 * @param progress The times of its successes, in ascending order.
 */
export function findResumeMs(progress: readonly number[], from: number): number | null {
  let start = -Infinity;
  let previous = -Infinity;
  for (const time of progress) {
    if (time < from) continue;
    if (time - previous > GAP_MS_MAX) start = time;
    if (time - start >= STEADY_MS) return start - from;
    previous = time;
  }
  return null;
}
