/** Created on first use, because loading the locale data would delay the start of every command. */
let grouped: Intl.NumberFormat | undefined;

/** Formats a count or a rate, such as `0.4`, `12,345` or `1.2M`. An unknown value is `-`. */
export function formatCount(count: number | null | undefined): string {
  if (count === null || count === undefined) return '-';
  if (count >= 1e9) return `${(count / 1e9).toFixed(1)}G`;
  if (count >= 1e6) return `${(count / 1e6).toFixed(1)}M`;
  grouped ??= new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
  return count > 0 && count < 0.95 ? count.toFixed(1) : grouped.format(count);
}

/** Formats a count with its noun, such as `1 key` or `2 keys`. */
export function formatAmount(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}
