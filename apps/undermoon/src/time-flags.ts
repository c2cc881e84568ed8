import { usage, type Invocation } from './command-line.ts';

const UNIT_MS: Readonly<Record<string, number>> = {
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/**
 * Reads a duration such as `12h`, in milliseconds.
 * @throws CommandError USAGE if it is malformed or shorter than `min`
 */
export function readDuration(invocation: Invocation, flag: string, min = '1s'): number | undefined {
  const text = invocation.text(flag);
  if (text === null) return undefined;
  if (parseDuration(text) >= parseDuration(min)) return parseDuration(text);
  throw usage(
    `--${flag}: expected a duration of at least ${min}, such as 90m, 12h or 7d, got ${JSON.stringify(text)}`,
  );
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
  // `Date.parse` would also accept a bare number as a year, and February 30 as a day in March.
  const day = text.slice(0, 10);
  const isDate =
    /^\d{4}-\d\d-\d\d$/.test(day) && new Date(day).getUTCDate() === Number(day.slice(8));
  const isComplete = isDate && (!needsZone || /:.*(?:Z|[+-]\d\d:?\d\d)$/i.test(text));
  const time = isComplete ? Date.parse(text) : Date.now() - parseDuration(text);
  if (!Number.isNaN(time)) return Math.max(0, time);
  throw usage(
    `--${flag}: expected a duration ago such as 30m, 12h or 7d, or a time with its zone such as 2026-01-31T22:00Z, got ${JSON.stringify(text)}`,
  );
}

function parseDuration(text: string): number {
  const [, count, unit = ''] = /^(\d{1,9})([smhd])$/.exec(text) ?? [];
  return Number(count) * (UNIT_MS[unit] ?? Number.NaN);
}
