import { expect, test } from 'vitest';

import { createPod, createState, getStatus, NOW, TWO } from '../../../test/state-fixture.ts';
import type { ObservedPod } from './observed-state.ts';

const TERMINATING = { deletionDeadline: NOW + 30_000 };

function describe(pods: readonly ObservedPod[]): unknown {
  const state = createState({ pods });
  const resource = { ...state.resource, status: { phase: 'Ready' } };
  const { phase, message, readyPods, conditions } = getStatus({ ...state, resource });
  const met = conditions.filter(
    ({ type, status }) => /Ready|Avail/.test(type) && status === 'True',
  );
  return [phase, message, readyPods, ...met.map(({ type }) => type)];
}

test('a terminating pod is not ready, although it still serves', () => {
  const pods = TWO.map((name) => createPod(name));
  expect(describe(pods)).toEqual(['Ready', '', '2/2', 'Ready', 'Available']);
  expect(describe([createPod('um-a-0', TERMINATING), createPod('um-b-0')])).toEqual([
    'Degraded',
    'um-a-0 is terminating',
    '1/2',
    'Available',
  ]);
  expect(describe([...pods, createPod('um-a-1', TERMINATING)])).toEqual([
    'Scaling',
    'um-a-1 is terminating',
    '2/3',
    'Available',
  ]);
});
