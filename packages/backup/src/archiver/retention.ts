import { isUnreadable, readAhead, type Archive } from '../archive/archive.ts';
import { parseNameTime } from '../archive/layout.ts';
import { findNewestTime } from '../archive/periods.ts';
import { CONFIG_AGE_MAX_MS } from './index-writer.ts';

/** Allows for a second archiver whose clock or uploads are behind. */
const MARGIN_MS = 3_600_000;
/** A timeline without a log may be a snapshot that is still running. */
const SNAPSHOT_DURATION_MAX_MS = 24 * 3_600_000;

/**
 * Deletes what is not needed to restore the last `keepMs`. That counts back from the newest restorable point, so a
 * stalled backup never expires. The last point before that period stays too, so that the first backup after a long
 * gap, or a clock that jumps ahead, does not expire all others. Indexes go first, so that an interruption leaves no mark
 * without its data.
 * @returns The number of deleted objects.
 */
export async function deleteExpired(archive: Archive, keepMs: number): Promise<number> {
  if (keepMs === Infinity) return 0;
  const indexes = await archive.listIndexes();
  const findPointBefore = (time: number): Promise<number | null> => {
    const earlier = indexes.filter(({ last }) => last <= time);
    return findNewestTime(archive, earlier);
  };
  // An index from a clock that was once far ahead must not expire all the others.
  const start = ((await findPointBefore(Date.now() + 1)) ?? 0) - keepMs;
  const cutoff = await findPointBefore(start).catch((error: unknown) => {
    if (!isUnreadable(error)) throw error;
    return null;
  });
  const oldestMark = indexes.find(({ last }) => last >= (cutoff ?? start))?.first;
  if (oldestMark === undefined) return 0;
  const unusedBefore = oldestMark - MARGIN_MS;
  let count = 0;
  const deleteAll = async (names: readonly string[]): Promise<void> => {
    const { store, signal } = archive;
    for await (const _ of readAhead(names, (name) => store.delete(name, signal))) count++;
  };
  // Strictly in order, because verification reports an index that is missing between two others.
  for (const { name, first } of indexes) if (first < oldestMark) await deleteAll([name]);
  for (const name of await findUnusedTimelines(archive, unusedBefore)) {
    await deleteAll(await archive.list(`logs/${name}/`));
    await deleteAll(await archive.list(`snapshots/${name}/`));
    await deleteAll([`timelines/${name}`]);
  }
  const configs = await archive.list('config/');
  await deleteAll(configs.filter((name) => parseNameTime(name) + CONFIG_AGE_MAX_MS < unusedBefore));
  return count;
}

/** Returns the timelines that ended before a time and have no descendant that ended later, newest first. */
async function findUnusedTimelines(archive: Archive, before: number): Promise<string[]> {
  const withHeader = new Set(await archive.listTimelines());
  const withSnapshot = (await archive.list('snapshots/')).map((name) => name.split('/')[1] ?? '');
  const names = [...new Set([...withHeader, ...withSnapshot])].toSorted().toReversed();
  const used = new Set<string>();
  for (const name of names) {
    const createdAt = parseNameTime(name);
    const segments = createdAt < before ? await archive.listSegments(name) : [];
    const mayBeStarting = segments.length === 0 && createdAt + SNAPSHOT_DURATION_MAX_MS >= before;
    // The last segment is not the newest if the clock was set back.
    if (mayBeStarting || segments.some(({ time }) => time >= before)) used.add(name);
  }
  // The loop also visits the ancestors that it adds.
  for (const name of used) {
    const parent = withHeader.has(name) ? (await archive.readTimeline(name)).parent : null;
    if (parent !== null) used.add(parent);
  }
  return names.filter((name) => !used.has(name));
}
