import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { dueAtUs, dueCount, GROUP_US } from './rate-job.ts';

describe('fixed-rate schedule', () => {
  it('schedules exactly the configured number of requests per second', () => {
    for (const rate of [1000, 3999, 40_000, 123_456]) {
      expect(dueCount(1e6 - 1, rate)).toBe(rate);
    }
    expect(dueCount(-1, 40_000)).toBe(0);
    expect(dueCount(0, 40_000)).toBe(10);
    expect(dueCount(GROUP_US - 1, 40_000)).toBe(10);
    expect(dueCount(GROUP_US, 40_000)).toBe(20);
  });

  it('returns the earliest time at which each request is due', async () => {
    const rate = fc.integer({ min: 100, max: 1_000_000 });
    const index = fc.integer({ min: 0, max: 10_000_000 });
    await fc.assert(
      fc.property(rate, index, (requestsPerSecond, number) => {
        const atUs = dueAtUs(number, requestsPerSecond);
        expect(dueCount(atUs, requestsPerSecond)).toBeGreaterThan(number);
        expect(dueCount(atUs - 1, requestsPerSecond)).toBeLessThanOrEqual(number);
      }),
    );
  });
});
