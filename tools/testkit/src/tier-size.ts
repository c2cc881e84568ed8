/** Without `--campaign`, the long tier runs at most this multiple of CI's size. */
const LONG_TIER_FACTOR = 3;

/** Checks whether the long tier is running. It repeats the randomized unit tests and the `*fuzz.test.ts` files. */
export function isLongTier(): boolean {
  return process.env['UNDERMOON_TEST_TIERS'] === 'long';
}

/**
 * Chooses the size of a randomized test, such as its number of iterations. `full` is the size in CI, and `long` that in
 * `npm run test:long -- --campaign`. The long tier's default is between them.
 */
export function sizeForTier(sizes: { readonly full: number; readonly long: number }): number {
  if (process.env['UNDERMOON_TEST_CAMPAIGN'] !== undefined) return sizes.long;
  return isLongTier() ? Math.min(sizes.long, sizes.full * LONG_TIER_FACTOR) : sizes.full;
}

/** Checks whether `npm run coverage` is running. The commands then have source maps and count what they execute. */
export function isCoverageRun(): boolean {
  return process.env['UNDERMOON_COVERAGE_DIR'] !== undefined;
}
