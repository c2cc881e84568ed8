// An archiver that is killed leaves deltas that it has not merged. Another one adopts them. It cannot know that the first
// is dead, so it does not write to its timelines, but continues them with new ones.
import { Buffer } from 'node:buffer';

import { groupBy } from '@undermoon/runtime';

import { ignoreUnreadable, type Archive } from '../archive/archive.ts';
import { listDeltas, loadDeltas, throwIfLocked } from '../archive/deltas.ts';
import {
  createName,
  formatIndexName,
  formatSegmentName,
  parseIndexName,
  parseNameSequence,
  type IndexEntry,
  type Mark,
  type Segment,
} from '../archive/layout.ts';
import { listRounds } from '../archive/rounds.ts';
import type { ObjectError } from '../errors.ts';
import { joinBatches, type Batch } from './batches.ts';

/** A delta that is this much older than the newest index has no reader, and its archiver is gone. */
const ORPHAN_AGE_MS = 600_000;

/** The end of a timeline's stored log, and the new timeline that continues it up to `end`. */
interface Continuation {
  readonly start: number;
  readonly end: number;
  readonly name: string;
}

/**
 * Merges the deltas between two sequences that their archivers have not.
 * @param indexes All from `after` on, or their outline.
 * @returns The new indexes.
 * @throws BackupError WRONG_KEY, so that no delta is deleted unread
 */
export async function adoptDeltas(
  archive: Archive,
  indexes: readonly IndexEntry[],
  [after, until]: readonly [number, number],
): Promise<IndexEntry[]> {
  const lastByRun = new Map(indexes.map((entry) => [entry.run, entry]));
  const open = (await listDeltas(archive, after)).filter(
    ({ run, last }) => last <= until && last > (lastByRun.get(run)?.last ?? -1),
  );
  const adopted: IndexEntry[] = [];
  for (const [run, entries] of groupBy(open, (entry) => entry.run)) {
    const view = archive.withoutDeltas();
    await loadDeltas(view, (entries[0]?.last ?? 0) - 1, { run });
    const readable = entries.filter(({ name }) => view.deltas.has(name));
    adopted.push(...(await adoptRun(view, readable, lastByRun.get(run))));
  }
  return adopted;
}

/**
 * Adopts and deletes the old deltas.
 * @param indexes The outline of all indexes.
 * @returns The new indexes.
 */
export async function sweepDeltas(
  archive: Archive,
  indexes: readonly IndexEntry[],
): Promise<IndexEntry[]> {
  const [oldest = 0, until] = [indexes[0]?.first, (indexes.at(-1)?.last ?? 0) - ORPHAN_AGE_MS];
  const old = (await listDeltas(archive, -1)).filter(({ last }) => last <= until);
  if (old.length === 0) return [];
  const adopted = await adoptDeltas(archive, indexes, [oldest, until]);
  await archive.delete(old.map(({ name }) => name));
  return adopted;
}

async function adoptRun(
  archive: Archive,
  entries: readonly IndexEntry[],
  lastIndex: IndexEntry | undefined,
): Promise<IndexEntry[]> {
  const deltas = await Promise.all(
    entries.map(async (entry) => ({ entry, ...(await archive.readIndex(entry.name)) })),
  );
  const timelines = new Set(deltas.flatMap(({ marks }) => marks.map(({ timeline }) => timeline)));
  const continued = new Map(
    await Promise.all(
      Array.from(timelines, async (name) => [name, await continueTimeline(archive, name)] as const),
    ),
  );
  const move = (mark: Mark): Mark[] => {
    const { start = -1, end = -1, name = '' } = continued.get(mark.timeline) ?? {};
    if (mark.offset > end) return [];
    return [mark.offset > start ? { ...mark, timeline: name } : mark];
  };
  // A damaged delta takes the later rounds with it.
  const batches = deltas.flatMap(({ entry: { isFull, hasBreak }, marks, trend }): Batch[] => {
    const rounds = listRounds(marks).filter((round) => round.flatMap(move).length === round.length);
    return rounds.length === 0
      ? []
      : [{ marks: rounds.flat().flatMap(move), trend, isFull, hasBreak }];
  });
  const adopted: IndexEntry[] = [];
  let previous = lastIndex ?? parseIndexName(deltas[0]?.previous ?? '');
  for (const batch of joinBatches(batches)) {
    const { marks, trend } = batch;
    const { run = '', archiverTime = 0 } = entries.at(-1) ?? {};
    const ordinal = previous?.run === run ? previous.ordinal + 1 : 0;
    const name = formatIndexName(marks, { ...batch, run, ordinal, archiverTime });
    await archive.write(name, { previous: previous?.name ?? null, marks, trend });
    previous = parseIndexName(name);
    if (previous !== null) adopted.push(previous);
  }
  return adopted;
}

/** Returns `null` if the timeline's header is damaged. */
async function continueTimeline(archive: Archive, parent: string): Promise<Continuation | null> {
  const errors: ObjectError[] = [];
  const [header, all] = await Promise.all([
    archive.readTimeline(parent).catch((error: unknown) => ignoreUnreadable(error, errors)),
    archive.listSegments(parent),
  ]);
  throwIfLocked(errors);
  if (header === null) return null;
  const stored = all.findLast(({ contents }) => contents === undefined);
  const start = stored?.to ?? header.start;
  const segments: Segment[] = [];
  for (const segment of all)
    if (segment.contents && segment.from === (segments.at(-1)?.to ?? start)) segments.push(segment);
  const last = segments.at(-1);
  if (last === undefined) return { start, end: start, name: parent };
  // It must sort before the snapshots that followed its parent.
  const name = createName(parseNameSequence(parent) + 1);
  const { database = 0 } = stored ?? header;
  const snapshot = { parts: 0, bytes: 0 };
  await archive.write(`timelines/${name}`, { ...header, name, parent, start, database, snapshot });
  const bytes = Buffer.concat(segments.flatMap(({ contents }) => contents ?? []));
  await archive.write(formatSegmentName(name, { ...last, from: start }), bytes);
  return { start, end: last.to, name };
}
