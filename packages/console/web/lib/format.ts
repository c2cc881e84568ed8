import { formatDuration, formatScaled } from '@undermoon/runtime';

/** Shown in place of a value that is unknown. */
export const UNKNOWN = '-';

type Value = number | null | undefined;

const integer = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const timeOfDay = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const weekday = new Intl.DateTimeFormat('en-GB', { weekday: 'short' });
const date = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });
const day = new Intl.DateTimeFormat('en-GB', { dateStyle: 'full' });

/** Formats an exact count: `16,384`. */
export function formatInteger(value: Value): string {
  return value === null || value === undefined ? UNKNOWN : integer.format(value);
}

/** Formats a count or a rate compactly: `12.3k`. */
export function formatCount(value: Value): string {
  if (value === null || value === undefined) return UNKNOWN;
  return formatScaled(value, 1000, ['', 'k', 'M', 'B']);
}

/** Formats a fraction of 1, with one decimal below 10%. */
export function formatPercent(fraction: number): string {
  if (fraction > 0 && fraction < 0.001) return '<0.1%';
  return `${Number((fraction * 100).toFixed(fraction < 0.1 ? 1 : 0))}%`;
}

/** Formats a duration, rounded to seconds: `3 min 20 s`. */
export function formatWholeSeconds(ms: number): string {
  return ms < 500 ? '0 s' : formatDuration(Math.round(ms / 1000) * 1000);
}

/** Formats an age in its largest unit: `3 min ago`. */
export function formatAge(ms: number): string {
  return ms < 5000 ? 'just now' : `${formatWholeSeconds(ms).split(' ', 2).join(' ')} ago`;
}

/** Formats Unix milliseconds as the local time of day: `21:04:59`. */
export function formatTimeOfDay(timeMs: number): string {
  return timeOfDay.format(timeMs);
}

/** Formats a recent time like `formatTimeOfDay`, with its weekday unless that is today: `Tue 21:04:59`. From six days on, it has the date instead. */
export function formatMoment(timeMs: number, nowMs: number): string {
  const isToday = formatDay(timeMs) === formatDay(nowMs);
  const prefix = nowMs - timeMs < 6 * 86_400_000 ? weekday : date;
  return isToday ? formatTimeOfDay(timeMs) : `${prefix.format(timeMs)} ${formatTimeOfDay(timeMs)}`;
}

/** Formats Unix milliseconds as the local date. */
export function formatDay(timeMs: number): string {
  return day.format(timeMs);
}

/** Formats a count with its noun: `1 proxy`, `2 proxies`. */
export function pluralize(count: number, singular: string, plural = `${singular}s`): string {
  return `${formatInteger(count)} ${count === 1 ? singular : plural}`;
}

/** Turns a phrase into the start of a sentence. */
export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
