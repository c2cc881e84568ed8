import { seededRandom } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { TrafficSampler } from './traffic-sampler.ts';

const BUDGET = 2000;
const TICK_MS = 100;

/** Drives a sampler as an event loop does, with a seeded random source and simulated time. */
function createLoop(seed: number, budget = BUDGET) {
  const source = seededRandom(seed);
  const random = (): number => source.int(2 ** 32) / 2 ** 32;
  const sampler = new TrafficSampler(budget, seed + 100, 0);
  let nowMs = 0;
  let number = 0;
  /** Returns the number of samples. `getKey` receives the sequence number of each sampled command. */
  const run = (perSecond: number, seconds: number, getKey: (number: number) => string): number => {
    let samples = 0;
    for (const endMs = nowMs + 1000 * seconds; nowMs < endMs; sampler.tick((nowMs += TICK_MS))) {
      for (let i = 0; i < (perSecond * TICK_MS) / 1000; i++, number++) {
        if (--sampler.countdown !== 0) continue;
        if (!sampler.takeSample()) continue;
        const { weight } = sampler;
        const key = Buffer.from(getKey(number));
        sampler.recent.addKey(key, 0, key.length, 0, 1, { weight, isWrite: false, database: 0 });
        samples++;
      }
    }
    return samples;
  };
  return { sampler, random, run, report: () => sampler.recent.report(nowMs, true) };
}

/** The cumulative weights of a million keys with the exponent 0.99. */
const ZIPF = new Float64Array(1_000_000);
for (let rank = 0, sum = 0; rank < ZIPF.length; rank++) ZIPF[rank] = sum += (rank + 1) ** -0.99;

function findZipfRank(fraction: number): number {
  const target = fraction * ZIPF.at(-1)!;
  let [low, high] = [0, ZIPF.length - 1];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (ZIPF[middle]! < target) low = middle + 1;
    else high = middle;
  }
  return low;
}

test.each([2000, 5000, 500_000])(
  'finds 9 of the top 10 of a million Zipf keys within 10 s, at %i commands per second',
  (perSecond) => {
    for (const seed of [1, 2, 3]) {
      const { random, run, report } = createLoop(seed);
      run(1_000_000, 1, (number) => `old:${number % 10}`);
      run(perSecond, 10, () => `key:${findZipfRank(random())}`);
      const top = report().hotKeys.slice(0, 10);
      expect(top.filter(({ key }) => /^key:\d$/.test(key)).length).toBeGreaterThanOrEqual(9);
    }
  },
);

test('counts light traffic exactly, and forgets it after 10 s', () => {
  const { run, report } = createLoop(1);
  run(1600, 11, (number) => `key:${number % 16}`);
  expect(report().hotKeys.map(({ readsPerSecond }) => Math.round(readsPerSecond))).toEqual(
    Array.from({ length: 16 }, () => 100),
  );
  expect(report().prefixes).toMatchObject([{ prefix: 'key:', writesPerSecond: 0 }]);
  run(0, 10, () => '');
  expect(report()).toMatchObject({ readsPerSecond: 0, slotHeat: [], hotKeys: [], prefixes: [] });
});

test('estimates heavy, periodic traffic within its budget', () => {
  const { run, report } = createLoop(1);
  expect(run(320_000, 20, (number) => `key:${number % 16}`)).toBeLessThan(22 * BUDGET);
  const { hotKeys } = report();
  expect(hotKeys).toHaveLength(16);
  for (const { readsPerSecond } of hotKeys) {
    expect(Math.abs(readsPerSecond / 20_000 - 1)).toBeLessThan(0.1);
  }
});

test('charges the budget for each key of a command', () => {
  const { sampler, run } = createLoop(1);
  const samples = run(10_000, 10, () => {
    sampler.charge(49);
    return 'key';
  });
  expect(50 * samples).toBeLessThan(15 * BUDGET);
});

test('samples every command again after a burst', () => {
  const { run } = createLoop(1);
  run(2_000_000, 1, () => 'burst');
  run(100, 3, () => 'quiet');
  expect(run(100, 1, () => 'quiet')).toBe(100);
});

test('keeps a bounded number of names, of bounded length', () => {
  const { sampler, run, report } = createLoop(1);
  run(1000, 9, (number) => (number % 10 === 0 ? 'x'.repeat(5000) : `${number}:unique`));
  const { hotKeys, prefixes } = report();
  expect([hotKeys.length, prefixes.length]).toEqual([100, 100]);
  expect(hotKeys[0]?.key).toBe(`${'x'.repeat(128)}... (4872 more bytes)`);
  expect(sampler.recent.listKeys().length).toBeLessThanOrEqual(5 * 512);
});

test('takes no samples with a budget of 0', () => {
  expect(createLoop(1, 0).run(1000, 3, () => 'key')).toBe(0);
});
