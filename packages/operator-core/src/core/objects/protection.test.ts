import { expect, test } from 'vitest';
import { createState } from '../../../test/state-fixture.ts';
import { buildProtectionObjects } from './protection.ts';

test.each([
  [['um-a-0', 'um-b-0'], 1, undefined],
  [['um-a-0'], 1, [expect.objectContaining({ operator: 'NotIn', values: ['um-b-0'] })]],
  [[], 2, undefined],
])(
  'a disruption budget counts only the pods that are in sync: %j',
  (pods, minAvailable, matchExpressions) => {
    const budget = buildProtectionObjects(createState({}).resource, [1, 1], pods).at(-1);
    const selector = { matchLabels: expect.anything() as unknown, matchExpressions };
    expect(budget?.['spec']).toEqual({ minAvailable, selector });
  },
);
