import { expect, test } from 'vitest';
import { createState } from '../../../test/state-fixture.ts';
import { buildProtectionObjects } from './protection.ts';

test.each([
  [['um-a-0', 'um-b-0'], 1, undefined],
  [['um-a-0'], 2, 'AlwaysAllow'],
  [[], 2, undefined],
])(
  'a disruption budget waits until all pods are in sync: %j',
  (pods, minAvailable, unhealthyPodEvictionPolicy) => {
    const plan = { isStandby: false, hasRunner: false, discards: false };
    const budget = buildProtectionObjects(createState({}).resource, [1, 1], pods, plan).at(-1);
    const selector = { matchLabels: expect.anything() as unknown };
    expect(budget?.['spec']).toEqual({ minAvailable, selector, unhealthyPodEvictionPolicy });
  },
);
