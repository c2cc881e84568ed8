// Listing the indexes of a month takes minutes, and nearly all of them say what their neighbors say. So the archiver
// keeps a _catalog_, in which one entry stands for each series of similar indexes. Readers list only both ends of the
// folder, and the blocks of the catalog that they need in detail. It is a cache: without it, they list everything.
import { ignoreUnreadable, PAGE_NAMES, parseContents, readAll, type Archive } from './archive.ts';
import { formatIndexBound, parseIndexName, type Catalog, type IndexEntry } from './layout.ts';
import { NEWEST_BOUND, readBound, readOldestKept } from './lost-indexes.ts';
import { isFollowedBy } from './rounds.ts';

const CATALOG_NAME = 'bounds/catalog';
/** One request lists a block, even with some late additions. */
const BLOCK_NAMES = PAGE_NAMES / 2;
/** Newer indexes are left out, because a second archiver may still add some between them. */
const SETTLED_MS = 600_000;
/** How far the indexes of concurrent archivers may be apart. */
const NEWEST_WINDOW_MS = 120_000;
/** The longest step between the indexes of a series. Retention takes such a step for time that has passed. */
export const SHORT_STEP_MS = 120_000;

type Block = Catalog['blocks'][number];

/**
 * Returns all indexes, sorted by `last`, with one entry for each series of older ones.
 * @param needsDetail Selects the series whose indexes are listed one by one.
 */
export async function listOutline(
  archive: Archive,
  needsDetail: (series: IndexEntry) => boolean = () => false,
): Promise<IndexEntry[]> {
  const [{ names, isLast }, all] = await Promise.all([
    archive.listPage('index/'),
    readBlocks(archive),
  ]);
  const oldest = names.flatMap((name) => parseIndexName(name) ?? []);
  if (isLast) return oldest;
  const listed = names.at(-1);
  const blocks = all.filter(({ until }) => until > (listed ?? ''));
  const read = async ([i, block]: [number, Block]): Promise<IndexEntry[]> => {
    const entries = parseBlock(block);
    if (i > 0 && !entries.some((entry) => entry.oldest && needsDetail(entry))) return entries;
    return await archive.listIndexes(blocks[i - 1]?.until ?? listed, block.until);
  };
  const [middle, newest] = await Promise.all([
    readAll(blocks.entries(), read),
    archive.listIndexes(blocks.at(-1)?.until ?? listed),
  ]);
  return [oldest, ...middle, newest].flat();
}

/** Returns the last indexes, including one with a point if there is any. This needs no catalog. */
export async function listNewestIndexes(archive: Archive): Promise<IndexEntry[]> {
  const bound = await readBound(archive, NEWEST_BOUND);
  const after = bound && formatIndexBound(bound.last - NEWEST_WINDOW_MS);
  const entries = after === null ? [] : await archive.listIndexes(after);
  return entries.some(({ isFull }) => isFull) ? entries : await listOutline(archive);
}

/**
 * Adds the indexes that have settled to the catalog, and removes the expired ones.
 * @param newest The sequence of the newest index.
 * @param changedFrom That of the oldest index that the caller has stored since its last call, however late.
 */
export async function updateCatalog(
  archive: Archive,
  newest: number,
  changedFrom: number,
): Promise<void> {
  const [before, oldestKept] = await Promise.all([readBlocks(archive), readOldestKept(archive)]);
  const blocks = before.filter(({ until }) => {
    const last = parseIndexName(until)?.last ?? -1;
    return oldestKept <= last && last < changedFrom;
  });
  let isChanged = blocks.length < before.length;
  const entries: IndexEntry[] = [];
  const until = formatIndexBound(newest - SETTLED_MS);
  for await (const names of archive.listPages('index/', blocks.at(-1)?.until, until)) {
    for (const entry of names.flatMap((name) => parseIndexName(name) ?? [])) {
      if (entries.push(entry) < BLOCK_NAMES) continue;
      blocks.push({ until: entry.name, series: findSeries(entries.splice(0)) });
      isChanged = true;
    }
  }
  if (isChanged) await archive.write(CATALOG_NAME, { blocks });
}

async function readBlocks(archive: Archive): Promise<Catalog['blocks']> {
  const bytes = await archive.read(CATALOG_NAME).catch(ignoreUnreadable);
  return bytes === null ? [] : parseContents<Catalog>(bytes).blocks;
}

function parseBlock({ series }: Block): IndexEntry[] {
  return series.flatMap((names) => {
    const [oldest, newest] = names.map((name) => parseIndexName(name));
    if (!oldest || !newest) return [];
    if (oldest.name === newest.name) return newest;
    return { ...newest, first: oldest.first, firstTime: oldest.firstTime, oldest };
  });
}

function findSeries(entries: readonly IndexEntry[]): Block['series'] {
  const all: { oldest: IndexEntry; newest: IndexEntry }[] = [];
  const byRun = new Map<string, (typeof all)[number]>();
  for (const entry of entries) {
    const series = byRun.get(entry.run);
    if (series !== undefined && isSimilar(series.newest, entry)) {
      series.newest = entry;
      continue;
    }
    const started = { oldest: entry, newest: entry };
    all.push(started);
    byRun.set(entry.run, started);
  }
  return all
    .toSorted((a, b) => a.newest.last - b.newest.last)
    .map(({ oldest, newest }) => [oldest.name, newest.name]);
}

function isSimilar(before: IndexEntry, after: IndexEntry): boolean {
  return (
    after.ordinal === before.ordinal + 1 &&
    after.isFull === before.isFull &&
    after.references === before.references &&
    // The first point after a break ends a period, and is read for the break.
    after.hasBreak === before.hasBreak &&
    !(after.hasBreak && after.isFull) &&
    after.last - before.last <= SHORT_STEP_MS &&
    after.firstTime >= before.lastTime &&
    isFollowedBy(before, after)
  );
}
