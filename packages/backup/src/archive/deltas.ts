// With uploads several times a second, an index and a segment per shard each time would make millions of objects a day.
// So such an upload is one _delta_, which has both. The archiver merges its deltas into ordinary segments and indexes
// twice a minute, and deletes them a little later. Readers need only those since the last merge, and a release that
// knows no deltas sees a complete archive that is slightly older.
//
// A delta is a line of JSON, followed by the bytes of its segments.
import { Buffer } from 'node:buffer';

import type { ObjectError } from '../errors.ts';
import { ignoreUnreadable, parseContents, readAll, type Archive } from './archive.ts';
import {
  formatIndexBound,
  parseIndexName,
  type Delta,
  type DeltaSegment,
  type IndexEntry,
} from './layout.ts';

/** A standby needs the last seconds of the log again for each point, so merged deltas stay loaded for this long. */
const KEPT_MS = 15_000;
const TYPICAL_BYTES = 256 * 1024;

type Header = Omit<Delta, 'segments'> & { readonly segments: Omit<DeltaSegment, 'contents'>[] };

interface LoadOptions {
  /** Loads only those of this archiver. */
  readonly run?: string;
  /** Gets the errors of the unreadable ones. Default: they are ignored, unless the key is missing. */
  readonly errors?: ObjectError[];
}

export function encodeDelta({ segments, ...index }: Delta): Buffer {
  const header: Header = {
    ...index,
    segments: segments.map(({ contents: _contents, ...rest }) => rest),
  };
  const line = Buffer.from(`${JSON.stringify(header)}\n`);
  return Buffer.concat([line, ...segments.map(({ contents }) => contents)]);
}

function parseDelta(bytes: Buffer): Delta {
  let at = bytes.indexOf('\n') + 1;
  const header = parseContents<Header>(bytes.subarray(0, at));
  const segments = header.segments.map((segment) => ({
    ...segment,
    contents: bytes.subarray(at, (at += segment.to - segment.from)),
  }));
  return { ...header, segments };
}

/** Lists the deltas whose newest round is after a sequence, oldest first. */
export async function listDeltas(archive: Archive, after: number): Promise<IndexEntry[]> {
  const names = await archive.list('deltas/', formatIndexBound(after + 1, 'deltas/'));
  return names.flatMap((name) => parseIndexName(name) ?? []);
}

/**
 * Adds deltas to `archive.deltas`, and returns those that it has now. One that is unreadable leaves a hole in the log,
 * which fails the points that need it.
 */
export async function readDeltas(
  archive: Archive,
  entries: readonly IndexEntry[],
  errors?: ObjectError[],
): Promise<IndexEntry[]> {
  const read = async ({ name }: IndexEntry): Promise<void> => {
    const bytes = await archive
      .readListed(name, () => archive.read(name))
      .catch((error: unknown) => ignoreUnreadable(error, errors));
    if (bytes !== null) archive.deltas.set(name, parseDelta(bytes));
  };
  const added = entries.filter(({ name }) => !archive.deltas.has(name));
  await readAll(added, read, () => TYPICAL_BYTES);
  return entries.filter(({ name }) => archive.deltas.has(name));
}

/** Loads the deltas after a sequence, and the earlier ones whose log they need. */
export async function loadDeltas(
  archive: Archive,
  after: number,
  { run, errors }: LoadOptions = {},
): Promise<IndexEntry[]> {
  const found = errors ?? [];
  const listed = (await listDeltas(archive, after)).filter((one) => one.run === (run ?? one.run));
  const entries = await readDeltas(archive, listed, found);
  // Another archiver may have stored the newest index.
  const since = findLastMerge(archive, entries);
  if (since < after) {
    const runs = new Set(entries.map((one) => one.run));
    const earlier = (await listDeltas(archive, since)).filter((one) => runs.has(one.run));
    await readDeltas(archive, earlier, found);
  }
  if (errors === undefined) throwIfLocked(found);
  return entries;
}

/**
 * Loads the deltas with the last point at or before a time, if their archiver has not merged them although another has
 * stored newer indexes.
 * @param indexes All of them, or their outline.
 */
export async function loadOvertakenDeltas(
  archive: Archive,
  indexes: readonly IndexEntry[],
  at: number,
): Promise<IndexEntry[]> {
  const isCandidate = ({ isFull, firstTime }: IndexEntry): boolean => isFull && firstTime <= at;
  const merged = new Map(indexes.map(({ run, last }) => [run, last]));
  const newest = indexes.at(-1)?.last ?? 0;
  const found = (await listDeltas(archive, indexes.findLast(isCandidate)?.first ?? 0)).findLast(
    (one) => isCandidate(one) && one.last <= newest && one.last > (merged.get(one.run) ?? -1),
  );
  if (found === undefined) return [];
  const loaded = await loadDeltas(archive, found.last - 1, { run: found.run });
  return loaded.filter(({ name }) => name === found.name);
}

/** A delta without its key must not pass for the end of the archive. */
export function throwIfLocked(errors: readonly ObjectError[]): void {
  const locked = errors.find(({ code }) => code === 'WRONG_KEY');
  if (locked !== undefined) throw locked;
}

/** Oldest first. */
export function listLoadedDeltas({ deltas }: Archive): IndexEntry[] {
  return [...deltas.keys()].toSorted().flatMap((name) => parseIndexName(name) ?? []);
}

/** Frees the deltas that were merged a while before a sequence. */
export function unloadDeltas(archive: Archive, sequence: number): void {
  const entries = listLoadedDeltas(archive);
  const recent = entries.filter(({ last }) => last > sequence - KEPT_MS);
  const until = Math.min(sequence - KEPT_MS, findLastMerge(archive, recent));
  for (const { name, last } of entries) if (last <= until) archive.deltas.delete(name);
}

/** Returns the sequence up to which the archivers of these loaded deltas had all merged. */
function findLastMerge(archive: Archive, entries: readonly IndexEntry[]): number {
  const lastByRun = new Map(entries.map(({ run, name }) => [run, archive.deltas.get(name)]));
  const merges = [...lastByRun.values()].map((delta) => parseIndexName(delta?.previous ?? ''));
  return Math.min(...merges.map((entry) => entry?.last ?? 0));
}
