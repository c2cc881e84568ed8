import { Buffer } from 'node:buffer';
import type { NodeMeta } from '@undermoon/cluster-meta';
import { describe, expect, it } from 'vitest';

import {
  CONFIG,
  createMemoryArchive,
  HIGH,
  LOW,
  writeIndexes,
  writeTimeline,
} from '../../test/memory-archive.ts';
import { createName, formatPartName, formatSegmentName } from '../archive/layout.ts';
import { ALL_SLOTS } from '../archive/periods.ts';
import { findOwnedSlots, findResumePoint, isSnapshotContended } from './decisions.ts';
import { IndexWriter } from './index-writer.ts';
import { deleteExpired } from './retention.ts';
import { Uploader } from './uploader.ts';

const DAY = 86_400_000;
const TIMELINE = { name: 't', replicationId: 'new', start: 0, end: 100, snapshotTime: 0 };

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
    expect(findResumePoint([{ ...TIMELINE, ...changes }], { info })?.offset).toBe(offset);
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

describe('a mark', () => {
  const time = Date.now();
  const mark = { startTime: time, time, replicationId: 'new', offset: 100, slots: ALL_SLOTS };

  it('waits for a timeline that covers it', async () => {
    const { archive } = await createMemoryArchive();
    const writer = new IndexWriter(new Uploader(archive, false));
    writer.add([mark], CONFIG);
    for (const changes of [{ end: 99 }, { start: 101, end: 101 }, { replicationId: 'old' }]) {
      await writer.store([{ ...TIMELINE, ...changes }], true);
    }
    expect(await archive.listIndexes()).toEqual([]);
    await writer.store([TIMELINE], true);
    expect(await archive.listIndexes()).toMatchObject([{ last: time, isFull: true }]);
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

describe('retention', () => {
  it('keeps the last days of a stalled backup, and their ancestors', async () => {
    const { archive } = await createMemoryArchive();
    await writeTimeline(archive, DAY, ['expired']);
    const root = await writeTimeline(archive, 2 * DAY, ['a']);
    const parent = await writeTimeline(archive, 3 * DAY, ['b'], { parent: root, start: 1 });
    const child = await writeTimeline(archive, 10 * DAY, ['c'], { parent, start: 2 });
    const [abandoned, running] = [DAY, 8.5 * DAY].map((t) => formatPartName(createName(t), 0));
    const [oldConfig, config] = [DAY, 9 * DAY].map((time) => `config/${createName(time)}`);
    for (const name of [abandoned, running, oldConfig, config]) {
      await archive.write(name!, Buffer.alloc(1));
    }
    for (const day of [1, 2, 9, 10]) await writeIndexes(archive, [[day * DAY, ALL_SLOTS]]);

    expect(await deleteExpired(archive, Infinity)).toBe(0);
    await deleteExpired(archive, DAY);
    expect((await archive.listIndexes()).map(({ last }) => last / DAY)).toEqual([9, 10]);
    expect(await archive.listTimelines()).toEqual([root, parent, child]);
    expect(await archive.list('snapshots/')).toEqual([formatPartName(root, 0), running]);
    expect((await archive.list('config/'))[0]).toBe(config);
    expect((await archive.findHistory(child, 3)).segments).toHaveLength(3);
  });

  it('keeps the last point before a long gap', async () => {
    const { archive } = await createMemoryArchive();
    const name = await writeTimeline(archive, DAY, []);
    // The clock is set back before the last segment.
    for (const [from, time] of [2 * DAY, 0].entries())
      await archive.write(formatSegmentName(name, { from, to: from + 1, time }), Buffer.alloc(1));
    for (const day of [1, 2, 30]) await writeIndexes(archive, [[day * DAY, ALL_SLOTS]]);
    await deleteExpired(archive, 7 * DAY);
    expect((await archive.listIndexes()).map(({ last }) => last / DAY)).toEqual([2, 30]);
    expect(await archive.listTimelines()).toEqual([name]);
  });

  it('is not stopped by an expired index that is unreadable', async () => {
    const { archive, objects } = await createMemoryArchive();
    await writeIndexes(archive, [[DAY, LOW]], [[9 * DAY, ALL_SLOTS]]);
    objects.set((await archive.listIndexes())[0]!.name, Buffer.alloc(0));
    await deleteExpired(archive, DAY);
    expect((await archive.listIndexes()).map(({ last }) => last / DAY)).toEqual([9]);
  });

  it('deletes only objects of the archive', async () => {
    const { archive, objects } = await createMemoryArchive();
    const name = await writeTimeline(archive, DAY, ['expired']);
    const planted = [`logs/${name}/../../../other/archive.json`, `snapshots/${name}/notes`];
    for (const object of planted) objects.set(object, Buffer.alloc(0));
    await writeIndexes(archive, [[9 * DAY, ALL_SLOTS]]);
    await deleteExpired(archive, DAY);
    expect([...objects.keys()].filter((object) => object.includes(name))).toEqual(planted);
  });

  it('does not count back from the future, or from a round that lacks slots', async () => {
    const { archive } = await createMemoryArchive();
    await writeIndexes(
      archive,
      [[DAY, ALL_SLOTS]],
      [[9 * DAY, [[0, 1]]]],
      [[Date.now() + DAY, ALL_SLOTS]],
    );
    expect(await deleteExpired(archive, DAY)).toBe(0);
  });
});
