import type { RunningMigration } from '@undermoon/admin';
import type { ClusterMigrations } from '@undermoon/broker-api';
import { NO_TAG } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { trackMigrations, type MigrationState } from './migrations.ts';

/** The first of the migrations, of 100 slots each, is running. */
function track(
  previous: MigrationState | null,
  time: number,
  starts: number[],
  done: number,
  { isPaused = false, problem = '' } = {},
) {
  const migrations = starts.map((start, index) => ({
    task: { slots: { ranges: [[start, start + 99]], tag: NO_TAG } },
    isRunning: index === 0,
  }));
  const running = {
    slots: `${starts[0]}-${starts[0]! + 99}`,
    progress: { state: 'copying', done, problem },
  };
  const plan = { isPaused, migrations } as unknown as ClusterMigrations;
  const view = { time, pollIntervalMs: 1000 };
  return trackMigrations(previous, view, plan, [running as RunningMigration]);
}

it('estimates the time left for the running and the pending migrations', () => {
  let state = track(null, 0, [0, 100], 0);
  expect(state?.summary).toEqual({ done: 0, slotsLeft: 200, remainingMs: null, state: 'running' });
  expect(state?.migrations.map((each) => each.state)).toEqual(['copying', 'pending']);
  state = track(state, 10_000, [0, 100], 0.5);
  expect(state?.summary).toMatchObject({ done: 0.25, remainingMs: 30_000 });
  state = track(state, 20_000, [100], 0);
  expect(state?.summary).toMatchObject({ done: 0.5, slotsLeft: 100, remainingMs: 20_000 });
  state = track(state, 500_000, [100], 0, { isPaused: true });
  expect(state?.summary).toMatchObject({ remainingMs: null, state: 'paused' });
  state = track(state, 510_000, [100], 0.5);
  expect(state?.summary).toMatchObject({ done: 0.75, remainingMs: 10_000 });
  expect(track(state, 520_000, [], 0)).toBeNull();
});

it('reports a stall, and leaves its duration out of the next estimate', () => {
  expect(track(null, 0, [0], 0, { problem: 'OOM' })?.summary.state).toBe('stalled');
  let state = track(track(null, 0, [0], 0), 10_000, [0], 0.5);
  state = track(state, 20_000, [0], 0.5);
  expect(state?.summary.state).toBe('running');
  state = track(state, 30_000, [0], 0.5);
  expect(state?.summary).toMatchObject({ state: 'stalled', remainingMs: null });
  state = track(state, 31_000, [0], 0.75);
  expect(state?.summary).toMatchObject({ state: 'running', remainingMs: 1000 });
});
