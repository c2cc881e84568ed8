import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';

/** A fast `toStrictEqual` for loops. The matcher is slow on buffers, so it only runs to report a difference. */
export function expectSame(actual: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(actual, expected)) {
    expect(actual).toStrictEqual(expected);
    throw new Error('values differ');
  }
}
