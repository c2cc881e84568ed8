import { Buffer } from 'node:buffer';
import type { ClusterMeta, NodeMeta } from '@undermoon/cluster-meta';
import { describe, expect, it } from 'vitest';

import {
  CONFIG,
  createMark,
  createMemoryArchive,
  HIGH,
  LOW,
  writeIndexes,
  writeRound,
  writeTimeline,
} from '../../test/memory-archive.ts';
import type { Archive } from '../archive/archive.ts';
import { createName, formatPartName, type IndexEntry } from '../archive/layout.ts';
import { ALL_SLOTS } from '../archive/rounds.ts';
import { findResumeOffset, isSnapshotContended, mayHaveMovedData } from './decisions.ts';
import { IndexWriter } from './index-writer.ts';
import { findOwnedSlots } from './owned-slots.ts';
import { deleteExpired, findOldestKept } from './retention.ts';
import { findReference } from './round.ts';
import { Uploader } from './uploader.ts';

const DAY = 86_400_000;
const TIMELINE = { name: 't', replicationId: 'new', start: 0, end: 100, snapshotSequence: 0 };

describe('resuming on a server that was promoted at offset 80', () => {
  const info = new Map([
    ['master_replid', 'new'],
    ['master_repl_offset', '200'],
    ['master_replid2', 'old'],
    ['second_repl_offset', '81'],
    ['repl_backlog_active', '1'],
    ['repl_backlog_first_byte_offset', '51'],
  ]);

  it.for([
    ['at the stored end', {}, 100],
    ['no further than the server has come', { end: 300 }, 200],
    ['before the writes that the failover lost', { replicationId: 'old' }, 80],
    ['at the start of the backlog', { end: 50 }, 50],
    ['not before the backlog', { end: 49 }, undefined],
    ['not from a snapshot with lost writes', { replicationId: 'old', start: 81 }, undefined],
    ['not from another history', { replicationId: 'other' }, undefined],
  ] as const)('%s', ([, changes, offset]) => {
    expect(findResumeOffset([{ ...TIMELINE, ...changes }], { info })?.offset).toBe(offset);
  });

  it('from the newest snapshot, even if the stream that it replaced has come further', () => {
    const parent = { ...TIMELINE, start: 90, end: 95, snapshotSequence: 1 };
    expect(findResumeOffset([parent, TIMELINE], { info })).toEqual({ parent, offset: 95 });
  });
});

it.for([
  ['ip=10.0.0.2,port=6379,state=wait_bgsave', true],
  ['ip=10.0.0.2,port=6379,state=online', false],
  ['ip=undermoon-backup,port=0,state=wait_bgsave', false],
] as const)('a snapshot yields to %s: %s', ([line, expected]) => {
  expect(isSnapshotContended({ info: new Map([['slave0', line]]) })).toBe(expected);
});

it.for([
  ['the source before the handover', [], [ALL_SLOTS, []]],
  ['the destination after the handover', HIGH, [LOW, HIGH]],
  ['the source if another range was handed over', [[8192, 9000]], [ALL_SLOTS, []]],
  ['neither end if the destination does not reply', null, [LOW, []]],
] as const)('a migrating range belongs to %s', ([, taken, expected]) => {
  const meta = { dstNodeAddress: 'destination' };
  const stable = { ranges: LOW, tag: { kind: 'none' } };
  const nodes = [
    { slots: [stable, { ranges: HIGH, tag: { kind: 'migrating', meta } }] },
    { slots: [{ ranges: HIGH, tag: { kind: 'importing', meta } }] },
  ] as unknown as NodeMeta[];
  const sample = taken && { address: 'destination', info: new Map(), taken, repliedAt: 0 };
  const samples = new Map(sample === null ? [] : [[sample.address, sample]]);
  expect(nodes.map((node) => findOwnedSlots(node, samples))).toEqual(expected);
});

describe('a round that overlaps a change of the metadata', () => {
  const toSlots = (ranges: unknown) => [{ ranges, tag: { kind: 'none' } }];
  const owner = { address: 'a', slots: toSlots(ALL_SLOTS) };
  const added = { address: 'b', slots: [] };

  it.for([
    ['is kept if a shard without slots is added', { nodes: [owner, added] }, false],
    ['is discarded if a master is replaced', { nodes: [{ ...owner, address: 'c' }] }, true],
    [
      'is discarded if slots move',
      {
        nodes: [
          { ...owner, slots: toSlots(LOW) },
          { ...added, slots: toSlots(HIGH) },
        ],
      },
      true,
    ],
    ['is discarded if the role changes', { config: { role: 'fenced' } }, true],
  ] as const)('%s', ([, change, expected]) => {
    const before = { epoch: 1, config: {}, nodes: [owner] } as unknown as ClusterMeta;
    const after = { ...before, epoch: 2, ...change } as unknown as ClusterMeta;
    expect(mayHaveMovedData(before, after)).toBe(expected);
  });
});

describe('a mark', () => {
  const time = Date.now();
  const mark = createMark(time, { replicationId: 'new', offset: 100, settledOffset: 90 });

  it('waits for a timeline that covers it', async () => {
    const { archive } = await createMemoryArchive();
    const writer = new IndexWriter(new Uploader(archive, false));
    writer.add([mark], CONFIG);
    for (const changes of [{ end: 99 }, { start: 91 }, { replicationId: 'old' }]) {
      await writer.store([{ ...TIMELINE, ...changes }], false);
    }
    expect(await archive.listIndexes()).toEqual([]);
    await writer.store([TIMELINE], true);
    expect(await archive.listIndexes()).toMatchObject([{ last: time, isFull: true }]);
  });

  it('needs no segment for pings', async () => {
    const { archive } = await createMemoryArchive();
    const writer = new IndexWriter(new Uploader(archive, false));
    writer.add([mark], CONFIG);
    await writer.store([{ ...TIMELINE, end: 86, idleBytes: 14 }], false);
    const { marks } = await archive.readIndex(writer.newest!.name);
    expect(marks).toMatchObject([{ offset: 86, idleBytes: 14 }]);
  });

  it('waits for the rest of its round, except in the last upload', async () => {
    const { archive } = await createMemoryArchive();
    const writer = new IndexWriter(new Uploader(archive, false));
    writer.add(
      [
        { ...mark, slots: LOW },
        { ...mark, slots: HIGH, offset: 101 },
      ],
      CONFIG,
    );
    await writer.store([TIMELINE], false);
    expect(await archive.listIndexes()).toEqual([]);
    await writer.store([], true);
    expect(await archive.listIndexes()).toMatchObject([{ isFull: false }]);
  });

  it('is not stored without its log', async () => {
    const { archive } = await createMemoryArchive();
    const writer = new IndexWriter(new Uploader(archive, false));
    writer.add([mark], CONFIG);
    const uploads = Promise.reject(new Error('disk full'));
    await expect(writer.store([{ ...TIMELINE, uploads }], false)).rejects.toThrow('disk full');
    expect(await archive.listIndexes()).toEqual([]);
  });
});

it.for([
  ['one of three servers is ahead', [1000, 1001, 9e9], 1000, 1001],
  ['one of three servers and the archiver are behind', [5, 1000, 1001], 5, 1000],
  ['one of two hosts is ahead', [1000, 1000, 9e9, 9e9], 1005, 1000],
  ['one of two hosts is behind', [5, 5, 1000, 1000], 1005, 1000],
] as const)("the servers' time if %s", ([, times, ownTime, expected]) => {
  const samples = times.map((time, i) => {
    const info = new Map([['server_time_usec', `${1000 * time}`]]);
    return [`${i}`, { address: `${time}`, info, taken: [], repliedAt: 0 }] as const;
  });
  expect(findReference(new Map(samples), ownTime)?.address).toBe(`${expected}`);
});

describe('retention', () => {
  const HOUR = DAY / 24;

  /** Stores a point every six hours of the tenth day. */
  async function writeLastDay(archive: Archive, timeline = 't'): Promise<void> {
    for (let time = 9 * DAY; time <= 10 * DAY; time += 6 * HOUR)
      await writeRound(archive, [createMark(time, { timeline })]);
  }

  it('keeps the last day of a stalled backup, and all that it needs', async () => {
    const { archive } = await createMemoryArchive();
    const expired = await writeTimeline(archive, DAY, ['expired']);
    const root = await writeTimeline(archive, 2 * DAY, ['a']);
    const idle = await writeTimeline(archive, 3 * DAY, [], { parent: root, start: 1 });
    const [abandoned, running] = [DAY, 8.5 * DAY].map((t) => formatPartName(createName(t), 0));
    const [oldConfig, config] = [DAY, 9 * DAY].map((time) => `config/${createName(time)}`);
    for (const name of [abandoned, running, oldConfig, config]) {
      await archive.write(name!, Buffer.alloc(1));
    }
    await writeRound(archive, [createMark(DAY, { timeline: expired })]);
    await writeLastDay(archive, idle);

    expect(await deleteExpired(archive, Infinity)).toBe(0);
    await archive.store.put('archive.json', Buffer.from('{"format":3}'));
    await expect(deleteExpired(archive, DAY)).rejects.toMatchObject({ code: 'ARCHIVE_TOO_NEW' });
    await archive.store.put('archive.json', Buffer.from(JSON.stringify(archive.manifest)));
    await deleteExpired(archive, DAY);
    expect((await archive.listIndexes())[0]?.last).toBe(9 * DAY);
    expect(await archive.listTimelines()).toEqual([root, idle]);
    expect(await archive.list('snapshots/')).toEqual([formatPartName(root, 0), running]);
    expect(await archive.list('config/')).toEqual([config]);
  });

  // Each point is the day by its sequence, which follows the servers between runs, and by the archiver's clock.
  const days = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
  const jump = (from: number, to: number) => days.map((d) => (d >= from && d <= to ? d + 365 : d));
  it.for<[string, number[], number[], number]>([
    ['the clocks are right', days, days, 4],
    ['the archiver is ahead from now on', days, jump(9, 9), 4],
    ['the archiver was ahead once', days, jump(7, 7), 3],
    ['the archiver is ahead every other day', days, days.map((d) => d + (d % 2) * 365), 0],
    ['the archiver runs fast', days, days.map((d) => 100 * d), 4],
    ['the servers run fast', days.map((d) => 100 * d), days, 4],
    ['all clocks jump ahead', jump(9, 9), jump(9, 9), 4],
  ])('keeps five days if %s', ([, sequences, times, oldest]) => {
    const entries = sequences.map(
      (day, i) => ({ isFull: true, last: day * DAY, archiverTime: times[i]! * DAY }) as IndexEntry,
    );
    expect(findOldestKept(entries, 5 * DAY)).toBe(entries[oldest]);
  });

  it('deletes no timeline while it cannot read which are needed', async () => {
    const { archive, objects } = await createMemoryArchive();
    const name = await writeTimeline(archive, DAY, []);
    await writeLastDay(archive, name);
    const [first, ...others] = await archive.listIndexes();
    objects.set(first!.name, Buffer.alloc(0));
    expect(await deleteExpired(archive, DAY)).toBe(0);
    for (const other of others) objects.set(other.name, Buffer.alloc(0));
    await expect(deleteExpired(archive, DAY)).rejects.toMatchObject({ code: 'DAMAGED' });
    expect(await archive.listTimelines()).toEqual([name]);
  });

  it('deletes only objects of the archive', async () => {
    const { archive, objects } = await createMemoryArchive();
    const name = await writeTimeline(archive, DAY, ['expired']);
    const planted = [
      `logs/${name}/../../../other/archive.json`,
      `snapshots/${name}/notes`,
      `snapshots/${name}/${'0'.repeat(16)}-copy`,
      `snapshots/${name}-copy/${'0'.repeat(16)}`,
      `timelines/${name}_old`,
    ];
    for (const object of planted) objects.set(object, Buffer.alloc(0));
    await writeLastDay(archive);
    await deleteExpired(archive, DAY);
    expect([...objects.keys()].filter((object) => object.includes(name))).toEqual(planted);
  });

  it('does not count back from rounds that lack slots', async () => {
    const { archive } = await createMemoryArchive();
    await writeLastDay(archive);
    for (let day = 11; day < 20; day++) await writeIndexes(archive, [[day * DAY, LOW]]);
    expect(await deleteExpired(archive, DAY)).toBe(0);
  });
});
