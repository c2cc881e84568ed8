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
  isPaused = false,
) {
  const migrations = starts.map((start, index) => ({
    task: { slots: { ranges: [[start, start + 99]], tag: NO_TAG } },
    isRunning: index === 0,
  }));
  const running = {
    slots: `${starts[0]}-${starts[0]! + 99}`,
    progress: { state: 'copying', done },
  };
  return trackMigrations(previous, time, { isPaused, migrations } as unknown as ClusterMigrations, [
    running as RunningMigration,
  ]);
}

it('estimates the time left for the running and the pending migrations', () => {
  let state = track(null, 0, [0, 100], 0);
  expect(state?.summary).toEqual({ done: 0, slotsLeft: 200, remainingMs: null, isPaused: false });
  expect(state?.migrations.map((each) => each.state)).toEqual(['copying', 'pending']);
  state = track(state, 10_000, [0, 100], 0.5);
  expect(state?.summary).toMatchObject({ done: 0.25, remainingMs: 30_000 });
  state = track(state, 20_000, [100], 0);
  expect(state?.summary).toMatchObject({ done: 0.5, slotsLeft: 100, remainingMs: 20_000 });
  state = track(state, 500_000, [100], 0, true);
  expect(state?.summary).toMatchObject({ remainingMs: null, isPaused: true });
  state = track(state, 510_000, [100], 0.5);
  expect(state?.summary).toMatchObject({ done: 0.75, remainingMs: 10_000 });
  expect(track(state, 520_000, [], 0)).toBeNull();
});
