import { seededRandom } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { planFaults, SHORT_TIMEOUTS } from './fault-plan.ts';
import { drawShape } from './shapes.ts';

function planRound(seed: number, count: number, durability = 'replicated') {
  const random = seededRandom(seed);
  const shape = drawShape(random, {}, durability);
  return { shape, ...planFaults(random, shape, durability, count) };
}

const rounds = Array.from({ length: 100 }, (_, seed) => planRound(seed, 30));
const plans = rounds.map(({ faults }) => faults);

function listReplicaCounts({ shape, faults }: ReturnType<typeof planRound>): number[] {
  return [shape, ...faults.map(({ target }) => target)].map(({ replicas }) => replicas);
}

it('plans the same faults for the same seed, however many follow', () => {
  expect(planRound(7, 10).faults).toEqual(plans[7]?.slice(0, 10));
  expect(plans[8]).not.toEqual(plans[7]);
});

it('draws chunks and every number of replicas that the durability allows', () => {
  const kinds = rounds.map(({ shape }) => `${shape.layout} ${shape.replicas}`);
  expect(new Set(kinds)).toEqual(new Set(['chunks 1', 'shards 0', 'shards 1', 'shards 2']));
  const strict = rounds.map((_, seed) => planRound(seed, 30, 'replicated_strict'));
  expect(new Set(strict.flatMap(listReplicaCounts))).toEqual(new Set([1, 2]));
});

it('destroys data only in rounds that always have replicas', () => {
  const destructive = rounds.filter(
    ({ hostLoss, faults }) =>
      hostLoss !== null || faults.some(({ type }) => /^(wipe|lose)/.test(type)),
  );
  expect(new Set(destructive.flatMap(listReplicaCounts))).toEqual(new Set([1, 2]));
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

it('plans freezes that end before the failure timeout, and others that outlast every deadline', () => {
  const { failureTimeoutMs, replacementDelayMs } = SHORT_TIMEOUTS;
  const freezes = plans.flat().filter(({ type }) => type === 'freeze-redis');
  const durations = freezes.map(({ durationMs }) => durationMs);
  expect(Math.min(...durations)).toBeLessThan(failureTimeoutMs);
  expect(Math.max(...durations)).toBeGreaterThan(4 * failureTimeoutMs + replacementDelayMs);
});
