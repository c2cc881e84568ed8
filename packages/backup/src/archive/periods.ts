import { SLOT_COUNT, subtractRanges, unionRanges, type SlotRanges } from '@undermoon/slots';

import { openArchive, readAhead, type Archive, type ArchiveOptions } from './archive.ts';
import type { IndexEntry, Mark } from './layout.ts';

/** A slot whose newest mark is older than this is in a gap. */
export const MARK_AGE_MAX_MS = 5000;
export const ALL_SLOTS: SlotRanges = [[0, SLOT_COUNT - 1]];

/** A span of time, in milliseconds since the Unix epoch. Both ends are equal for a single snapshot. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

/** A span of time in which some slots were not archived. */
export interface Gap extends Period {
  readonly slots: SlotRanges;
}

/** What an archive can restore. */
export interface BackupList {
  /** The name of the archived cluster. */
  readonly cluster: string;
  readonly location: string;
  /** The periods in which all slots can be restored, oldest first. */
  readonly periods: readonly Period[];
  /** The gaps between the periods, and after the last one if other slots were still archived. */
  readonly gaps: readonly Gap[];
}

/**
 * Lists the restorable periods and their gaps. It reads no data; `verifyBackup` does.
 * @throws BackupError STORE, NO_ARCHIVE, WRONG_KEY or DAMAGED
 */
export async function listBackups(options: ArchiveOptions): Promise<BackupList> {
  const archive = await openArchive(options);
  await archive.checkKey();
  const { manifest, store } = archive;
  return { cluster: manifest.cluster, location: store.location, ...(await readPeriods(archive)) };
}

/** Opens only the partial indexes, since the name of a full one says enough. */
export async function readPeriods(archive: Archive): Promise<Pick<BackupList, 'periods' | 'gaps'>> {
  const entries = await archive.listIndexes();
  const rounds = new Rounds();
  const partial = entries.filter(({ isFull }) => !isFull);
  for await (const { marks } of readAhead(partial, ({ name }) => archive.readIndex(name))) {
    rounds.add(marks);
  }
  const full = entries.flatMap(({ isFull, first, last }) =>
    isFull ? { from: first, to: last } : [],
  );
  const periods = mergePeriods([...full, ...rounds.listPeriods()]);
  const end = entries.reduce((newest, { last }) => Math.max(newest, last), 0);
  const gaps = periods
    .map(({ to }, i) => ({ from: to, to: periods[i + 1]?.from ?? end }))
    .filter(({ from, to }) => to - from > MARK_AGE_MAX_MS)
    .map((gap) => ({ ...gap, slots: rounds.findMissingSlots(gap) }));
  return { periods, gaps };
}

/** Returns the newest time at which these indexes have marks for all slots. */
export async function findNewestTime(
  archive: Archive,
  entries: readonly IndexEntry[],
): Promise<number | null> {
  const rounds = new Rounds();
  let newest = entries.reduce((time, { isFull, last }) => Math.max(time, isFull ? last : 0), 0);
  for (const { name, last } of entries.toSorted((a, b) => b.last - a.last)) {
    if (last <= newest) break;
    rounds.add((await archive.readIndex(name)).marks);
    newest = Math.max(newest, rounds.listPeriods().at(-1)?.to ?? 0);
  }
  return newest === 0 ? null : newest;
}

/** Sorts periods, and joins those with no gap between them. */
export function mergePeriods(periods: readonly Period[]): Period[] {
  const merged: { from: number; to: number }[] = [];
  for (const { from, to } of periods.toSorted((a, b) => a.from - b.from)) {
    const last = merged.at(-1);
    if (last === undefined || from - last.to > MARK_AGE_MAX_MS) merged.push({ from, to });
    else last.to = Math.max(last.to, to);
  }
  return merged;
}

/** Tracks which slots have no mark in each round. The marks of one round can be spread over several indexes. */
export class Rounds {
  readonly #missingByTime = new Map<number, SlotRanges>();

  add(marks: readonly Mark[]): this {
    for (const { time, slots } of marks) {
      const missing = this.#missingByTime.get(time) ?? ALL_SLOTS;
      this.#missingByTime.set(time, subtractRanges(missing, slots));
    }
    return this;
  }

  isComplete(time: number): boolean {
    return this.#missingByTime.get(time)?.length === 0;
  }

  forgetBefore(cutoff: number): void {
    for (const time of this.#missingByTime.keys()) {
      if (time < cutoff) this.#missingByTime.delete(time);
    }
  }

  /** Returns the periods that the complete rounds form. */
  listPeriods(): Period[] {
    const complete = [...this.#missingByTime].filter(([, missing]) => missing.length === 0);
    return mergePeriods(complete.map(([time]) => ({ from: time, to: time })));
  }

  findMissingSlots({ from, to }: Period): SlotRanges {
    const rounds = [...this.#missingByTime].filter(([time]) => time > from && time <= to);
    const times = [from, to, ...rounds.map(([time]) => time)];
    if (mergePeriods(times.map((time) => ({ from: time, to: time }))).length > 1) return ALL_SLOTS;
    return rounds.reduce<SlotRanges>((all, [, missing]) => unionRanges(all, missing), []);
  }
}
