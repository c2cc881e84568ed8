import type { SlotHeat } from '../../src/api-types.ts';

/** The number of `--heat-N` colours. */
export const HEAT_LEVELS = 9;

/** Returns the rate that gets the hottest colour. It is well above the mean, so that an even load does not look hot. */
export function findHeatCeiling(rows: SlotHeat['rows']): number {
  let ceiling = 0;
  for (const row of rows) {
    const mean = row.reduce((sum, rate) => sum + rate, 0) / (row.length || 1);
    ceiling = Math.max(ceiling, 8 * mean, ...row);
  }
  return ceiling;
}

/** Maps a rate to a colour on a square root scale, which keeps warm slots visible next to a hot one. Only 0 maps to 0. */
export function toHeatLevel(rate: number, ceiling: number): number {
  return rate > 0 ? Math.ceil(Math.sqrt(rate / ceiling) * (HEAT_LEVELS - 1)) : 0;
}

/** Splits a row into equal bands and returns the busiest bucket of each, so that a narrow hot spot stays visible. */
export function findPeaks(
  row: readonly number[],
  bands: number,
): { bucket: number; rate: number }[] {
  const peaks: { bucket: number; rate: number }[] = [];
  for (const [bucket, rate] of row.entries()) {
    const band = Math.floor((bucket * bands) / row.length);
    if (rate > (peaks[band]?.rate ?? -1)) peaks[band] = { bucket, rate };
  }
  return peaks;
}

/** Returns the edges of the columns, from 0 to 1. A column ends at its time, and the first is as wide as the second. */
export function toColumnEdges(times: readonly number[]): number[] {
  const [first = 0, second = first + 1] = times;
  const start = first - (second - first);
  const span = (times.at(-1) ?? first) - start;
  return [0, ...times.map((time) => (time - start) / span)];
}

/** Returns an SVG path in a box of 100 by 20, with 0 at the bottom and gaps for `null`. */
export function toSparklinePath(values: readonly (number | null)[]): string {
  const max = Math.max(1, ...values.map((value) => value ?? 0));
  const step = 100 / Math.max(1, values.length - 1);
  return values
    .map((value, index) => {
      if (value === null) return '';
      const command = typeof values[index - 1] === 'number' ? 'L' : 'M';
      return `${command}${(index * step).toFixed(1)} ${(20 - (value / max) * 20).toFixed(1)}`;
    })
    .join('');
}
