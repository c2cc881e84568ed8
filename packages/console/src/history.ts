import { deflateSync, inflateSync } from 'node:zlib';

import type { ClusterView as MonitoredCluster, Traffic } from '@undermoon/admin';
import * as z from 'zod';

import type { History, HistoryRange, Series } from './api-types.ts';
import { round } from './round.ts';

/** Samples within one step are merged into one point. */
const TIERS = {
  '5m': { stepMs: 1000, length: 300, offset: 0 },
  '1h': { stepMs: 10_000, length: 360, offset: 300 },
} as const;
const POINT_COUNT = 660;
const FIELD = { ops: 0, errors: 1, p50: 2, p99: 3, memory: 4 } as const;
const FIELD_COUNT = 5;
const SHARDS_MAX = 8;
const SPARKLINE_LENGTH = 60;
/** This many tracks fit into UMCTL CHARTS even if they cannot be compressed. */
const SAVED_SHARDS_MAX = 48;

const timesSchema = z.array(z.number()).max(POINT_COUNT);
const savedSchema = z.object({
  times: z.object({ '5m': timesSchema, '1h': timesSchema }),
  total: z.string().transform(decodeTrack),
  shards: z.array(z.tuple([z.number(), z.string().transform(decodeTrack)])).max(SAVED_SHARDS_MAX),
});

/** The points of one shard, or of the whole cluster, in both tiers: 13 kB. NaN is a gap. */
type Track = Float32Array;

/** The times of one tier's points, in a ring that all tracks of a cluster share. */
class Ring {
  readonly #tier: (typeof TIERS)[HistoryRange];
  #times: number[];
  #head: number;
  #sampleCount = 0;

  constructor(range: HistoryRange, times: number[] = []) {
    this.#tier = TIERS[range];
    this.#times = times;
    this.#head = times.indexOf(Math.max(...times));
  }

  toJSON(): readonly number[] {
    return this.#times;
  }

  /** Selects the point that `write` adds to. If the clock has gone back, that is the latest point. */
  advance(time: number): void {
    const { stepMs, length } = this.#tier;
    const latest = this.#times[this.#head] ?? -Infinity;
    if (Math.floor(time / stepMs) > Math.floor(latest / stepMs)) {
      this.#head = (this.#head + 1) % length;
      this.#times[this.#head] = time;
      this.#sampleCount = 0;
    }
    this.#sampleCount++;
  }

  write(track: Track, sample: readonly number[]): void {
    const start = (this.#tier.offset + this.#head) * FIELD_COUNT;
    for (const [field, value] of sample.entries()) {
      const old = track[start + field] ?? NaN;
      if (this.#sampleCount === 1 || Number.isNaN(old)) track[start + field] = value;
      else if (Number.isNaN(value)) continue;
      // An average would hide the spikes that the 99th percentile is meant to show.
      else if (field === FIELD.p99) track[start + field] = Math.max(old, value);
      else track[start + field] = old + (value - old) / this.#sampleCount;
    }
  }

  /** Adds the points of `other` in steps that have none. `tracks` maps each track of this ring to its counterpart. */
  merge(other: Ring, tracks: ReadonlyMap<Track, Track | undefined>): void {
    const { stepMs, length, offset } = this.#tier;
    const byStep = new Map(
      [other, this].flatMap((ring) =>
        ring.list().map((point) => [Math.floor(point.time / stepMs), { ...point, ring }] as const),
      ),
    );
    const points = [...byStep.values()].toSorted((a, b) => a.time - b.time).slice(-length);
    for (const [track, counterpart] of tracks) {
      const own = track.slice();
      for (const [position, { index, ring }] of points.entries()) {
        const source = ring === this ? own : counterpart;
        const start = (offset + position) * FIELD_COUNT;
        for (let field = 0; field < FIELD_COUNT; field++)
          track[start + field] = source?.[index * FIELD_COUNT + field] ?? NaN;
      }
    }
    this.#times = points.map(({ time }) => time);
    this.#head = points.length - 1;
  }

  /** Lists the points within the tier's range, oldest first. */
  list(): { readonly time: number; readonly index: number }[] {
    const { stepMs, length, offset } = this.#tier;
    const since = (this.#times[this.#head] ?? 0) - stepMs * length;
    return this.#times
      .map((time, index) => ({ time, index: offset + index }))
      .filter(({ time }) => time > since)
      .toSorted((a, b) => a.time - b.time);
  }
}

/** The last hour of a cluster's traffic and memory, in a fixed amount of memory per shard. */
export class ClusterHistory {
  readonly #rings = { '5m': new Ring('5m'), '1h': new Ring('1h') };
  readonly #total = createTrack();
  #shards: readonly { readonly shard: number; readonly ops: number; readonly track: Track }[] = [];

  record(time: number, cluster: MonitoredCluster): void {
    const rings = Object.values(this.#rings);
    const write = (track: Track, traffic: Traffic | null, memoryBytes: number | null): void => {
      const { opsPerSecond, errorsPerSecond, p50Ms, p99Ms } = traffic ?? {};
      const sample = [opsPerSecond, errorsPerSecond, p50Ms, p99Ms, memoryBytes].map(
        (v) => v ?? NaN,
      );
      for (const ring of rings) ring.write(track, sample);
    };
    for (const ring of rings) ring.advance(time);
    write(this.#total, cluster.traffic, cluster.memoryBytes);
    const tracks = new Map(this.#shards.map(({ shard, track }) => [shard, track]));
    this.#shards = cluster.shards.map(({ id, master, traffic }) => {
      const track = tracks.get(id) ?? createTrack();
      write(track, traffic, master.memoryBytes);
      return { shard: id, ops: traffic?.opsPerSecond ?? 0, track };
    });
  }

  /** Returns the totals with one shard, or with the busiest shards. */
  read(range: HistoryRange, onlyShard?: number): History {
    const points = this.#rings[range].list();
    const toSeries = (track: Track): Series => ({
      opsPerSecond: readColumn(track, points, FIELD.ops),
      errorsPerSecond: readColumn(track, points, FIELD.errors),
      p50Ms: readColumn(track, points, FIELD.p50),
      p99Ms: readColumn(track, points, FIELD.p99),
      memoryBytes: readColumn(track, points, FIELD.memory),
    });
    const shards = this.#shards
      .filter(({ shard }) => onlyShard === undefined || shard === onlyShard)
      .toSorted((a, b) => b.ops - a.ops)
      .slice(0, SHARDS_MAX)
      .toSorted((a, b) => a.shard - b.shard);
    return {
      times: points.map(({ time }) => time),
      total: toSeries(this.#total),
      shards: shards.map(({ shard, track }) => ({ shard, ...toSeries(track) })),
    };
  }

  /** Encodes the totals and the busiest shards for `restore`. */
  save(): string {
    const shards = this.#shards
      .toSorted((a, b) => b.ops - a.ops)
      .slice(0, SAVED_SHARDS_MAX)
      .map(({ shard, track }) => [shard, encodeTrack(track)]);
    return JSON.stringify({ times: this.#rings, total: encodeTrack(this.#total), shards });
  }

  /** Fills the gaps with the points of some saved histories, the newest first. It ignores invalid ones. */
  restore(texts: readonly string[]): void {
    const histories = [...new Set(texts)]
      .flatMap(parseSaved)
      .toSorted((a, b) => Math.max(...b.times['5m']) - Math.max(...a.times['5m']));
    for (const { times, total, shards } of histories) {
      const tracks = new Map<Track, Track | undefined>([[this.#total, total]]);
      for (const { shard, track } of this.#shards) {
        const saved = shards.find(([id]) => id === shard);
        tracks.set(track, saved?.[1] ?? tracks.get(track));
      }
      for (const range of ['5m', '1h'] as const)
        this.#rings[range].merge(new Ring(range, times[range]), tracks);
    }
  }

  readSparkline(): (number | null)[] {
    return readColumn(this.#total, this.#rings['5m'].list().slice(-SPARKLINE_LENGTH), FIELD.ops);
  }
}

function parseSaved(text: string): z.output<typeof savedSchema>[] {
  try {
    return [savedSchema.parse(JSON.parse(text))];
  } catch {
    return [];
  }
}

function encodeTrack(track: Track): string {
  return deflateSync(track, { level: 1 }).toString('base64');
}

function decodeTrack(text: string): Track {
  const track = createTrack();
  const bytes = inflateSync(Buffer.from(text, 'base64'), { maxOutputLength: track.byteLength });
  new Uint8Array(track.buffer).set(bytes);
  return track;
}

function createTrack(): Track {
  return new Float32Array(POINT_COUNT * FIELD_COUNT).fill(NaN);
}

function readColumn(
  track: Track,
  points: readonly { readonly index: number }[],
  field: number,
): (number | null)[] {
  return points.map(({ index }) => round(track[index * FIELD_COUNT + field]));
}
