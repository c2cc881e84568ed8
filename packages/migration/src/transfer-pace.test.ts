import { expect, it } from 'vitest';
import {
  chooseInitialPace,
  UNLIMITED_PACE,
  computeNextPace,
  computeCommandRate,
  type Pace,
  type ClientStats,
} from './transfer-pace.ts';

const WRITTEN = 200_000_000;

const createStats = (rate: number, latencyMs = 1): ClientStats => ({ rate, latencyMs });

/** Simulates many rounds with clients whose 10,000 commands per second drop in proportion to the transfer rate. */
function simulate(costPerByte: number): { pace: Pace; retainedShare: number } {
  let pace = UNLIMITED_PACE;
  let retainedShare = 1;
  for (let round = 0; round < 50; round++) {
    const bytesPerSecond = Math.min(WRITTEN, pace.bytesPerSecond ?? WRITTEN);
    retainedShare = Math.max(0, 1 - bytesPerSecond * costPerByte);
    const busy = [createStats(10_000 * retainedShare), createStats(0)];
    pace = computeNextPace(pace, {
      busy,
      baseline: [createStats(10_000), createStats(0)],
      bytesPerSecond,
    });
  }
  return { pace, retainedShare };
}

it('does not throttle while clients are unaffected', () => {
  expect(simulate(0.05 / WRITTEN).pace.bytesPerSecond).toBe(null);
});

it('preserves most of the client throughput and uses the rest', () => {
  const { retainedShare } = simulate(0.8 / WRITTEN);
  expect(retainedShare).toBeGreaterThan(0.7);
  expect(retainedShare).toBeLessThan(0.9);
});

it('keeps a minimum rate however busy the servers are', () => {
  expect(simulate(1 / 1_000_000).pace.bytesPerSecond).toBe(8_000_000);
});

it('starts slowly if clients are active, or become active later', () => {
  const slow = { bytesPerSecond: 8_000_000, retainedShare: 1 };
  expect(chooseInitialPace([createStats(0), createStats(20_000)])).toEqual(slow);
  const busy = [createStats(0), createStats(5000)];
  const round = { busy, baseline: [createStats(0), createStats(20_000)], bytesPerSecond: WRITTEN };
  expect(computeNextPace(UNLIMITED_PACE, round)).toEqual(slow);
  expect(chooseInitialPace([createStats(0), createStats(20)])).toBe(UNLIMITED_PACE);
});

it('slows down if client latency rises at the same throughput', () => {
  const fast = { bytesPerSecond: 50_000_000, retainedShare: 1 };
  const baseline = [createStats(5000, 0.5)];
  const next = (latencyMs: number): Pace =>
    computeNextPace(fast, {
      busy: [createStats(5000, latencyMs)],
      baseline,
      bytesPerSecond: 50_000_000,
    });
  expect(next(0.55).bytesPerSecond).toBe(75_000_000);
  expect(next(3).bytesPerSecond).toBeLessThan(50_000_000);
});

it('does not speed up twice after a single good round', () => {
  const after = (pace: Pace, rate: number): Pace =>
    computeNextPace(pace, {
      busy: [createStats(rate)],
      baseline: [createStats(10_000)],
      bytesPerSecond: WRITTEN,
    });
  const faster = after(chooseInitialPace([createStats(10_000)]), 10_000);
  expect(faster.bytesPerSecond).toBe(12_000_000);
  expect(after(faster, 8000).bytesPerSecond).toBe(12_000_000);
  expect(after(faster, 10_000).bytesPerSecond).toBe(18_000_000);
});

it("computes the command rate from the server's clock", () => {
  const from = { commands: 100, recentOpsPerSecond: 0, atUs: 1_000_000 };
  expect(computeCommandRate(from, { ...from, commands: 300, atUs: 1_500_000 })).toBe(400);
  // The count can drop if commands of the transfer were subtracted before the server received them.
  expect(computeCommandRate(from, { ...from, commands: 90, atUs: 1_500_000 })).toBe(0);
});
