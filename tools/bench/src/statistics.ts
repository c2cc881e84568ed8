/** Returns the median, or NaN if there are no values. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length / 2;
  const upper = sorted[Math.floor(middle)] ?? Number.NaN;
  if (!Number.isInteger(middle)) return upper;
  return ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}

/** Returns the relative range, (max - min) / median. It is 0 for one value and NaN for none. */
export function spread(values: readonly number[]): number {
  const range = Math.max(...values) - Math.min(...values);
  return range === 0 ? 0 : range / Math.abs(median(values));
}

/**
 * Returns a lower confidence bound for the population median, or `null` if there are too few values. Uses the sign
 * test, so it assumes nothing about the distribution.
 */
export function lowerBoundOfMedian(
  values: readonly number[],
  errorProbability: number,
): number | null {
  const sorted = values.toSorted((a, b) => a - b);
  const count = sorted.length;
  let term = 0.5 ** count;
  let cumulated = term;
  let index = -1;
  while (cumulated <= errorProbability && index + 1 < count) {
    index += 1;
    term *= (count - index) / (index + 1);
    cumulated += term;
  }
  return index === -1 ? null : (sorted[index] ?? null);
}

/** A confidence interval for the population median. */
export interface MedianInterval {
  readonly low: number;
  readonly high: number;
}

/**
 * Returns a confidence interval for the median with `errorProbability` on each side, or `null` if there are too few
 * values.
 */
export function medianInterval(
  values: readonly number[],
  errorProbability: number,
): MedianInterval | null {
  const low = lowerBoundOfMedian(values, errorProbability);
  const mirrored = values.map((value) => -value);
  const high = lowerBoundOfMedian(mirrored, errorProbability);
  return low === null || high === null ? null : { low, high: -high };
}
