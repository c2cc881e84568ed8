import { groupBy } from '@undermoon/runtime';

import {
  getMetadataBytes,
  isUnreadable,
  readAhead,
  readAll,
  readManifest,
  type Archive,
} from '../archive/archive.ts';
import { listOutline, SHORT_STEP_MS } from '../archive/catalog.ts';
import { formatIndexBound, parseNameSequence, type IndexEntry } from '../archive/layout.ts';
import { OLDEST_BOUND, readOldestKept } from '../archive/lost-indexes.ts';
import { CONFIG_AGE_MAX_MS } from './index-writer.ts';

/** Allows for a second archiver whose uploads are behind. */
const MARGIN_MS = 3_600_000;
/** A timeline without a log may be a snapshot that is still running. */
const SNAPSHOT_DURATION_MAX_MS = 24 * 3_600_000;

/**
 * Deletes what is not needed to restore the last `keepMs`. That counts back from the newest point, so a stalled backup
 * never expires. Indexes go first, so that an interruption leaves no mark without its data.
 * @returns The number of deleted objects.
 * @throws BackupError DAMAGED or WRONG_KEY if a kept index is unreadable and no other shows which timelines it needs
 */
export async function deleteExpired(archive: Archive, keepMs: number): Promise<number> {
  if (keepMs === Infinity) return 0;
  // A newer archiver may have raised the format since this one started. Its objects would then seem unused.
  await readManifest(archive.store, archive.signal);
  let indexes = await listOutline(archive);
  const series = findOldestKept(indexes, keepMs);
  if (series?.oldest) indexes = await listOutline(archive, ({ name }) => name === series.name);
  const oldest = findOldestKept(indexes, keepMs);
  if (oldest === undefined) return 0;
  const kept = indexes.filter(({ last }) => last >= oldest.last);
  const unusedBefore = kept.reduce((min, { first }) => Math.min(min, first), Infinity) - MARGIN_MS;
  let count = 0;
  const deleteAll = async (names: readonly string[]): Promise<void> => {
    await archive.delete(names);
    count += names.length;
  };
  const expired = indexes.filter(({ last }) => last < oldest.last);
  const storeBound = async (): Promise<boolean> => {
    if (expired.length > 0 && (await readOldestKept(archive)) < oldest.last)
      await archive.write(OLDEST_BOUND, { index: oldest.name });
    return true;
  };
  // It comes first, so that no index counts as lost. A full disk must be freed anyway.
  const hasBound = await storeBound().catch(() => false);
  const until = formatIndexBound(oldest.last);
  for await (const names of expired.length > 0 ? archive.listPages('index/', undefined, until) : [])
    await deleteAll(names);
  for (const name of await findUnusedTimelines(archive, kept, unusedBefore)) {
    for await (const names of archive.listPages(`logs/${name}/`)) await deleteAll(names);
    await deleteAll(await archive.list(`snapshots/${name}/`));
    await deleteAll([`timelines/${name}`]);
  }
  const configs = await archive.list('config/');
  await deleteAll(
    configs.filter((name) => parseNameSequence(name) + CONFIG_AGE_MAX_MS < unusedBefore),
  );
  if (!hasBound) await storeBound();
  return count;
}

/**
 * Returns the index with the last point that is at least `keepMs` older than the newest, or else the oldest index. In an
 * outline, it can be the series that has that index.
 *
 * Age is a sum of the steps between indexes. A long step counts only as far as two clocks agree: the sequence, which is
 * the monotonic clock within a run and the servers' time between runs, and the archiver's time of day. On one host
 * those are the same clock, so no step counts for more than the second longest, or than a quarter of `keepMs`.
 */
export function findOldestKept(
  indexes: readonly IndexEntry[],
  keepMs: number,
): IndexEntry | undefined {
  const full = indexes.filter(({ isFull }) => isFull).toReversed();
  const steps = full.slice(1).map((entry, i) => {
    const next = full[i] ?? entry;
    const { last, archiverTime } = next.oldest ?? next;
    const ms = last - entry.last;
    const agreedMs = Math.max(0, Math.min(ms, archiverTime - entry.archiverTime));
    return ms <= SHORT_STEP_MS ? ms : agreedMs;
  });
  const [, secondMs = 0] = steps.toSorted((a, b) => b - a);
  const stepMaxMs = Math.min(secondMs, keepMs / 4);
  let ageMs = 0;
  for (const [i, entry] of full.entries()) {
    ageMs += Math.min(steps[i - 1] ?? 0, Math.max(stepMaxMs, SHORT_STEP_MS));
    // A series has only short steps.
    ageMs += entry.last - (entry.oldest ?? entry).last;
    if (ageMs >= keepMs) return entry;
  }
  return full.length === 0 ? undefined : indexes[0];
}

/** Returns the timelines that ended before a sequence, and that no kept mark or later timeline needs, newest first. */
async function findUnusedTimelines(
  archive: Archive,
  kept: readonly IndexEntry[],
  before: number,
): Promise<string[]> {
  const withHeader = new Set(await archive.listTimelines());
  const withSnapshot = (await archive.list('snapshots/')).map((name) => name.split('/')[1] ?? '');
  const names = [...new Set([...withHeader, ...withSnapshot])].toSorted().toReversed();
  const isYoung = (name: string): boolean =>
    parseNameSequence(name) + (withHeader.has(name) ? 0 : SNAPSHOT_DURATION_MAX_MS) >= before;
  const used = new Set(names.filter(isYoung));
  if (used.size === names.length) return [];
  // The timeline of an idle shard gets no segments, so only its marks show that it is in use.
  const alike = groupBy(kept, ({ references }) => references).values();
  const errors: unknown[] = [];
  const readMarked = (group: IndexEntry[]): Promise<string[]> =>
    readReferences(archive, group).catch((error: unknown) => (errors.push(error), []));
  for await (const marked of readAhead(alike, readMarked, getMetadataBytes))
    for (const name of marked) used.add(name);
  for (const name of names.filter((one) => !used.has(one))) {
    const segments = await archive.listSegments(name);
    if (segments.some(({ sequence }) => sequence >= before)) used.add(name);
  }
  if (names.every((name) => used.has(name))) return [];
  if (errors.length > 0) throw errors[0];
  const readParent = async (name: string): Promise<string | null> =>
    withHeader.has(name) ? (await archive.readTimeline(name)).parent : null;
  for (let added = [...used]; added.length > 0;) {
    const parents = await readAll(added, readParent);
    added = parents.flatMap((name) => (name === null || used.has(name) ? [] : name));
    for (const name of added) used.add(name);
  }
  return names.filter((name) => !used.has(name));
}

/** Returns the timelines of the first readable index. */
async function readReferences(archive: Archive, alike: readonly IndexEntry[]): Promise<string[]> {
  const candidates = alike.flatMap((entry) => (entry.oldest ? [entry, entry.oldest] : entry));
  for (const entry of candidates) {
    try {
      return (await archive.readIndex(entry.name)).marks.map(({ timeline }) => timeline);
    } catch (error) {
      if (!isUnreadable(error) || entry === candidates.at(-1)) throw error;
    }
  }
  return [];
}
