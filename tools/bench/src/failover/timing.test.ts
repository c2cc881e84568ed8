import { expect, it } from 'vitest';
import { summarizeTimings } from './timing.ts';

it('computes the median and the maximum', () => {
  const samples = Array.from({ length: 200 }, (_, index) => 200 - index);
  expect(summarizeTimings(samples)).toEqual({ count: 200, p50Ms: 100, maxMs: 200 });
  expect(summarizeTimings([5])).toEqual({ count: 1, p50Ms: 5, maxMs: 5 });
});
