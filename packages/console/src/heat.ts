import type { KeyStats } from '@undermoon/admin';
import { HEAT_BUCKET_COUNT } from '@undermoon/cluster-meta';

/** The number of columns of the heat map. */
export const BUCKET_COUNT = 128;
const ROWS_MAX = 120;
const RANGE_MS = 3_600_000;

/** The accesses per second of each bucket of slots, around one point in time. */
export interface HeatRow {
  readonly time: number;
  readonly rates: Float32Array;
}

/**
 * Returns the rows of the last hour with a new sample. Beyond the limit, the two closest rows are merged, so the
 * resolution is the best that the covered time allows.
 */
export function addHeatRow(
  previous: readonly HeatRow[],
  time: number,
  sample: KeyStats['slotHeat'],
): readonly HeatRow[] {
  const rates = new Float32Array(BUCKET_COUNT);
  for (const [bucket, rate] of sample) {
    const index = Math.floor((bucket * BUCKET_COUNT) / HEAT_BUCKET_COUNT);
    rates[index] = (rates[index] ?? 0) + rate;
  }
  const rows = previous.filter((row) => row.time > time - RANGE_MS && row.time < time);
  if (rows.length >= ROWS_MAX) {
    const spans = rows.map(
      (row, i) => (rows[i + 1]?.time ?? Infinity) - (rows[i - 1]?.time ?? -Infinity),
    );
    const index = spans.indexOf(Math.min(...spans));
    const [older, newer] = rows.slice(index, index + 2);
    if (older !== undefined && newer !== undefined) {
      const mean = newer.rates.map((rate, bucket) => (rate + (older.rates[bucket] ?? 0)) / 2);
      rows.splice(index, 2, { time: newer.time, rates: mean });
    }
  }
  return [...rows, { time, rates }];
}
