/** Drops the digits that would only make a response longer. An unknown value becomes `null`. */
export function round(value: number | null | undefined): number | null {
  if (value === null || value === undefined || Number.isNaN(value)) return null;
  return value >= 100 ? Math.round(value) : Math.round(value * 1000) / 1000;
}
