import type { ErrorRate } from '@undermoon/admin';
import { getOrCreate } from '@undermoon/runtime';
import * as z from 'zod';

import type { History, HistoryRange } from './api-types.ts';
import { ErrorHistory, savedErrorsSchema } from './error-history.ts';
import { Ring, toSeries } from './ring.ts';
import type { ClusterSample } from './shard-meter.ts';
import { mapRanges, RANGES, TIERS, Track } from './track.ts';

const SHARDS_MAX = 8;
/** The charts of this many shards are kept after they have left the cluster. */
const REMOVED_SHARDS_MAX = 16;
const SPARKLINE_LENGTH = 60;
const SAVED_SHARDS_MAX = 32;
/** The limit of UMCTL CHARTS. */
const SAVED_BYTES_MAX = 1_000_000;

const trackSchema = z.string().transform((text) => Track.parse(text));
const savedSchema = z.object({
  times: z.object(mapRanges((range) => z.array(z.number()).max(TIERS[range].length))),
  errors: savedErrorsSchema,
  total: trackSchema,
  shards: z.array(z.tuple([z.number(), trackSchema])).max(SAVED_SHARDS_MAX),
});

/** The last 24 hours of a cluster, in a fixed amount of memory per shard. */
export class ClusterHistory {
  readonly #rings = mapRanges((range) => new Ring(range));
  readonly #errors = new ErrorHistory();
  readonly #total = new Track();
  readonly #shards = new Map<number, { readonly track: Track; seenAt: number }>();
  #time = 0;

  record(time: number, { total, shards }: ClusterSample, errors: readonly ErrorRate[]): void {
    this.#time = time;
    for (const id of shards.keys()) this.#getShard(id).seenAt = time;
    const removed = [...this.#shards].filter(([id]) => !shards.has(id));
    for (const [id] of removed
      .toSorted(([, a], [, b]) => b.seenAt - a.seenAt)
      .slice(REMOVED_SHARDS_MAX))
      this.#shards.delete(id);
    for (const range of RANGES) {
      const ring = this.#rings[range];
      if (ring.advance(time)) {
        this.#total.startPoint(range, ring.head);
        for (const { track } of this.#shards.values()) track.startPoint(range, ring.head);
      }
      this.#total.add(range, ring.head, total);
      for (const [id, sample] of shards) this.#getShard(id).track.add(range, ring.head, sample);
    }
    this.#errors.record(time, errors);
  }

  /** Returns the totals with one shard, or with those that had the most errors and then the most traffic. */
  read(range: HistoryRange, onlyShard?: number): History {
    const { stepMs } = TIERS[range];
    const points = this.#rings[range].listWithGaps();
    const positions = points.map(({ position }) => position);
    const ranked = this.#rank(range);
    const shards = ranked
      .filter(({ shard }) => onlyShard === undefined || shard === onlyShard)
      .slice(0, SHARDS_MAX)
      .toSorted((a, b) => a.shard - b.shard);
    return {
      stepMs,
      times: points.map(({ time }) => time),
      total: toSeries(this.#total, range, positions),
      shardCount: ranked.length,
      shards: shards.map(({ shard, track }) => ({ shard, ...toSeries(track, range, positions) })),
      errors: this.#errors.read(range),
    };
  }

  /** Encodes the totals, the errors and the first shards of the day's ranking for `restore`. */
  save(): string {
    const saved = { times: this.#rings, errors: this.#errors, total: this.#total.toJSON() };
    let bytesLeft = SAVED_BYTES_MAX - Buffer.byteLength(JSON.stringify({ ...saved, shards: [] }));
    const shards = this.#rank('24h')
      .slice(0, SAVED_SHARDS_MAX)
      .map(({ shard, track }) => [shard, track.toJSON()] as const)
      .filter(([shard, text]) => (bytesLeft -= `[${shard},""],`.length + text.length) >= 0);
    return JSON.stringify({ ...saved, shards });
  }

  /** Adds some saved histories, the newest first. It ignores invalid ones. */
  restore(texts: readonly string[]): void {
    const histories = [...new Set(texts)]
      .flatMap(parseSaved)
      .toSorted((a, b) => Math.max(...b.times['5m']) - Math.max(...a.times['5m']));
    for (const { times, errors, total, shards } of histories) {
      const saved = new Map(shards);
      for (const id of saved.keys()) this.#getShard(id);
      for (const range of RANGES) {
        const points = this.#rings[range].merge(new Ring(range, times[range]));
        this.#total.merge(range, total, points);
        for (const [id, { track }] of this.#shards) track.merge(range, saved.get(id), points);
      }
      this.#errors.restore(errors);
    }
  }

  readSparkline(): (number | null)[] {
    return this.#total.read('5m', 'ops', this.#listPositions('5m').slice(-SPARKLINE_LENGTH));
  }

  #getShard(id: number): { readonly track: Track; seenAt: number } {
    return getOrCreate(this.#shards, id, () => ({ track: new Track(), seenAt: 0 }));
  }

  #listPositions(range: HistoryRange): number[] {
    return this.#rings[range].list().map(({ position }) => position);
  }

  /** A shard that has left is included while the period has some of its data. */
  #rank(range: HistoryRange): { readonly shard: number; readonly track: Track }[] {
    const positions = this.#listPositions(range);
    return [...this.#shards]
      .filter(
        ([, { track, seenAt }]) =>
          seenAt === this.#time || track.findPeak(range, 'memory', positions) > 0,
      )
      .map(([shard, { track }]) => {
        const errors = track.findPeak(range, 'errors', positions);
        return { shard, track, errors, ops: track.findPeak(range, 'opsHigh', positions) };
      })
      .toSorted((a, b) => b.errors - a.errors || b.ops - a.ops);
  }
}

function parseSaved(text: string): z.output<typeof savedSchema>[] {
  try {
    return [savedSchema.parse(JSON.parse(text))];
  } catch {
    return [];
  }
}
