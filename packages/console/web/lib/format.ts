/** Shown in place of a value that is unknown. */
export const UNKNOWN = '–';

type Value = number | null | undefined;

const integer = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const threeDigits = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 });
const timeOfDay = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const day = new Intl.DateTimeFormat('en-GB', { dateStyle: 'full' });

/** Formats three significant digits in the first unit in which the value rounds to less than 1,000. */
function formatScaled(value: Value, base: number, units: readonly string[]): string {
  if (value === null || value === undefined) return UNKNOWN;
  let scaled = value;
  let index = 0;
  for (; scaled >= 999.5 && index < units.length - 1; index++) scaled /= base;
  return `${threeDigits.format(Math.round(scaled * 1000) / 1000)}${units[index]}`;
}

/** Formats an exact count: `16,384`. */
export function formatInteger(value: Value): string {
  return value === null || value === undefined ? UNKNOWN : integer.format(value);
}

/** Formats a count or a rate compactly: `12.3k`. */
export function formatCount(value: Value): string {
  return formatScaled(value, 1000, ['', 'k', 'M', 'B']);
}

/** Formats a size in binary units: `1.5 GiB`. */
export function formatBytes(bytes: Value): string {
  return formatScaled(bytes, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB']);
}

/** Formats a latency: `0.25 ms` or `1.2 s`. */
export function formatLatency(ms: Value): string {
  return formatScaled(ms, 1000, [' ms', ' s']);
}

/** Formats a fraction of 1, with one decimal below 10%. */
export function formatPercent(fraction: number): string {
  if (fraction > 0 && fraction < 0.001) return '<0.1%';
  return `${Number((fraction * 100).toFixed(fraction < 0.1 ? 1 : 0))}%`;
}

/** Formats a duration in its two largest units: `3 min 20 s`. */
export function formatDuration(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  const parts = [
    [Math.floor(seconds / 86_400), 'd'],
    [Math.floor(seconds / 3600) % 24, 'h'],
    [Math.floor(seconds / 60) % 60, 'min'],
    [seconds % 60, 's'],
  ] as const;
  const first = parts.findIndex(([count]) => count > 0);
  if (first === -1) return '0 s';
  return parts
    .slice(first, first + 2)
    .flatMap(([count, unit]) => (count > 0 ? [`${count} ${unit}`] : []))
    .join(' ');
}

/** Formats an age in its largest unit: `3 min ago`. */
export function formatAge(ms: number): string {
  return ms < 5000 ? 'just now' : `${formatDuration(ms).split(' ', 2).join(' ')} ago`;
}

/** Formats Unix milliseconds as the local time of day: `21:04:59`. */
export function formatTime(timeMs: number): string {
  return timeOfDay.format(timeMs);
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
