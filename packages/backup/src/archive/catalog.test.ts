import { Buffer } from 'node:buffer';

import { expect, it } from 'vitest';

import { createMark, createMemoryArchive, KEY, writeTimeline } from '../../test/memory-archive.ts';
import { deleteExpired, findOldestKept } from '../archiver/retention.ts';
import type { ObjectStore } from '../store/object-store.ts';
import { EMPTY_TREND } from './breaks.ts';
import { listNewestIndexes, listOutline, updateCatalog } from './catalog.ts';
import { formatIndexName, type Mark } from './layout.ts';
import { NEWEST_BOUND } from './lost-indexes.ts';
import { listBackups, listPeriods } from './periods.ts';
import { selectPoint } from './select-point.ts';

const STEP_MS = 4000;
const COUNT = 20_000;
/** The archiver is down for the 100 steps before this one. */
const RESTART = 9000;
const END = COUNT * STEP_MS;

/** Returns a day of indexes, in a store that pages like S3 and counts its requests. */
async function createOldArchive() {
  const { archive: plain, objects } = await createMemoryArchive();
  const timeline = await writeTimeline(plain, 0, []);
  const indexes = new Map<string, { previous: string | null; marks: Mark[] }>();
  let previous: string | null = null;
  for (let i = 1; i <= COUNT; i += i === RESTART - 100 ? 100 : 1) {
    const marks = [createMark(i * STEP_MS, { timeline })];
    const [run, ordinal] = i < RESTART ? ['a', i - 1] : ['b', i - RESTART];
    const fields = { archiverTime: i * STEP_MS, isFull: true, hasBreak: false, run, ordinal };
    const name = formatIndexName(marks, fields);
    indexes.set(name, { previous, marks });
    objects.set((previous = name), Buffer.alloc(0));
  }
  await plain.write(NEWEST_BOUND, { index: previous });
  const counts = { requests: 0 };
  const count = <T>(result: T): T => (counts.requests++, result);
  const location: ObjectStore = {
    ...plain.store,
    async get(name) {
      const index = objects.get(name)?.length === 0 ? indexes.get(name) : undefined;
      if (index !== undefined) await plain.write(name, { ...index, trend: EMPTY_TREND });
      return count(objects.get(name) ?? null);
    },
    list: async (folder, _, after = '', limit = Infinity) =>
      count((await plain.store.list(folder)).filter((name) => name > after).slice(0, limit)),
    delete: async (name) => count(void objects.delete(name)),
    deleteMany: async (names) => count(names.map((name) => objects.delete(name)).length > 0),
  };
  const archive = plain.withStore(location, new AbortController().signal);
  const all = await archive.listIndexes();
  await updateCatalog(archive, END, Infinity);
  const measure = async <T>(work: () => Promise<T>): Promise<[T, number]> => {
    counts.requests = 0;
    return [await work(), counts.requests];
  };
  return { archive, objects, all, measure, options: { location, key: KEY } };
}

const below = (limit: number): unknown => expect.toSatisfy((count: number) => count < limit);

it('lists and selects with a few requests, and finds what a whole listing does', async () => {
  const { archive, all, measure, options } = await createOldArchive();
  expect(listPeriods(all)).toHaveLength(2);
  expect(await measure(() => listBackups(options))).toMatchObject([
    { periods: listPeriods(all), problems: [] },
    below(18),
  ]);
  expect(await measure(async () => (await listNewestIndexes(archive)).at(-1))).toEqual([
    all.at(-1),
    2,
  ]);
  for (const step of [1, 1000, 1001, 5432, RESTART - 100, RESTART, 15_000, COUNT]) {
    const at = step * STEP_MS + 1;
    expect(await measure(() => selectPoint(archive, { at }))).toMatchObject([
      { time: at - 1 },
      below(15),
    ]);
  }
  const inGap = selectPoint(archive, { at: (RESTART - 50) * STEP_MS });
  await expect(inGap).rejects.toMatchObject({ code: 'STALE' });
});

it('expires the same indexes as without a catalog, in batches', async () => {
  const { archive, all, measure, options } = await createOldArchive();
  for (const keepMs of [END * 0.7, END * 0.3]) {
    const oldest = findOldestKept(all, keepMs)!;
    expect((await measure(() => deleteExpired(archive, keepMs)))[1]).toBeLessThan(50);
    expect((await archive.listIndexes())[0]).toEqual(oldest);
    // The catalog still has the expired ones.
    const { periods, problems } = await listBackups(options);
    expect([periods[0]?.from, problems]).toEqual([oldest.firstTime, []]);
  }
});

it('takes no lost index for a point, and needs no catalog', async () => {
  const { archive, objects, all } = await createOldArchive();
  const lost = all[5250]!;
  objects.delete(lost.name);
  await expect(selectPoint(archive, { at: lost.lastTime })).rejects.toThrow(lost.name);
  objects.set('bounds/catalog', Buffer.from('altered'));
  expect(await listOutline(archive)).toHaveLength(all.length - 1);
});

it('adds an index that was stored late', async () => {
  const { archive } = await createOldArchive();
  const marks = [createMark((RESTART - 50) * STEP_MS)];
  const name = formatIndexName(marks, {
    archiverTime: END,
    isFull: true,
    hasBreak: false,
    run: 'c',
  });
  await archive.write(name, { previous: null, marks, trend: EMPTY_TREND });
  await updateCatalog(archive, END, marks[0]!.sequence);
  expect(listPeriods(await listOutline(archive))).toHaveLength(3);
});
