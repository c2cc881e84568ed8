import { groupBy } from '@undermoon/runtime';
import { unionRanges, type SlotRanges } from '@undermoon/slots';

import type { ObjectError } from '../errors.ts';
import { ignoreUnreadable, openArchive, readAll, type ArchiveOptions } from './archive.ts';
import type { Break } from './breaks.ts';
import { listOutline } from './catalog.ts';
import { loadDeltas } from './deltas.ts';
import { sumDatabases } from './key-counts.ts';
import type { Index, IndexEntry, Mark } from './layout.ts';
import { findLostIndexes } from './lost-indexes.ts';
import { ALL_SLOTS, findMissingSlots, GAP_MS, isFollowedBy, listRounds } from './rounds.ts';

/** A span of the servers' time, in milliseconds since the Unix epoch. Both ends are equal for a single snapshot. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

/** A period in which all slots can be restored, with what the masters reported at its last point. */
export interface RestorablePeriod extends Period {
  /**
   * The number of keys by database, or `null` if the index is damaged. It includes keys that had expired but were not
   * deleted yet, and a slot migration can make it too high.
   */
  readonly keys: Readonly<Record<number, number>> | null;
  /** The memory that the data took, or `null` if the index is damaged. */
  readonly bytes: number | null;
}

/** A span of time in which some slots were not archived. */
export interface Gap extends Period {
  readonly slots: SlotRanges;
}

/** What an archive can restore. Lists are oldest first, even if the servers' clocks were set back. */
export interface BackupList {
  /** The name of the archived cluster. */
  readonly cluster: string;
  readonly location: string;
  /** A period ends at a gap, at a break, or where the servers' clocks were changed. */
  readonly periods: readonly RestorablePeriod[];
  /** The gaps between the periods, and after the last one if other slots were still archived. */
  readonly gaps: readonly Gap[];
  readonly breaks: readonly Break[];
  /** A message for each index that was found to be missing or unreadable. Its points are not listed, or cannot be restored. */
  readonly problems: readonly string[];
}

/**
 * Lists the restorable periods, their gaps and the breaks. It reads a few indexes per period, and no data.
 * @throws BackupError STORE, NO_ARCHIVE, WRONG_KEY or DAMAGED
 */
export async function listBackups(options: ArchiveOptions): Promise<BackupList> {
  const archive = await openArchive(options);
  const [, stored] = await Promise.all([archive.checkKey(), listOutline(archive)]);
  const unreadable: ObjectError[] = [];
  const [deltas, lost] = await Promise.all([
    loadDeltas(archive, stored.at(-1)?.last ?? 0, { errors: unreadable }),
    findLostIndexes(archive, stored),
  ]);
  const entries = stored.concat(deltas);
  const spans = joinIndexes(entries);
  const pauses = spans.flatMap(({ end }, i) => {
    const next = spans[i + 1];
    const until = next?.first ?? Infinity;
    const partial = entries.filter((e) => !e.isFull && e.last > end.last && e.first < until);
    const to = next?.from ?? partial.at(-1)?.lastTime ?? 0;
    return to - end.lastTime > GAP_MS ? { from: end.lastTime, to, partial } : [];
  });
  const needed = new Set([
    ...spans.map(({ end }) => end),
    ...entries.filter(({ hasBreak }) => hasBreak),
    ...pauses.flatMap(({ partial }) =>
      [...groupBy(partial, (e) => e.references).values()].flatMap(([e]) => e ?? []),
    ),
  ]);
  const indexes = new Map<IndexEntry, Index>();
  const read = (entry: IndexEntry): Promise<unknown> =>
    archive.readIndex(entry.name).then(
      (index) => indexes.set(entry, index),
      (error: unknown) => ignoreUnreadable(error, unreadable),
    );
  await readAll(needed, read);
  const periods = spans.map(({ from, end }) => {
    const marks = indexes.get(end)?.marks.filter(({ sequence }) => sequence === end.last);
    return { from, to: end.lastTime, ...(marks ? sumMarks(marks) : { keys: null, bytes: null }) };
  });
  const gaps = pauses.map(({ partial, ...gap }) => {
    const ends = [...partial, { firstTime: gap.to }];
    const hasNoRounds = ends.some(
      ({ firstTime }, i) => firstTime - (partial[i - 1]?.lastTime ?? gap.from) > GAP_MS,
    );
    const rounds = partial.flatMap((entry) => listRounds(indexes.get(entry)?.marks ?? []));
    const slots = rounds.map(findMissingSlots).reduce((a, b) => unionRanges(a, b), []);
    return { ...gap, slots: hasNoRounds || slots.length === 0 ? ALL_SLOTS : slots };
  });
  const breaks: Break[] = [];
  for (const found of [...indexes.values()].flatMap(({ trend }) => trend.breaks)) {
    // Each archiver sees the same break in a round of its own.
    const isKnown = ({ shard, database, sequence }: Break): boolean =>
      shard === found.shard &&
      database === found.database &&
      Math.abs(sequence - found.sequence) < 2000;
    if (!breaks.some(isKnown)) breaks.push(found);
  }
  breaks.sort((a, b) => a.sequence - b.sequence);
  const errors = [...lost, ...unreadable];
  const problems = [...new Set(errors.map(({ message }) => message))];
  const { manifest, store } = archive;
  return { cluster: manifest.cluster, location: store.location, periods, gaps, breaks, problems };
}

/** Returns the restorable periods, for which the names of the indexes are enough. */
export function listPeriods(entries: readonly IndexEntry[]): Period[] {
  return joinIndexes(entries).map(({ from, end }) => ({ from, to: end.lastTime }));
}

function joinIndexes(
  entries: readonly IndexEntry[],
): { first: number; from: number; end: IndexEntry }[] {
  const spans: ReturnType<typeof joinIndexes> = [];
  for (const entry of entries
    .filter(({ isFull }) => isFull)
    .toSorted((a, b) => a.first - b.first)) {
    const span = spans.at(-1);
    const { first, firstTime: from } = entry;
    const isJoined = span !== undefined && !entry.hasBreak && isFollowedBy(span.end, entry);
    if (!isJoined) spans.push({ first, from, end: entry });
    else if (entry.last > span.end.last) span.end = entry;
  }
  return spans;
}

function sumMarks(marks: readonly Mark[]): Pick<Mark, 'keys' | 'bytes'> {
  const keys = sumDatabases(marks.map((mark) => mark.keys));
  return { keys, bytes: marks.reduce((sum, { bytes }) => sum + bytes, 0) };
}
