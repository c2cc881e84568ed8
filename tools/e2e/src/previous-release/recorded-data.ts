// The data that record.ts writes to a cluster. The fixtures depend on these values, so they never change.
import { slotTags } from '@undermoon/testkit';

/** The keys `key:<number>` have `VALUE` followed by their number, compressed. The key `uncompressed` has `VALUE`. */
export const KEY_COUNT = 40;
export const VALUE: string = 'value '.repeat(20);
/** The number of sets `ballast:<number>`. */
export const BALLAST_COUNT = 600;
/** The element `job` is on its way from the first list to the second, which has `done`. */
export const SOURCE: string = `queue:{${slotTags()[0]}}`;
export const DESTINATION: string = `queue:{${slotTags()[8000]}}`;

/** Returns a key of each of the two shards that the recorded transactions span. */
export function listKeyPair(name: 'prepared' | 'committed'): [near: string, far: string] {
  return [`${name}:{${slotTags()[0]}}`, `${name}:{${slotTags()[8000]}}`];
}
