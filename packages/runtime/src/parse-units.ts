// Sizes, durations and times as users type them, and as the functions of `units.ts` print them.

const SIZE = /^(\d{1,20}(?:\.\d{1,20})?)\s*(?:b|bytes?|([kmgt])(i?b?))?$/i;

/**
 * Parses a size such as `64mb`, `64 MiB` or `1.5gb` into bytes, or returns `null`. As in Redis, `1k` is 1,000 and `1kb`
 * is 1,024, and case does not matter.
 */
export function parseSize(text: string): number | null {
  const [, count, prefix, suffix] = SIZE.exec(text.trim()) ?? [];
  if (count === undefined || (prefix === undefined && count.includes('.'))) return null;
  const power = prefix === undefined ? 0 : 'kmgt'.indexOf(prefix.toLowerCase()) + 1;
  const bytes = Math.round(Number(count) * (suffix === '' ? 1000 : 1024) ** power);
  return Math.min(bytes, Number.MAX_SAFE_INTEGER);
}

const DURATION_UNITS: readonly (readonly [name: RegExp, ms: number])[] = [
  [/^(?:us|µs|microseconds?)$/i, 0.001],
  [/^(?:ms|milliseconds?)$/i, 1],
  [/^(?:s|secs?|seconds?)$/i, 1000],
  // Not "M", which often means months.
  [/^m$/, 60_000],
  [/^(?:mins?|minutes?)$/i, 60_000],
  [/^(?:h|hrs?|hours?)$/i, 3_600_000],
  [/^(?:d|days?)$/i, 86_400_000],
  [/^(?:w|weeks?)$/i, 604_800_000],
];
const DURATION_PART = /(\d{1,12}(?:\.\d{1,9})?)\s*([a-zµ]+)\s*/giy;

/** Parses a duration such as `90s`, `1h30m`, `1.5h` or `7 days` into milliseconds, or returns `null`. */
export function parseDuration(text: string): number | null {
  const trimmed = text.trim();
  let length = 0;
  let totalMs = 0;
  for (const [part, count, name = ''] of trimmed.matchAll(DURATION_PART)) {
    const unit = DURATION_UNITS.find(([pattern]) => pattern.test(name));
    if (unit === undefined) return null;
    length += part.length;
    totalMs += Number(count) * unit[1];
  }
  // Rounds to microseconds, because 1.1 × 1000 is not an integer in floating point.
  return length > 0 && length === trimmed.length ? Number(totalMs.toFixed(3)) : null;
}

/**
 * Parses a size or a duration into a whole number of `unit`, which is `bytes` or a unit of time such as `seconds`.
 * Returns `null` if the text is neither, if it would have to be rounded, and for any other unit.
 */
export function parseQuantity(text: string, unit: string): number | null {
  if (unit === 'bytes') return parseSize(text);
  const [durationMs, unitMs] = [parseDuration(text), parseDuration(`1 ${unit}`)];
  if (durationMs === null || unitMs === null) return null;
  const count = Math.round(durationMs * 1000) / Math.round(unitMs * 1000);
  return Number.isSafeInteger(count) ? count : null;
}

const TIME =
  /^(\d{4}-\d\d-\d\d)(?:(?:T|\s+)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?)?\s*(\S.*)?$/i;
const ZONE = /^(?:Z|UTC|GMT|(?:UTC|GMT)?([+-])(\d\d?)(?::?(\d\d))?(?: UTC)?)$/i;

/** How `parseTime` reads a time that is not complete. */
export interface TimeContext {
  /** The time that a duration counts back from, in Unix milliseconds. */
  readonly now: number;
  /** The zone of a time without one. With `null`, such a time is invalid. A date alone is otherwise in UTC. */
  readonly zone: 'utc' | 'local' | null;
}

/**
 * Parses a time such as `2026-01-31T22:00Z`, `2026-01-31 22:00:05 UTC` or `2026-01-31 23:00 +01:00`, or a duration ago
 * such as `10m` or `2 hours ago`, into Unix milliseconds. Returns `null` if it is invalid.
 */
export function parseTime(text: string, { now, zone: defaultZone }: TimeContext): number | null {
  const agoMs = parseDuration(text.trim().replace(/\sago$/i, ''));
  if (agoMs !== null) return Math.max(0, Math.round(now - agoMs));
  const [, day, hour, minute = '00', second = '00', fraction = '', zone] =
    TIME.exec(text.trim()) ?? [];
  // `Date` reads February 30 as a day in March.
  if (day === undefined || new Date(day).getUTCDate() !== Number(day.slice(8))) return null;
  const isLocal = zone === undefined && hour !== undefined && defaultZone === 'local';
  const offset = isLocal ? '' : toIsoOffset(zone ?? (defaultZone === null ? '' : 'Z'));
  if (offset === null) return null;
  const ms = fraction.padEnd(3, '0').slice(0, 3);
  const time = Date.parse(`${day}T${padTwo(hour)}:${minute}:${second}.${ms}${offset}`);
  return Number.isNaN(time) ? null : Math.max(0, time);
}

function toIsoOffset(zone: string): string | null {
  const match = ZONE.exec(zone);
  return match && `${match[1] ?? '+'}${padTwo(match[2])}:${padTwo(match[3])}`;
}

function padTwo(digits = ''): string {
  return digits.padStart(2, '0');
}
