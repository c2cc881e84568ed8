// Each index names the one before it, `bounds/newest` names the last one, and `bounds/oldest` says up to where retention
// has deleted them. So an archive that has lost indexes cannot pass for a shorter one.
import type { ObjectError } from '../errors.ts';
import {
  getMetadataBytes,
  ignoreUnreadable,
  parseContents,
  readAhead,
  type Archive,
} from './archive.ts';
import { parseIndexName, type Bound, type IndexEntry } from './layout.ts';

/**
 * The names of the two bounds. They sort before the indexes, so a tool that copies a growing archive also gets the
 * indexes that they name.
 */
export const NEWEST_BOUND = 'bounds/newest';
export const OLDEST_BOUND = 'bounds/oldest';

/** Returns the index that a bound names, or `null` if the bound is missing or unreadable. */
export async function readBound(archive: Archive, name: string): Promise<IndexEntry | null> {
  const bytes = await archive.read(name).catch(ignoreUnreadable);
  return bytes && parseIndexName(parseContents<Bound>(bytes).index ?? '');
}

/** Returns the sequence below which indexes have expired, or 0. */
export async function readOldestKept(archive: Archive): Promise<number> {
  return (await readBound(archive, OLDEST_BOUND))?.last ?? 0;
}

/** Returns the indexes whose names do not show that the one before them is stored. */
export function listChainStarts(entries: readonly IndexEntry[]): IndexEntry[] {
  const stored = new Set(entries.map(({ run, ordinal }) => `${run} ${ordinal}`));
  return entries
    .map((entry) => entry.oldest ?? entry)
    .filter(({ run, ordinal }) => !stored.has(`${run} ${ordinal - 1}`));
}

/**
 * Finds the missing index before each of `starts`, and after the last one. Of several that are missing in a row, only
 * the last is known. It also returns the errors of the objects that it cannot read for that.
 * @param entries All indexes or their outline, as listed before the call.
 */
export async function findLostIndexes(
  archive: Archive,
  entries: readonly IndexEntry[],
  starts: readonly IndexEntry[] = listChainStarts(entries),
): Promise<ObjectError[]> {
  const errors: ObjectError[] = [];
  const keep = (error: unknown): null => ignoreUnreadable(error, errors);
  const readLink = async (name: string): Promise<string | null> => {
    if (name === NEWEST_BOUND) return parseContents<Bound>(await archive.read(name)).index;
    return (await archive.readListed(name, () => archive.readIndex(name)))?.previous ?? null;
  };
  const stored = new Set(entries.map(({ name }) => name));
  const absent = new Set<string>();
  const names = [...starts.map(({ name }) => name), NEWEST_BOUND];
  for await (const link of readAhead(
    names,
    (name) => readLink(name).catch(keep),
    getMetadataBytes,
  )) {
    if (link === null || stored.has(link)) continue;
    // It may have been stored since the listing.
    if (!(await archive.has(link))) absent.add(link);
  }
  // Read last, because retention writes it before it deletes.
  const oldest = await archive
    .readListed(OLDEST_BOUND, () => archive.read(OLDEST_BOUND))
    .catch(keep);
  const kept = oldest === null ? null : parseContents<Bound>(oldest).index;
  const oldestKept = parseIndexName(kept ?? '')?.last ?? 0;
  const lost = [...absent].filter((name) => (parseIndexName(name)?.last ?? 0) >= oldestKept);
  return [
    ...lost.map((name) => archive.createMissingError(name)),
    // The first index is stored after the bound.
    ...errors.filter(({ object }) => object !== NEWEST_BOUND || entries.length > 0),
  ];
}
