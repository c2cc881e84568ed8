import { expect, test } from 'vitest';
import { TrafficSampler } from './traffic-sampler.ts';

/** Runs commands that cycle through 16 kinds, and returns the estimate for each kind and the number of samples. */
function run(perSecond: number, seconds: number): { estimates: number[]; samples: number } {
  let seed = 1;
  const sampler = new TrafficSampler(() => (seed = (seed * 48_271) % 2_147_483_647) / 2 ** 31);
  const estimates = Array.from({ length: 16 }, () => 0);
  let samples = 0;
  sampler.measure(0, 1000 * seconds);
  for (let i = 0; i < perSecond * seconds; i++) {
    if (--sampler.countdown !== 0) continue;
    estimates[i % 16]! += sampler.takeSample((1000 * i) / perSecond);
    samples++;
  }
  return { estimates, samples };
}

test('counts light traffic exactly', () => {
  expect(new Set(run(1600, 10).estimates)).toEqual(new Set([1000]));
});

test('estimates heavy, periodic traffic from a bounded number of samples', () => {
  const { estimates, samples } = run(320_000, 20);
  expect(samples).toBeLessThan(20 * 2200);
  for (const estimate of estimates) expect(Math.abs(estimate / 400_000 - 1)).toBeLessThan(0.1);
});

test('samples only until the longest measurement has ended', () => {
  const sampler = new TrafficSampler(() => 0.5);
  expect(sampler.countdown).toBeGreaterThan(1e9);
  sampler.measure(0, 500);
  sampler.measure(100, 0);
  expect([sampler.takeSample(499), sampler.countdown]).toEqual([1, 1]);
  expect(sampler.takeSample(500)).toBe(0);
  expect(sampler.countdown).toBeGreaterThan(1e9);
  sampler.measure(9000, 500);
  expect([sampler.countdown, sampler.takeSample(9000)]).toEqual([1, 1]);
});
