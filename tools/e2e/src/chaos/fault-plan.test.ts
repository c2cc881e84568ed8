import { seededRandom } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { planFaults } from './fault-plan.ts';

const plans = Array.from({ length: 50 }, (_, seed) => planFaults(seededRandom(seed), 30));

it('plans the same faults for the same seed, however many follow', () => {
  expect(planFaults(seededRandom(7), 10)).toEqual(plans[7]?.slice(0, 10));
  expect(plans[8]).not.toEqual(plans[7]);
});

it('wipes data only with the first fault, and then crashes no other Redis server', () => {
  const wiping = plans.filter((plan) => plan.some(({ type }) => type.startsWith('wipe')));
  expect(wiping.length).toBeGreaterThan(0);
  const later = wiping.flatMap((plan) => plan.slice(1).map(({ type }) => type));
  expect(later.filter((type) => /^(wipe|crash)-(redis|host)$/.test(type))).toEqual([]);
});

it('blocks at least one link in every partition', () => {
  const partitions = plans.flat().filter(({ type }) => type.startsWith('partition'));
  expect(Math.min(...partitions.map(({ links }) => links.length))).toBeGreaterThan(0);
});

it('never crashes a Redis server in a round with a full disk', () => {
  const filling = plans.filter((plan) => plan.some(({ type }) => type === 'fill-disk'));
  expect(filling.length).toBeGreaterThan(0);
  const types = filling.flat().map(({ type }) => type);
  expect(types.filter((type) => /^(wipe|crash|lose)-(redis|host)$/.test(type))).toEqual([]);
});

it('plans at most one fault that never heals', () => {
  const counts = plans.map((plan) => plan.filter(({ type }) => type.startsWith('lose')).length);
  expect(Math.max(...counts)).toBe(1);
});
