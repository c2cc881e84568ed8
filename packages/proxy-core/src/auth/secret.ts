import { Buffer } from 'node:buffer';

/**
 * Compares a password with a secret in constant time. The time depends only on the length of the secret, so a
 * password of many megabytes cannot block the event loop.
 */
export function secretEquals(given: Uint8Array, secret: string): boolean {
  const expected = Buffer.from(secret);
  let difference = given.length ^ expected.length;
  for (let i = 0; i < expected.length; i++) {
    difference |= (given[i % Math.max(1, given.length)] ?? 0) ^ (expected[i] ?? 0);
  }
  return difference === 0;
}
