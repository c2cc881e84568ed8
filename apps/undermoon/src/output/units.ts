const GROUPED = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a count or a rate, such as `0.4`, `12,345` or `1.2M`. An unknown value is `-`, as in the functions below. */
export function formatCount(count: number | null | undefined): string {
  if (count === null || count === undefined) return '-';
  if (count >= 1e9) return `${(count / 1e9).toFixed(1)}G`;
  if (count >= 1e6) return `${(count / 1e6).toFixed(1)}M`;
  return count > 0 && count < 0.95 ? count.toFixed(1) : GROUPED.format(count);
}

/** Formats a size, such as `1.5 GiB`. */
export function formatBytes(bytes: number | null): string {
  if (bytes === null) return '-';
  const exponent = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** exponent;
  return `${value.toFixed(exponent > 0 && value < 10 ? 1 : 0)} ${BYTE_UNITS[exponent]}`;
}

/** Formats a duration, such as `0.25 ms`, `12 s` or `5 min`. */
export function formatDuration(ms: number | null | undefined): string {
  if (ms === null || ms === undefined) return '-';
  if (ms >= 7_200_000) return `${Math.round(ms / 3_600_000)} h`;
  if (ms >= 120_000) return `${Math.round(ms / 60_000)} min`;
  const [value, unit] = ms >= 1000 ? [ms / 1000, 's'] : [ms, 'ms'];
  return `${value < 10 ? Number(value.toFixed(value < 1 ? 2 : 1)) : Math.round(value)} ${unit}`;
}

/** Formats a count with its noun, such as `1 key` or `2 keys`. */
export function formatAmount(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}
