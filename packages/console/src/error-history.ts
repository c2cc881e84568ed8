// The errors of a cluster by type, over the periods of its charts.
import type { ErrorRate } from '@undermoon/admin';
import * as z from 'zod';

import type { ErrorView, HistoryRange } from './api-types.ts';
import { mapRanges, TIERS } from './track.ts';

/** Errors are counted in steps of this many points of a chart. */
const POINTS_PER_STEP = 5;
const TYPES_MAX = 32;
const NAMES_MAX = 8;
/** A sample stands for the time since the previous one, up to the longest interval between two views. */
const ELAPSED_MS_MAX = 15_000;

const pairsOf = <Key>(key: z.ZodType<Key>) => z.array(z.tuple([key, z.number()])).max(100);
const entrySchema = z.object({
  type: z.string(),
  lastAt: z.number(),
  sample: z.string().nullable(),
  /** The affected users, each with the time of its last error. `shards` has the same form. */
  users: pairsOf(z.string()),
  shards: pairsOf(z.number()),
  /** The number of errors in each step that had any, by its start. */
  counts: z.object(mapRanges(() => pairsOf(z.number()))),
});
export const savedErrorsSchema: z.ZodType<Entry[]> = z.array(entrySchema).max(TYPES_MAX);

type Pairs<Key> = [Key, number][];

type Entry = Readonly<z.output<typeof entrySchema>>;

/** Estimates the number of errors from their rates. Its size is bounded. */
export class ErrorHistory {
  /** The most recent first. */
  #entries: readonly Entry[] = [];
  #time: number | null = null;

  record(time: number, errors: readonly ErrorRate[]): void {
    const elapsedMs = Math.min(ELAPSED_MS_MAX, Math.max(0, time - (this.#time ?? time)));
    this.#time = time;
    const entries = errors.map((error): Entry => {
      const count = (error.perSecond * elapsedMs) / 1000;
      const stamp = <Key>(keys: readonly Key[]): Pairs<Key> =>
        keys.slice(0, NAMES_MAX).map((key) => [key, time]);
      return {
        type: error.type,
        lastAt: time,
        sample: error.sampleCommand,
        users: stamp(error.users),
        shards: stamp(error.shards),
        counts: mapRanges((range) => [[time - (time % getStepMs(range)), count]]),
      };
    });
    this.#add(entries, (a, b) => a + b);
  }

  /** Adds saved errors. Another broker may have counted the same ones, so the higher count of a step wins. */
  restore(entries: readonly Entry[]): void {
    this.#add(entries, Math.max);
  }

  toJSON(): readonly Entry[] {
    return this.#entries;
  }

  /** Lists the types that occurred in the period, the most frequent first. */
  read(range: HistoryRange): ErrorView[] {
    const since = (this.#time ?? 0) - getSpanMs(range);
    const select = <Key>(pairs: Pairs<Key>): Key[] =>
      pairs.filter(([, time]) => time > since).map(([key]) => key);
    return this.#entries
      .filter(({ lastAt }) => lastAt > since)
      .map(({ type, lastAt, sample, ...entry }) => {
        const steps = entry.counts[range].filter(([start]) => start + getStepMs(range) > since);
        const count = Math.max(1, Math.round(steps.reduce((sum, [, each]) => sum + each, 0)));
        const [users, shards] = [select(entry.users), select(entry.shards)];
        return { type, count, lastAt, sample, users, shards };
      })
      .toSorted((a, b) => b.count - a.count);
  }

  #add(entries: readonly Entry[], addCounts: (a: number, b: number) => number): void {
    if (entries.length === 0) return;
    const byType = new Map(this.#entries.map((entry) => [entry.type, entry]));
    for (const entry of entries) {
      const known = byType.get(entry.type);
      byType.set(entry.type, known ? mergeEntries(entry, known, addCounts) : entry);
    }
    this.#entries = [...byType.values()]
      .toSorted((a, b) => b.lastAt - a.lastAt)
      .slice(0, TYPES_MAX);
  }
}

function mergeEntries(a: Entry, b: Entry, addCounts: (a: number, b: number) => number): Entry {
  const [newer, older] = a.lastAt >= b.lastAt ? [a, b] : [b, a];
  const keepRecent = <Key>(first: Pairs<Key>, second: Pairs<Key>): Pairs<Key> =>
    mergePairs(first, second, Math.max)
      .toSorted((x, y) => y[1] - x[1])
      .slice(0, NAMES_MAX);
  return {
    ...newer,
    sample: newer.sample ?? older.sample,
    users: keepRecent(newer.users, older.users),
    shards: keepRecent(newer.shards, older.shards),
    counts: mapRanges((range) =>
      mergePairs(older.counts[range], newer.counts[range], addCounts).filter(
        ([start]) => start + getStepMs(range) > newer.lastAt - getSpanMs(range),
      ),
    ),
  };
}

function mergePairs<Key>(
  first: Pairs<Key>,
  second: Pairs<Key>,
  combine: (a: number, b: number) => number,
): Pairs<Key> {
  const merged = new Map(first);
  for (const [key, value] of second) merged.set(key, combine(merged.get(key) ?? 0, value));
  return [...merged];
}

function getStepMs(range: HistoryRange): number {
  return TIERS[range].stepMs * POINTS_PER_STEP;
}

function getSpanMs(range: HistoryRange): number {
  return TIERS[range].stepMs * TIERS[range].length;
}
