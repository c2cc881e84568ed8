import { systemClock } from '@undermoon/runtime/node';
import { expect, test } from 'vitest';
import { checkDiskFull, isNearlyFull } from './disk-space.ts';

test.each([
  [0, 100, true],
  [31, 1000, true],
  [32, 1_000_000, false],
  [10, 16, false],
  [0, 0, false],
])('%d of %d MiB free is nearly full: %s', (bavail, blocks, expected) => {
  expect(isNearlyFull({ bavail, blocks, bsize: 2 ** 20 })).toBe(expected);
});

test('a directory of another container is unknown', async () => {
  expect(await checkDiskFull('/no/such/directory', systemClock)).toBeUndefined();
});
