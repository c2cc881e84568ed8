/** Checks whether the long tier is running. It repeats the unit tests and the `*fuzz.test.ts` files. */
export function isLongTier(): boolean {
  return process.env['UNDERMOON_TEST_TIERS'] === 'long';
}

/** Chooses the size of a randomized test, such as its number of iterations, for the tier that is running. */
export function sizeForTier(sizes: { readonly full: number; readonly long: number }): number {
  return isLongTier() ? sizes.long : sizes.full;
}
