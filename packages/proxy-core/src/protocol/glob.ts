import { matchesGlob } from '@undermoon/acl/internal';

/** The work for one match is limited to a fixed number of steps, plus some for each byte of the text. */
const STEPS_BASE = 10_000;
const STEPS_PER_BYTE = 32;

/**
 * Matches text against a Redis glob pattern. Clients choose both, and a blocked event loop loses its leases, so a match
 * that takes too many steps fails.
 */
export function matchesClientGlob(pattern: Uint8Array, text: Uint8Array): boolean {
  return matchesGlob(pattern, text, 0, text.length, STEPS_BASE + STEPS_PER_BYTE * text.length);
}
