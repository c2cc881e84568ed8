import { deriveDeadlines } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import type { ControlState } from './member-state.ts';
import { isHealthy } from './readiness.ts';

it.each([
  ['is about to follow its successor', false, true],
  ['is queued for a full sync', true, false],
])('judges a replica that is still a master and %s', (_, isQueued, expected) => {
  const status = { desired: { role: 'replica' }, observedRole: 'master', link: 'none' };
  const state = {
    deadlines: { current: deriveDeadlines() },
    replication: { statuses: () => [status], isQueued: () => isQueued },
  };
  expect(isHealthy(state as unknown as ControlState, true)).toBe(expected);
});

it.each([
  [false, false, true],
  [false, true, false],
  [true, true, true],
])(
  'judges a replica that was healthy: %s, and writes its AOF: %s',
  (wasHealthy, isRewriting, expected) => {
    const status = { desired: { role: 'replica' }, observedRole: 'replica', link: 'connected' };
    const state = {
      deadlines: { current: deriveDeadlines() },
      replication: { statuses: () => [status], isRewritingAof: () => isRewriting },
    };
    expect(isHealthy(state as unknown as ControlState, wasHealthy)).toBe(expected);
  },
);
