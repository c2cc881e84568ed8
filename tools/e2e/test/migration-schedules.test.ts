import { expect, it } from 'vitest';
import { runSchedule } from '../src/migration/schedule.ts';
import { SCHEDULES } from '../src/migration/all-schedules.ts';

/**
 * Covers a crash on either side, a lost reply, a failover and late deletions. `pnpm e2e migration` runs all
 * schedules.
 */
const SHORT = new Set([
  'source-proxy-restart',
  'lost-handover-reply',
  'source-server-kill',
  'destination-server-kill',
  'delete-in-transit',
]);

it.each(SCHEDULES.filter(({ name }) => SHORT.has(name)))(
  'migrates slots when $title ($name)',
  { timeout: 240_000 },
  async (schedule) => {
    const { outcome, reason } = await runSchedule(schedule, 1);
    expect([outcome, reason]).toEqual(['passed', '']);
  },
);

it('has one schedule for each name', () => {
  const names = SCHEDULES.map(({ name }) => name);
  expect([...new Set([...names, ...SHORT])]).toEqual(names);
});
