import { Buffer } from 'node:buffer';

/**
 * Compares two texts in a time that does not tell where they differ. The time depends only on the secret, so that a
 * password of many megabytes cannot stop the event loop.
 */
export function secretEquals(given: Uint8Array, secret: string): boolean {
  const wanted = Buffer.from(secret);
  let difference = given.length ^ wanted.length;
  for (let i = 0; i < wanted.length; i++) {
    difference |= (given[i % Math.max(1, given.length)] ?? 0) ^ (wanted[i] ?? 0);
  }
  return difference === 0;
}
