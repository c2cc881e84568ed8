import { parseDuration, parseTime } from '@undermoon/runtime';

import { usage, type Invocation } from './command-line.ts';

/**
 * Reads a duration such as `12h`, in milliseconds.
 * @throws CommandError USAGE if it is malformed or shorter than `min`
 */
export function readDuration(invocation: Invocation, flag: string, min = '1s'): number | undefined {
  const text = invocation.text(flag);
  if (text === null) return undefined;
  const durationMs = parseDuration(text);
  if (durationMs !== null && durationMs >= (parseDuration(min) ?? 0)) return Math.round(durationMs);
  throw usage(
    `--${flag}: expected a duration of at least ${min}, such as 1h30m, 12h or 7d, got ${JSON.stringify(text)}`,
  );
}

/**
 * Reads `--upload-interval`, in milliseconds.
 * @throws CommandError USAGE unless it is from 100 ms to 30 s
 */
export function readUploadInterval(invocation: Invocation): number | undefined {
  const intervalMs = readDuration(invocation, 'upload-interval', '100ms');
  if ((intervalMs ?? 0) > 30_000) throw usage('--upload-interval: expected at most 30s');
  return intervalMs;
}

/**
 * Reads an ISO 8601 time or a duration ago, in milliseconds since the Unix epoch.
 * @throws CommandError USAGE if it is malformed
 */
export function readTime(
  invocation: Invocation,
  flag: string,
  { needsZone = false } = {},
): number | undefined {
  const text = invocation.text(flag);
  if (text === null) return undefined;
  const time = parseTime(text, { now: Date.now(), zone: needsZone ? null : 'local' });
  if (time !== null) return time;
  throw usage(
    `--${flag}: expected a duration ago such as 30m, 12h or 7d, or a time with its zone such as 2026-01-31T22:00Z, got ${JSON.stringify(text)}`,
  );
}
