import { expect, it } from 'vitest';

import { CONFIG, createMark, createMemoryArchive, KEY, LOW } from '../../test/memory-archive.ts';
import { IndexWriter } from '../archiver/index-writer.ts';
import { Uploader } from '../archiver/uploader.ts';
import { advanceTrend, EMPTY_TREND, type MasterState } from './breaks.ts';
import { ALL_SLOTS, listBackups } from './periods.ts';
import { selectPoint } from './select-point.ts';

const DAY = 86_400_000;
const MASTER: MasterState = {
  shard: 1,
  slots: ALL_SLOTS,
  isMigrating: false,
  address: 'a',
  inSync: ['b'],
  runId: 'run',
  replicationId: 'id',
  offset: 100,
  fork: { replicationId: '0', offset: -2 },
  hasAof: false,
  keys: 1000,
  databases: {},
  expiringKeys: 0,
  expiredCount: 0,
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
  ['a flush', [3, 3, { keys: 0, flushCount: 1 }], ['flushed 2']],
  ['a flush of a small database', [1000, FILL, empty(1), 5000], ['flushed 2 database 3']],
  [
    'flushes of a database that is refilled each time',
    [FILL, empty(1), FILL, empty(2), FILL],
    ['flushed 3 database 3 refilled'],
  ],
  [
    'flushes that are refilled at once',
    [1000, { flushCount: 1 }, { flushCount: 2 }],
    ['flushed 1 refilled'],
  ],
  ['a flush without keys', [0, { flushCount: 1 }], []],
  ['a deletion that takes seconds', [1000, 1000, 800, 600, 400, 150, 0], ['deleted 2']],
  [
    'a slow decline',
    [1000, ...[700, 500, 300, 200].map((keys) => ({ keys, afterMs: 61_000 }))],
    [],
  ],
  ['mass expiry', [{ expiringKeys: 1000 }, { keys: 0, expiredCount: 1000 }], []],
  [
    'a deletion next to expiry',
    [{ expiringKeys: 9 }, { keys: 0, expiredCount: 999 }],
    ['deleted 1'],
  ],
  ['scaling out', [1000, { isMigrating: true }, { isMigrating: false, slots: LOW }, 200], []],
  ['scaling out between snapshots', [1000, { slots: LOW, keys: 200, afterMs: DAY }], []],
  ['a deletion after scaling', [1000, { slots: LOW }, { afterMs: DAY }, 0], ['deleted 3']],
  ['a deletion in a small cluster', [20, 1], ['deleted 1']],
  ['a small queue', [90, 20], []],
  ['a few deletions', [9, 0], []],
  ['a queue', [1000, 0, 300, 0, 500, 0, 2000, 0], []],
  [
    'a flush of a queue',
    [500, 0, 500, 0, 500, { keys: 0, flushCount: 1 }],
    ['deleted 3 refilled', 'flushed 5'],
  ],
  ['a deletion far beyond the swings', [200, 0, 200, 0, 9000, 0], ['deleted 5']],
  ['a deletion that was undone', [1000, 0, 1000], ['deleted 1 refilled']],
  ['a restart, refilled a day ago', [1000, { ...NEW, keys: 0 }, { keys: 950, afterMs: DAY }], []],
  ['a deletion six days ago', [1000, 0, { afterMs: 6 * DAY }], ['deleted 1']],
  ['a deletion a week ago', [1000, 0, { afterMs: 7 * DAY }], []],
])('the open breaks after %s, with the last round before them', ([, steps, expected]) => {
  let [trend, master, sequence] = [EMPTY_TREND, MASTER, 0];
  for (const [i, step] of steps.entries()) {
    const { afterMs = 1000, ...changes } = typeof step === 'number' ? { keys: step } : step;
    [master, sequence] = [{ ...master, ...changes }, sequence + afterMs];
    trend = advanceTrend(trend, { sequence, time: i + 1, isPoint: true, masters: [master] });
  }
  const found = trend.breaks.map(
    ({ kind, lastPointTime, database, isRefilled }) =>
      `${kind} ${lastPointTime}${database ? ` database ${database}` : ''}${isRefilled ? ' refilled' : ''}`,
  );
  expect(found).toEqual(expected);
});

it('a break between two runs is listed, and leaves no default point', async () => {
  const { archive } = await createMemoryArchive();
  for (const [i, keys] of [1000, 1000, 0, 1].entries()) {
    const writer = new IndexWriter(new Uploader(archive, false));
    await writer.load(await archive.listIndexes());
    const mark = createMark(1000 * (i + 1), { keys: { 0: keys }, bytes: keys });
    writer.add([{ ...mark, state: { ...MASTER, keys } }], CONFIG);
    await writer.store(
      [{ name: 't', replicationId: 'id', start: 0, end: 0, snapshotSequence: 0 }],
      true,
    );
  }
  expect(await listBackups({ location: archive.store, key: KEY })).toMatchObject({
    periods: [
      { from: 1000, to: 2000, keys: { 0: 1000 }, bytes: 1000 },
      { from: 3000, to: 4000, keys: { 0: 1 } },
    ],
    breaks: [{ kind: 'deleted', keysBefore: 1000, keysAfter: 0 }],
  });
  for (const allowStale of [false, true]) {
    await expect(selectPoint(archive, { allowStale })).rejects.toThrow(
      /shard 1 suddenly lost.*options.at \S+02.000Z.*newest point, pass options.at \S+04.000Z/,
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
