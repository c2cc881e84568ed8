import type { History, HistoryRange } from '../../src/api-types.ts';

/** The length of each period of the charts, the shortest first. */
export const SPANS_MS = { '5m': 300_000, '1h': 3_600_000, '24h': 86_400_000 };

/** Returns the shortest period that shows something of this age with some time before it, or `null` if none does. */
export function chooseRange(ageMs: number): HistoryRange | null {
  if (ageMs > SPANS_MS['24h']) return null;
  return (['5m', '1h'] as const).find((range) => ageMs < 0.8 * SPANS_MS[range]) ?? '24h';
}

/** Returns the time of the first point if the history lacks the start of the period that begins at `since`. */
export function findLateStart(
  { times: [first], stepMs }: Pick<History, 'times' | 'stepMs'>,
  since: number,
): number | null {
  // Without an open page, samples are up to 15 seconds apart.
  return first !== undefined && first > since + 2 * stepMs + 30_000 ? first : null;
}
