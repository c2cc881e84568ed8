import { expect, it } from 'vitest';
import { computeCommandRate, computeNextPace, PACE_MIN, type Pace } from './transfer-pace.ts';

/** The transfer rate without a limit. */
const CAPACITY = 200_000_000;
const IDLE = { rate: 20, delayMs: Infinity };

/** Returns the transfer rate after 20 rounds, next to an idle server. */
function simulate(rate: number, getDelayMs: (bytesPerSecond: number) => number): number {
  let pace: Pace = null;
  let bytesPerSecond = CAPACITY;
  for (let round = 0; round < 20; round++) {
    pace = computeNextPace(
      pace,
      [IDLE, { rate, delayMs: getDelayMs(bytesPerSecond) }],
      bytesPerSecond,
    );
    bytesPerSecond = Math.min(CAPACITY, pace ?? CAPACITY);
  }
  return bytesPerSecond;
}

it('reaches full speed while a light load waits for a millisecond', () => {
  expect(simulate(3000, () => 1)).toBe(CAPACITY);
});

it('settles at the rate that uses up the latency budget', () => {
  expect(simulate(2000, (bytesPerSecond) => bytesPerSecond / 5e6)).toBeCloseTo(75e6);
});

it.each([
  ['is saturated', 40_000, 0.3],
  ['is saturated, and has lost throughput', 15_000, 0.5],
  ['does not answer the probe', 3000, Infinity],
])('keeps the minimum rate if a server %s', (_, rate, delayMs) => {
  expect(simulate(rate, () => delayMs)).toBe(PACE_MIN);
});

it('starts slowly once clients are active', () => {
  expect(computeNextPace(null, [IDLE, { rate: 500, delayMs: 0 }], CAPACITY)).toBe(PACE_MIN);
  expect(computeNextPace(null, [IDLE, { rate: 499, delayMs: 50 }], CAPACITY)).toBe(null);
});

it('slows down at once from a limit that it never reached', () => {
  expect(computeNextPace(1e12, [{ rate: 3000, delayMs: 100 }], CAPACITY)).toBe(CAPACITY / 2);
});

it('does not take the writes of other transfers for clients that saturate the destination', () => {
  const next = (readRate: number): Pace =>
    computeNextPace(PACE_MIN, [{ rate: 50_000, readRate, delayMs: 1 }], PACE_MIN);
  expect(next(0)).toBeGreaterThan(PACE_MIN);
  expect(next(40_000)).toBe(PACE_MIN);
});

it('does not speed up while it is paused', () => {
  expect(computeNextPace(PACE_MIN, [{ rate: 3000, delayMs: 0 }], 0)).toBe(PACE_MIN);
});

it("computes the command rate from the server's clock", () => {
  const from = { commands: 100, reads: 0, recentOpsPerSecond: 0, atUs: 1_000_000 };
  expect(computeCommandRate(from, { ...from, commands: 300, atUs: 1_500_000 })).toBe(400);
  // The count can drop if commands of the transfer were subtracted before the server received them.
  expect(computeCommandRate(from, { ...from, commands: 90, atUs: 1_500_000 })).toBe(0);
});
