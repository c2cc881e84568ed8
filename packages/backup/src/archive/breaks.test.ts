import { expect, it } from 'vitest';

import { CONFIG, createMark, createMemoryArchive, KEY } from '../../test/memory-archive.ts';
import { IndexWriter } from '../archiver/index-writer.ts';
import { Uploader } from '../archiver/uploader.ts';
import type { Archive } from './archive.ts';
import { advanceTrend, EMPTY_TREND, type MasterState } from './breaks.ts';
import { listKeyCounts } from './key-counts.ts';
import { listBackups } from './periods.ts';
import { ALL_SLOTS } from './rounds.ts';
import { selectPoint } from './select-point.ts';

const DAY = 86_400_000;
const MASTER: MasterState = {
  shard: 1,
  slots: ALL_SLOTS,
  address: 'a',
  inSync: ['b'],
  runId: 'run',
  replicationId: 'id',
  offset: 100,
  fork: { replicationId: '0', offset: -2 },
  hasAof: false,
  keys: 1000,
  databases: {},
  flushCount: 0,
};
const NEW = { runId: 'new', replicationId: 'new' };
const FORK = { ...NEW, fork: { replicationId: 'id', offset: 90 } };
const FILL = { databases: { 3: 5 } };
const empty = (flushCount: number): Step => ({ databases: {}, flushCount });

/** A number of keys, or what has changed since the previous round. That was a second ago, unless it says otherwise. */
type Step = number | (Partial<MasterState> & { afterMs?: number });

it.for<[string, Step[], string[]]>([
  ['an empty restart', [1000, { ...NEW, keys: 0 }], ['restarted 1']],
  ['a restart that is refilled at once', [5, { ...NEW, keys: 9 }, 2000], ['restarted 1']],
  ['a restart from an old RDB file', [1000, FORK], ['restarted 1']],
  ['a failover to a stale replica', [1000, { ...FORK, address: 'c' }], ['restarted 1']],
  ['a restart between daily snapshots', [1000, { ...NEW, keys: 9, afterMs: DAY }], ['restarted 1']],
  ['an ordinary failover', [1000, { ...FORK, address: 'b' }], []],
  ['a refilled restart between daily snapshots', [1000, { ...NEW, afterMs: DAY }], ['restarted 1']],
  [
    'two failovers between daily snapshots',
    [1000, { ...NEW, fork: { replicationId: 'other', offset: 100 }, afterMs: DAY }],
    [],
  ],
  ['a restart from an append-only file', [1000, { ...NEW, hasAof: true }], []],
  ['a restart without keys', [0, NEW], []],
  ['a flush', [1000, FILL, empty(1), 5000], ['flushed 2 database 3']],
  ['flushes that are refilled', [FILL, empty(1), FILL, empty(2), FILL], []],
  ['a flush without keys', [0, { flushCount: 1 }], []],
  ['a drained queue', [FILL, { keys: 0, databases: {} }], []],
  ['a cleanup', [1000, 10], []],
  ['a restart, refilled a day ago', [1000, { ...NEW, keys: 0 }, { keys: 950, afterMs: DAY }], []],
  ['a restart six days ago', [1000, { ...NEW, keys: 0 }, { afterMs: 6 * DAY }], ['restarted 1']],
  ['a restart a week ago', [1000, { ...NEW, keys: 0 }, { afterMs: 7 * DAY }], []],
])('the open breaks after %s, with the last round before them', ([, steps, expected]) => {
  let [trend, master, sequence] = [EMPTY_TREND, MASTER, 0];
  for (const [i, step] of steps.entries()) {
    const { afterMs = 1000, ...changes } = typeof step === 'number' ? { keys: step } : step;
    [master, sequence] = [{ ...master, ...changes }, sequence + afterMs];
    trend = advanceTrend(trend, { sequence, time: i + 1, isPoint: true, masters: [master] });
  }
  const found = trend.breaks.map(
    ({ kind, lastPointTime, database }) =>
      `${kind} ${lastPointTime}${database ? ` database ${database}` : ''}`,
  );
  expect(found).toEqual(expected);
});

/** Archives one round per second, each by another process. */
async function archiveRounds(...rounds: Partial<MasterState>[]): Promise<Archive> {
  const { archive } = await createMemoryArchive();
  for (const [i, changes] of rounds.entries()) {
    const state = { ...MASTER, ...changes };
    const writer = new IndexWriter(new Uploader(archive, false));
    await writer.load(await archive.listIndexes());
    const mark = createMark(1000 * (i + 1), {
      shard: state.shard,
      keys: state.databases,
      bytes: state.keys,
    });
    writer.add([{ ...mark, state }], CONFIG);
    await writer.store(
      [{ name: 't', replicationId: 'id', start: 0, end: 0, snapshotSequence: 0 }],
      true,
    );
  }
  return archive;
}

it('a flush leaves no default point only if it has emptied everything selected', async () => {
  const archive = await archiveRounds(
    { databases: { 0: 1000, 2: 5 } },
    { databases: { 0: 3000, 2: 1 }, flushCount: 1 },
  );
  for (const databases of [undefined, [0], [0, 2]])
    expect(await selectPoint(archive, { databases })).toMatchObject({ time: 2000, breaks: [] });
  expect((await selectPoint(archive, {})).warnings.join()).toContain('flush of database 2');
  await expect(selectPoint(archive, { databases: [2] })).rejects.toThrow('flush of database 2');
});

it('a few new keys do not hide a FLUSHALL, and a small database does not prolong it', async () => {
  const select = async (databases: MasterState['databases']): Promise<unknown> => {
    const flushed = [{}, databases].map((keys) => ({ databases: keys, flushCount: 2 }));
    return selectPoint(await archiveRounds({ databases: { 0: 1000, 1: 1 } }, ...flushed), {});
  };
  await expect(select({ 0: 1, 1: 1, 2: 1 })).rejects.toMatchObject({ code: 'BREAK' });
  expect(await select({ 0: 900 })).toMatchObject({ time: 3000 });
});

it('a lost history matters only for the selected slots', async () => {
  // Database 8 is in slot 14171.
  const archive = await archiveRounds({}, { ...NEW, keys: 0, slots: [[0, 8191]] });
  await expect(selectPoint(archive, { databases: [0] })).rejects.toMatchObject({ code: 'BREAK' });
  expect(await selectPoint(archive, { databases: [8] })).toMatchObject({ time: 2000 });
});

it('the key counts keep the points around a loss, through later noise', () => {
  let trend = EMPTY_TREND;
  for (let time = 0; time < 2000; time++) {
    const masters = [{ ...MASTER, databases: { 0: (time < 500 ? 3000 : 1000) + (time % 7) } }];
    trend = advanceTrend(trend, { sequence: 1000 * time, time, isPoint: true, masters });
  }
  const times = trend.keySamples.map(({ time }) => time);
  expect(times).toEqual(expect.arrayContaining([0, 499, 500, 1999]));
  expect(times.length).toBeLessThanOrEqual(16);
});

it.for([
  ['no deletion', [3400, 3755, 3200], 3003, ['0 3003', '5 3003']],
  ['a deletion that the copies hide', [3755, 3655, 3100], 2903, ['0 3003', '1 3003', '5 2903']],
  ['a larger deletion', [3755, 900, 900], 900, ['0 3003', '1 3003', '3 900', '5 900']],
] as const)('the key counts of a migration with %s', ([, during, after, expected]) => {
  let trend = EMPTY_TREND;
  for (const [time, count] of [3003, 3003, ...during, after].entries()) {
    const isMigrating = time >= 2 && time < 2 + during.length;
    const master = { ...MASTER, databases: { 0: count } };
    const masters = [isMigrating ? { ...master, hasStrayKeys: true as const } : master];
    trend = advanceTrend(trend, { sequence: 1000 * time, time, isPoint: true, masters });
    // A break names the time of the newest point.
    expect(trend.keySamples.at(-1)?.time).toBe(time);
    expect(Math.max(...listKeyCounts(trend.keySamples).map(({ keys }) => keys))).toBe(3003);
  }
  const counts = listKeyCounts(trend.keySamples);
  expect(counts.map(({ time, keys }) => `${time} ${keys}`)).toEqual(expected);
});

it('a break between two runs is listed, and leaves no default point', async () => {
  const archive = await archiveRounds(
    ...[1000, 1000, 0, 1].map((keys, i) => ({ ...(i > 1 && NEW), keys, databases: { 0: keys } })),
  );
  expect(await listBackups({ location: archive.store, key: KEY })).toMatchObject({
    periods: [
      { from: 1000, to: 2000, keys: { 0: 1000 }, bytes: 1000 },
      { from: 3000, to: 4000, keys: { 0: 1 } },
    ],
    breaks: [{ kind: 'restarted', keysBefore: 1000, keysAfter: 0 }],
  });
  for (const allowStale of [false, true]) {
    await expect(selectPoint(archive, { allowStale })).rejects.toThrow(
      /shard 1 restarted empty.*options.at \S+02.000Z.*newest point, pass options.at \S+04.000Z/,
    );
  }
  expect((await selectPoint(archive, { at: 1000 })).warnings).toEqual([]);
  expect((await selectPoint(archive, { at: 3000 })).breaks).toHaveLength(1);
  // A lost index does not hide the break, but the expiry of all earlier points ends it.
  const [oldest, lastBefore] = await archive.listIndexes();
  await archive.store.delete(lastBefore!.name);
  await expect(selectPoint(archive, {})).rejects.toMatchObject({ code: 'BREAK' });
  await archive.store.delete(oldest!.name);
  expect((await selectPoint(archive, {})).time).toBe(4000);
});
