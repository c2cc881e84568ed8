import type { HistoryRange, Series } from './api-types.ts';
import { round } from './round.ts';
import { TIERS, type Field, type Track } from './track.ts';

/** The time without a sample that a chart shows as a gap. Regular samples can be 15 seconds apart. */
const GAP_MS = 45_000;

interface Point {
  readonly time: number;
  readonly position: number;
}

/** The times of one tier's points, in a ring that all tracks of a cluster share. */
export class Ring {
  /** The position of the latest point. */
  head: number;
  readonly #tier: (typeof TIERS)[HistoryRange];
  #times: number[];

  constructor(range: HistoryRange, times: number[] = []) {
    this.#tier = TIERS[range];
    this.#times = times;
    this.head = times.indexOf(Math.max(...times));
  }

  toJSON(): readonly number[] {
    return this.#times;
  }

  /** Returns `true` if the time starts a new point. If the clock has gone back, it belongs to the latest one. */
  advance(time: number): boolean {
    const { stepMs, length } = this.#tier;
    const latest = this.#times[this.head] ?? -Infinity;
    if (Math.floor(time / stepMs) <= Math.floor(latest / stepMs)) return false;
    this.head = (this.head + 1) % length;
    this.#times[this.head] = time;
    return true;
  }

  /** Adds the earlier points of `other`, and returns where each point was in the two rings, for `Track.merge`. */
  merge(other: Ring): { readonly own: number; readonly other: number }[] {
    const { stepMs, length } = this.#tier;
    const index = (ring: Ring): Map<number, Point> =>
      new Map(ring.list().map((point) => [Math.floor(point.time / stepMs), point]));
    const [own, theirs] = [index(this), index(other)];
    // Ignore points after our latest one. Those of a broker whose clock is ahead would freeze the chart until that
    // time.
    const latest = Math.floor((this.#times[this.head] ?? Infinity) / stepMs);
    const points = [...new Map([...own, ...theirs])]
      .filter(([step]) => step <= latest)
      .toSorted(([a], [b]) => a - b)
      .slice(-length);
    this.#times = points.map(([, { time }]) => time);
    this.head = points.length - 1;
    return points.map(([step]) => ({
      own: own.get(step)?.position ?? -1,
      other: theirs.get(step)?.position ?? -1,
    }));
  }

  /** Lists the points within the tier's range, oldest first. */
  list(): Point[] {
    const { stepMs, length } = this.#tier;
    const since = (this.#times[this.head] ?? 0) - stepMs * length;
    return this.#times
      .map((time, position) => ({ time, position }))
      .filter(({ time }) => time > since)
      .toSorted((a, b) => a.time - b.time);
  }

  /** Like `list`, with a point at position -1 in each gap. */
  listWithGaps(): Point[] {
    const { stepMs } = this.#tier;
    return this.list().flatMap((point, index, all) => {
      const previous = all[index - 1]?.time ?? point.time;
      const isAfterGap = point.time - previous > Math.max(GAP_MS, 1.9 * stepMs);
      return isAfterGap ? [{ time: previous + stepMs, position: -1 }, point] : point;
    });
  }
}

/** Reads the columns of a chart. */
export function toSeries(track: Track, range: HistoryRange, positions: readonly number[]): Series {
  const read = (field: Field): (number | null)[] => track.read(range, field, positions);
  const misses = read('misses');
  return {
    opsPerSecond: read('ops'),
    lowestOpsPerSecond: read('opsLow'),
    highestOpsPerSecond: read('opsHigh'),
    errorsPerSecond: read('errors'),
    p99Ms: read('p99'),
    memoryBytes: read('memory'),
    connections: read('connections'),
    hitRate: read('hits').map((hits, index) =>
      hits === null ? null : round(hits / (hits + (misses[index] ?? 0))),
    ),
    evictionsPerSecond: read('evictions'),
    lagMs: read('lag'),
    proxyCpu: read('proxyCpu'),
    serverCpu: read('serverCpu'),
  };
}
