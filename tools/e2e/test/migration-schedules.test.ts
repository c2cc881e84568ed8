import { expect, it } from 'vitest';
import { runSchedule } from '../src/migration/schedule.ts';
import { SCHEDULES } from '../src/migration/all-schedules.ts';

/**
 * Covers a crash on either side, a lost reply, a failover and late deletions. `pnpm e2e migration` runs all
 * schedules.
 */
const SHORT = new Set(['T3', 'T8', 'T14', 'T15', 'T21']);

it.each(SCHEDULES.filter(({ name }) => SHORT.has(name)))(
  'migrates slots when $title ($name)',
  { timeout: 240_000 },
  async (schedule) => {
    const { outcome, reason } = await runSchedule(schedule, 1);
    expect([outcome, reason]).toEqual(['passed', '']);
  },
);

it('numbers the schedules consecutively', () => {
  expect(SCHEDULES.map(({ name }) => name)).toEqual(
    Array.from({ length: 47 }, (_, index) => `T${index + 1}`),
  );
});
