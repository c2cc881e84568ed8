import { expect, test } from 'vitest';
import { createPod, createState, getStatus, TWO } from '../../../test/state-fixture.ts';
import type { UndermoonSpec } from '../resource.ts';
import type { ObservedState } from './observed-state.ts';
import { planRedisSettings } from './redis-settings.ts';

const OLD_PODS = TWO.map((name) => createPod(name, { revision: 'old', hasMemoryLimit: true }));

/** Returns a cluster with 256 MB whose StatefulSets have been built from the changed spec. */
function change(fields: Partial<UndermoonSpec>): ObservedState {
  const { resource, sets } = createState({});
  const spec = { ...resource.spec, ...fields };
  return createState({
    resource: { ...resource, spec },
    sets: sets.map((set) => ({ ...set, maxMemory: spec.maxMemory })),
  });
}

test('stores maxMemory with its output buffer, and is not ready before', () => {
  const state = change({ maxMemory: 2048 });
  expect(planRedisSettings(state)).toEqual([
    ['redis_locked', expect.stringContaining('maxmemory=2048mb save')],
    ['redis.client-output-buffer-limit', 'replica 512mb 0 0'],
  ]);
  expect([getStatus(state).phase, getStatus(change({})).phase]).toEqual(['Upgrading', 'Ready']);
});

test('leaves the buffers to redisArgs', () => {
  const redisArgs = ['--repl-backlog-size', '1gb', '--client-output-buffer-limit replica 0 0 0'];
  expect(planRedisSettings(change({ maxMemory: 2048, redisArgs }))).toEqual([
    ['redis_locked', expect.stringContaining('maxmemory=2048mb repl-backlog-size save')],
  ]);
});

test('raises maxMemory and starts eviction only once every pod has the resources of the same spec', () => {
  const state = change({ maxMemory: 512, maxMemoryPolicy: 'allkeys-lru' });
  const unobserved = state.sets.map((set) => ({ ...set, revision: null }));
  for (const more of [{ sets: change({}).sets }, { sets: unobserved }, { pods: OLD_PODS }]) {
    expect(planRedisSettings({ ...state, ...more })).toEqual([]);
  }
});

test('raises maxMemory at once if no outdated pod has a memory limit', () => {
  const pods = OLD_PODS.map((pod) => ({ ...pod, hasMemoryLimit: false }));
  const [lock] = planRedisSettings({ ...change({ maxMemory: 512 }), pods });
  expect(lock?.[1]).toContain('maxmemory=512mb');
});

test('lowers maxMemory after a scale-out, and before a rollout', () => {
  expect(planRedisSettings(change({ maxMemory: 128, chunkNumber: 2 }))).toEqual([]);
  const [lock] = planRedisSettings({ ...change({ maxMemory: 128 }), pods: OLD_PODS });
  expect(lock?.[1]).toContain('maxmemory=128mb');
});
