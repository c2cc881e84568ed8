/**
 * Chooses the size of a randomized test, such as its number of iterations: `long` in the long tier, otherwise
 * `full`. The file must be listed under RANDOMIZED_TESTS in vitest.tiers.ts.
 */
export function sizeForTier(sizes: { readonly full: number; readonly long: number }): number {
  return process.env['UNDERMOON_TEST_TIERS'] === 'long' ? sizes.long : sizes.full;
}
