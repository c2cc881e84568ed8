// oxlint-disable vitest/expect-expect -- a schedule throws on a violation
import { sizeForTier } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { SCHEDULES } from '../src/migration/all-schedules.ts';
import { MANY_LISTS, runManyLists } from '../src/migration/many-lists.ts';
import { MigrationTestbed } from '../src/migration/migration-testbed.ts';

const RUNS_ALL = process.env['UNDERMOON_TEST_TIERS']?.includes('long') ?? true;
const SCALE = sizeForTier({ full: 1, long: 10 });

/** The schedules of the full tier: a crash on either side, a lost reply, a failover and late deletions. */
const SHORT = new Set([
  'source-proxy-restart',
  'lost-handover-reply',
  'source-server-kill',
  'destination-server-kill',
  'delete-in-transit',
]);

it.for(SCHEDULES.filter(({ name }) => RUNS_ALL || SHORT.has(name)))(
  'migrates slots when $title ($name)',
  { timeout: 240_000 * SCALE },
  async ({ run, testbed: options }, { skip, onTestFinished }) => {
    if (typeof run === 'string') return skip(run);
    const testbed = await MigrationTestbed.start({ proxies: 2, ...options });
    onTestFinished(() => testbed.stop());
    await run(testbed, SCALE);
  },
);

it.for(RUNS_ALL ? [MANY_LISTS] : [])(
  'loses nothing when $title ($name)',
  { timeout: 1_800_000 },
  async () => {
    console.info(await runManyLists());
  },
);

it('has one schedule for each name', () => {
  const names = SCHEDULES.map(({ name }) => name);
  expect([...new Set([...names, ...SHORT])]).toEqual(names);
});
