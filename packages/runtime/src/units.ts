/**
 * Formats three significant digits in the first unit in which the value rounds to less than 1,000.
 * @param units The suffixes, each for `base` times as much as the one before.
 */
export function formatScaled(value: number, base: number, units: readonly string[]): string {
  let scaled = value;
  let index = 0;
  for (; scaled >= 999.5 && index < units.length - 1; index++) scaled /= base;
  return `${Number((Math.round(scaled * 1000) / 1000).toPrecision(3))}${units[index]}`;
}

/** Formats a size in binary units: `1.5 GiB`. An unknown size is `-`. */
export function formatBytes(bytes: number | null | undefined): string {
  if (bytes === null || bytes === undefined) return '-';
  return formatScaled(bytes, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB']);
}

/** Formats a duration: `0.25 ms`, `1.2 s`, or from one minute in its two largest units, `3 min 20 s`. An unknown one is `-`. */
export function formatDuration(ms: number | null | undefined): string {
  if (ms === null || ms === undefined) return '-';
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) return formatScaled(ms, 1000, [' ms', ' s']);
  const parts = [
    [Math.floor(seconds / 86_400), 'd'],
    [Math.floor(seconds / 3600) % 24, 'h'],
    [Math.floor(seconds / 60) % 60, 'min'],
    [seconds % 60, 's'],
  ] as const;
  const first = parts.findIndex(([count]) => count > 0);
  return parts
    .slice(first, first + 2)
    .flatMap(([count, unit]) => (count > 0 ? [`${count} ${unit}`] : []))
    .join(' ');
}

/** Formats a date or Unix milliseconds as an ISO 8601 time in UTC: `2026-01-31T12:00:00.250Z`, or `2026-01-31T12:00:00Z`. */
export function formatTime(time: Date | number, precision: 'ms' | 'seconds' = 'ms'): string {
  const text = new Date(time).toISOString();
  return precision === 'ms' ? text : text.replace(/\.\d+/, '');
}
