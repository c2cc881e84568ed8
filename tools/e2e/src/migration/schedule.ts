import { until } from '@undermoon/testkit';
import { fetchDigests, fillServer } from './key-digests.ts';
import type { MigrationTestbed } from './migration-testbed.ts';
import { type TestbedOptions, newName, type PlannedMigration } from './migration-testbed.ts';

/** A sequence of events that a slot migration must survive. */
export interface Schedule {
  readonly name: string;
  readonly title: string;
  readonly testbed?: Partial<TestbedOptions>;
  /**
   * Runs the schedule and throws on a violation. `scale` multiplies the amount of data. A string is the reason for
   * skipping the schedule.
   */
  readonly run: ((testbed: MigrationTestbed, scale: number) => Promise<void>) | string;
}

/** Index of the slot group that most schedules migrate. */
export const LAST_QUARTER = 3;
export const isInLastQuarter = (slot: number): boolean => slot >= 12_288;
const KEYS = 12_000;
const SWEPT_MS_MAX = 30_000;

/** Throws an error with `message` unless `condition` is true. */
export function ensure(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(message);
}

/** Fills the first server, starts migrating the last quarter of the slots, and pauses the transfer midway. */
export async function startPausedMigration(
  testbed: MigrationTestbed,
  to = 1,
): Promise<PausedMigration> {
  const name = newName();
  await fillServer(testbed, 0, { name, count: KEYS });
  const all = await fetchDigests(testbed, 0, isInLastQuarter);
  // Ignore other keys, which may be written concurrently.
  const digests = new Map([...all].filter(([key]) => key.startsWith(name)));
  const { migration, relay } = await testbed.planAndPause(LAST_QUARTER, to);
  return { name, digests, migration, resume: () => relay.thaw() };
}

export interface PausedMigration {
  /** Prefix of the keys written for this migration. */
  readonly name: string;
  /** Digests of the source's keys in the migrating slots. */
  readonly digests: ReadonlyMap<string, string>;
  readonly migration: PlannedMigration;
  readonly resume: () => void;
}

/** Waits until a proxy's Redis server has no keys left in the last quarter of the slots. */
export async function untilSwept(testbed: MigrationTestbed, index: number): Promise<void> {
  await until(
    'the source has deleted the migrated keys',
    async () => (await fetchDigests(testbed, index, isInLastQuarter)).size === 0,
    { timeoutMs: SWEPT_MS_MAX },
  );
}
