import { expect, it } from 'vitest';
import { formatBytes, formatDuration } from '@undermoon/runtime';

import { formatAge, formatCount, formatWholeSeconds } from './format.ts';

it('changes the unit where rounding would give four digits', () => {
  expect([999, 999.6, 12_345, 999_999].map(formatCount)).toEqual(['999', '1k', '12.3k', '1M']);
  expect([1023, 1536, 2 ** 30].map(formatBytes)).toEqual(['0.999 KiB', '1.5 KiB', '1 GiB']);
  expect([0.25, 1200].map(formatDuration)).toEqual(['0.25 ms', '1.2 s']);
});

it('tells an unknown value from zero', () => {
  expect([null, 0].map(formatCount)).toEqual(['-', '0']);
});

it('formats durations in at most two adjacent units', () => {
  expect([-5, 59_600, 200_000, 3_605_000].map(formatWholeSeconds)).toEqual([
    '0 s',
    '1 min',
    '3 min 20 s',
    '1 h',
  ]);
  expect([-100, 200_000].map(formatAge)).toEqual(['just now', '3 min ago']);
});
