import { inspect } from 'node:util';

/** After this long, an operation counts as failed. */
export const TIMEOUT_MS = 2000;
/** A failed write stays open to the end of the history, and each open write doubles the checker's work on its key. */
export const OPEN_WRITES_MAX = 6;

/** A missing key counts as 0. */
export function formatReply(reply: unknown): string {
  return typeof reply === 'string' ? reply : inspect(reply === null ? 0 : reply);
}

/** Returns microseconds since the Unix epoch, on a monotonic clock. */
export function readClockUs(): number {
  return Math.round(performance.timeOrigin * 1000) + Math.round(performance.now() * 1000);
}
