import { expect, it } from 'vitest';
import { LIFE_CYCLE_SEEDS } from '../../../../bootstrap/tiers.mjs';
import { type LifeCyclePlan, planLifeCycle } from './plan.ts';

const plans = LIFE_CYCLE_SEEDS.map((seed) => planLifeCycle(seed));

function describeServers({ clusters }: LifeCyclePlan): number | string | undefined {
  const [servers, other] = new Set(clusters.flatMap(({ hosts }) => hosts));
  return other === undefined ? servers : 'unequal';
}

it('repeats the plan of a seed', () => {
  expect(planLifeCycle(7, 2)).toEqual(planLifeCycle(7, 2));
});

it('covers every kind of host with the seeds of the long tier', () => {
  expect(new Set(plans.map(describeServers))).toEqual(new Set([1, 2, 3, 4, 'unequal']));
  expect(new Set(plans.map(({ threads, isSecure }) => `${threads} ${isSecure}`))).toEqual(
    new Set(['1 false', '1 true', '3 false', '3 true']),
  );
});

it('covers every kind of event with the seeds of the long tier', () => {
  const events = plans.flatMap((plan) => plan.events);
  const outages = ['failure', 'absence'].flatMap((kind) =>
    [true, false].flatMap((value) => [
      { kind, losesFiles: value },
      { kind, isSilent: value },
    ]),
  );
  const others = ['flapping', 'drain', 'shards', 'replicas'].map((kind) => ({ kind }));
  for (const event of [...outages, ...others, { awaitsBalance: true }])
    expect(events).toContainEqual(expect.objectContaining(event));
});
