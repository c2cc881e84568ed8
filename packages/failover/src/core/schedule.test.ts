import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { backoffMs, dueJobs, jittered, newJob, retarget, drawAt } from './schedule.ts';

const draws = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });

describe('schedule', () => {
  test('back-off doubles up to its limit, within the jitter', async () => {
    const limits = { minMs: 1000, maxMs: 15_000 };
    expect([1, 2, 3, 4, 5, 6, 99].map((attempts) => backoffMs(attempts, limits, 0.5))).toEqual([
      1000, 2000, 4000, 8000, 15_000, 15_000, 15_000,
    ]);
    await fc.assert(
      fc.property(fc.nat(5000), draws, (attempts, draw) => {
        const pause = backoffMs(attempts, limits, draw);
        expect(pause).toBeGreaterThanOrEqual(900);
        expect(pause).toBeLessThanOrEqual(16_500);
      }),
    );
  });

  test('jitter is at most 10%, and successive draws are in range and spread out', async () => {
    await fc.assert(
      fc.property(draws, fc.nat(10_000), (draw, index) => {
        const next = drawAt(draw, index);
        expect(next).toBeGreaterThanOrEqual(0);
        expect(next).toBeLessThan(1);
        expect(Math.abs(jittered(1000, next) - 1000)).toBeLessThanOrEqual(100);
      }),
    );
    expect(new Set([0, 1, 2, 3].map((index) => drawAt(0.3, index).toFixed(2))).size).toBe(4);
  });

  test('selects due jobs up to the limit, most overdue first', () => {
    const jobs = new Map([
      ['late', { ...newJob(0), nextAt: 10 }],
      ['later', { ...newJob(0), nextAt: 5 }],
      ['running', { ...newJob(0), runningId: 1 }],
      ['future', { ...newJob(0), nextAt: 99 }],
      ['unfit', newJob(0)],
    ]);
    const isEligible = (key: string): boolean => key !== 'unfit';
    expect(dueJobs(jobs, 20, 10, isEligible)).toEqual(['later', 'late']);
    expect(dueJobs(jobs, 20, 2, isEligible)).toEqual(['later']);
    expect(dueJobs(jobs, 20, 1, isEligible)).toEqual([]);
  });

  test('retarget keeps existing entries, creates new ones and returns the removed keys', () => {
    const before = new Map([
      ['a', 1],
      ['b', 2],
    ]);
    const { map, gone } = retarget(before, new Set(['b', 'c']), () => 9);
    expect([...map]).toEqual([
      ['b', 2],
      ['c', 9],
    ]);
    expect(gone).toEqual(['a']);
    expect(retarget(before, new Set(['a', 'b']), () => 9).map).toBe(before);
  });
});
