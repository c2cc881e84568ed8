import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { text } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';

import {
  createMark,
  createMemoryArchive,
  HIGH,
  KEY,
  LOW,
  writeIndexes,
  writeRound,
  writeTimeline,
} from '../../test/memory-archive.ts';
import { openArchive } from './archive.ts';
import { listBackups } from './periods.ts';
import { ALL_SLOTS } from './rounds.ts';
import { selectPoint } from './select-point.ts';

describe('objects', () => {
  it.for([
    ['empty', Buffer.alloc(0), 200],
    ['compressible', Buffer.alloc(500_000, 'secret'), 10_000],
    ['random', randomBytes(500_000), 501_000],
  ] as const)('%s contents survive a round trip', async ([, contents, bytesMax]) => {
    const { archive, objects } = await createMemoryArchive();
    await archive.write('a', contents);
    expect((await archive.read('a')).equals(contents)).toBe(true);
    expect(objects.get('a')?.length).toBeLessThan(bytesMax);
  });

  it('are rejected by name after any truncation or changed byte', async () => {
    const { archive, objects } = await createMemoryArchive();
    await archive.write('logs/a', Buffer.from('secret'));
    const stored = objects.get('logs/a')!;
    for (let at = 0; at < stored.length; at++) {
      for (const bad of [stored.subarray(0, at), Buffer.from(stored.with(at, stored[at]! ^ 1))]) {
        objects.set('logs/a', bad);
        await expect(archive.read('logs/a')).rejects.toThrow('logs/a in memory');
      }
    }
  });

  it('are bound to their name, archive and key', async () => {
    const [own, other] = [await createMemoryArchive(), await createMemoryArchive('archive-2')];
    await own.archive.write('a', Buffer.from('secret'));
    own.objects.set('b', own.objects.get('a')!);
    other.objects.set('a', own.objects.get('a')!);
    const wrongKey = await openArchive({ location: own.archive.store, key: 'cd'.repeat(32) });
    await expect(own.archive.read('b')).rejects.toMatchObject({ code: 'DAMAGED' });
    await expect(other.archive.read('a')).rejects.toMatchObject({ code: 'DAMAGED' });
    await expect(wrongKey.read('a')).rejects.toMatchObject({ code: 'WRONG_KEY' });
    const manifest = JSON.stringify({ ...own.archive.manifest, cluster: 'other' });
    own.objects.set('archive.json', Buffer.from(manifest));
    const renamed = await openArchive({ location: own.archive.store, key: KEY });
    await expect(renamed.read('a')).rejects.toMatchObject({ code: 'DAMAGED' });
  });

  it('can each replace a lost manifest', async () => {
    const { archive, objects } = await createMemoryArchive();
    await writeIndexes(archive, [[1000, ALL_SLOTS]]);
    objects.delete('archive.json');
    const options = { location: archive.store, key: KEY };
    await expect(openArchive(options)).rejects.toThrow('the first line of any other object');
    const [object] = objects.values();
    objects.set('archive.json', object!.subarray(0, object!.indexOf('\n')));
    expect((await selectPoint(await openArchive(options), {})).time).toBe(1000);
  });

  it.for([
    ['{"format":1,"id', 'truncated or altered'],
    ['null', 'truncated or altered'],
    ['{"format":3}', 'a newer release'],
  ] as const)('the manifest %s is rejected', async ([manifest, message]) => {
    const { archive, objects } = await createMemoryArchive();
    objects.set('archive.json', Buffer.from(manifest));
    await expect(openArchive({ location: archive.store, key: KEY })).rejects.toThrow(message);
  });
});

it('a history leaves its parent where it branched, and needs every object', async () => {
  const { archive, objects } = await createMemoryArchive();
  const parent = await writeTimeline(archive, 1, ['ab', 'cXX']);
  const child = await writeTimeline(archive, 2, ['de', 'fg'], { parent, start: 3 });
  const { root, segments } = await archive.findHistory(child, 6);
  expect(root.name).toBe(parent);
  expect(await text(archive.readLog(segments))).toBe('abcdef');
  for (const [name, bytes] of [...objects].slice(1)) {
    objects.delete(name);
    await expect(archive.findHistory(child, 6)).rejects.toThrow(name.slice(0, 51));
    objects.set(name, bytes);
  }
});

/** The high slots have no marks from 2 s to 10 s, nothing has from 11 s to 20 s, and the last round is incomplete. */
async function createArchiveWithGaps(): ReturnType<typeof createMemoryArchive> {
  const created = await createMemoryArchive();
  await writeIndexes(
    created.archive,
    [[1000, LOW, HIGH]],
    [[2000, LOW, HIGH]],
    [
      [6000, LOW],
      [9000, LOW],
      [10_000, LOW, HIGH],
      [11_000, LOW, HIGH],
    ],
    [
      [20_000, ALL_SLOTS],
      [21_000, LOW],
    ],
  );
  return created;
}

describe('points in time', () => {
  it('form periods and gaps', async () => {
    const { archive } = await createArchiveWithGaps();
    expect(await listBackups({ location: archive.store, key: KEY })).toMatchObject({
      periods: [
        { from: 1000, to: 2000 },
        { from: 10_000, to: 11_000 },
        { from: 20_000, to: 20_000 },
      ],
      gaps: [
        { from: 2000, to: 10_000, slots: HIGH },
        { from: 11_000, to: 20_000, slots: ALL_SLOTS },
      ],
    });
  });

  it('are complete rounds, which name the newer data that they leave out', async () => {
    const { archive } = await createArchiveWithGaps();
    for (const at of [undefined, new Date(21_500)]) {
      expect(await selectPoint(archive, { at })).toMatchObject({
        marks: [{ time: 20_000 }],
        newer: [{ slots: LOW, newerByMs: 1000 }],
        warnings: [expect.stringContaining('newer data of shard 1 (slots 0-8191)')],
      });
    }
    expect((await selectPoint(archive, { at: 20_500 })).warnings).toEqual([]);
    expect(await selectPoint(archive, { allowStale: true })).toMatchObject({
      marks: [
        { time: 21_000, slots: LOW },
        { time: 20_000, slots: HIGH },
      ],
      isMixed: true,
      warnings: [expect.stringContaining('(slots 8192-16383) is 1 s older')],
    });
  });

  it('need consent in a gap, and fail before the first mark', async () => {
    const { archive } = await createArchiveWithGaps();
    await expect(selectPoint(archive, { at: 9000 })).rejects.toThrow(
      '8192-16383 is up to 7 s older',
    );
    const { marks } = await selectPoint(archive, { at: 9000, allowStale: true });
    expect(marks).toMatchObject([{ time: 9000 }, { time: 2000 }]);
    await expect(selectPoint(archive, { at: 999 })).rejects.toMatchObject({ code: 'NOT_COVERED' });
    await expect(selectPoint(archive, { at: NaN })).rejects.toThrow('expected a valid Date');
  });

  it('are ordered by sequence when the clocks were set back', async () => {
    const { archive } = await createMemoryArchive();
    for (const [i, time] of [50_000, 90_000, 50_000, 51_000].entries())
      await writeRound(archive, [createMark(time, { sequence: 1000 * i })]);
    expect((await selectPoint(archive, {})).time).toBe(51_000);
    expect((await selectPoint(archive, { at: 90_000 })).sequence).toBe(1000);
    expect(await selectPoint(archive, { at: 50_000 })).toMatchObject({
      sequence: 2000,
      warnings: [expect.stringContaining('occurred more than once')],
    });
    const { periods } = await listBackups({ location: archive.store, key: KEY });
    expect(periods.map(({ to }) => to)).toEqual([50_000, 90_000, 51_000]);
  });

  it('of two archivers are ordered by their offsets if the sequences disagree', async () => {
    const { archive } = await createMemoryArchive();
    await writeRound(archive, [createMark(9000, { offset: 10 })]);
    await writeIndexes(archive, [[1000, ALL_SLOTS]]);
    expect((await selectPoint(archive, {})).marks).toMatchObject([{ offset: 1000 }]);
  });

  it('name a lost index instead of using older marks', async () => {
    const { archive, objects } = await createArchiveWithGaps();
    const { name } = (await archive.listIndexes())[1]!;
    objects.delete(name);
    await expect(selectPoint(archive, { at: 2500 })).rejects.toThrow(`${name} is missing`);
  });
});
