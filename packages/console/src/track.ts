// The points of one shard, or of a whole cluster, at three resolutions.
import { deflateSync, inflateSync } from 'node:zlib';

import type { HistoryRange } from './api-types.ts';

/** Samples within one step are merged into one point. */
export const TIERS = {
  '5m': { index: 0, stepMs: 1000, length: 300, offset: 0 },
  '1h': { index: 1, stepMs: 10_000, length: 360, offset: 300 },
  '24h': { index: 2, stepMs: 300_000, length: 288, offset: 660 },
} as const satisfies Record<HistoryRange, unknown>;
export const RANGES = ['5m', '1h', '24h'] as const;
const POINT_COUNT = 948;

/** How the samples of a point are merged. An average alone would hide short spikes and outages. */
const FIELDS = [
  ['ops', 'mean'],
  ['opsLow', 'min'],
  ['opsHigh', 'max'],
  ['errors', 'max'],
  ['p99', 'max'],
  ['memory', 'max'],
  ['connections', 'max'],
  ['hits', 'mean'],
  ['misses', 'mean'],
  ['evictions', 'max'],
  ['lag', 'max'],
  ['proxyCpu', 'max'],
  ['serverCpu', 'max'],
] as const;

// A value is stored as its logarithm in 16 bits. That keeps three digits from 0.001 to 10^13.
const [UNKNOWN, ZERO, CODE_MAX] = [0, 1, 0xff_ff];
const SMALLEST = 0.001;
const CODES_PER_E = 1770;

export type Field = (typeof FIELDS)[number][0];
/** The value of each field at one time, or `null` if it is unknown. */
export type Sample = Readonly<Record<Field, number | null>>;

/**
 * The chart data of a shard or a cluster, in 25 kB. Points are addressed by their position in a tier, whose times
 * `ClusterHistory` keeps.
 */
export class Track {
  readonly #codes = new Uint16Array(POINT_COUNT * FIELDS.length);
  /** The sum and the number of the samples in the latest point of each tier, by field. */
  readonly #sums = new Float64Array(RANGES.length * FIELDS.length * 2);

  /** Reverses `toJSON`. Throws if the text is invalid. */
  static parse(text: string): Track {
    const track = new Track();
    const { buffer, byteLength } = track.#codes;
    const bytes = inflateSync(Buffer.from(text, 'base64'), { maxOutputLength: byteLength });
    new Uint8Array(buffer).set(bytes);
    return track;
  }

  toJSON(): string {
    return deflateSync(this.#codes, { level: 1 }).toString('base64');
  }

  /** Makes a position the latest point of its tier, without samples. */
  startPoint(range: HistoryRange, position: number): void {
    const sums = TIERS[range].index * FIELDS.length * 2;
    this.#sums.fill(0, sums, sums + FIELDS.length * 2);
    for (let field = 0; field < FIELDS.length; field++)
      this.#codes[locate(range, field) + position] = UNKNOWN;
  }

  /** Adds a sample to the latest point of a tier. */
  add(range: HistoryRange, position: number, sample: Sample): void {
    for (const [field, [name, kind]] of FIELDS.entries()) {
      const value = sample[name];
      if (value === null) continue;
      const at = (TIERS[range].index * FIELDS.length + field) * 2;
      const sum = (this.#sums[at] = (this.#sums[at] ?? 0) + value);
      const count = (this.#sums[at + 1] = (this.#sums[at + 1] ?? 0) + 1);
      const index = locate(range, field) + position;
      const code = encode(kind === 'mean' ? sum / count : value);
      this.#codes[index] = combine(kind, code, this.#codes[index]);
    }
  }

  /** Rebuilds a tier. Each point is given by its former position here and its position in `other`, or -1 for none. */
  merge(
    range: HistoryRange,
    other: Track | undefined,
    points: readonly { readonly own: number; readonly other: number }[],
  ): void {
    for (const [field, [, kind]] of FIELDS.entries()) {
      const own = this.#getColumn(range, field);
      const theirs = other === undefined ? [] : other.#getColumn(range, field);
      const merged = points.map((point) => combine(kind, own[point.own], theirs[point.other]));
      own.fill(UNKNOWN).set(merged);
    }
  }

  /** Returns the values at some positions. The position -1 is a gap. */
  read(range: HistoryRange, name: Field, positions: readonly number[]): (number | null)[] {
    const column = this.#getColumn(range, findField(name));
    return positions.map((position) => decode(column[position]));
  }

  /** Returns the highest value at some positions, or 0. */
  findPeak(range: HistoryRange, name: Field, positions: readonly number[]): number {
    const column = this.#getColumn(range, findField(name));
    let peak = ZERO;
    for (const position of positions) peak = Math.max(peak, column[position] ?? UNKNOWN);
    return decode(peak) ?? 0;
  }

  #getColumn(range: HistoryRange, field: number): Uint16Array {
    const start = locate(range, field);
    return this.#codes.subarray(start, start + TIERS[range].length);
  }
}

/** Creates a value for each tier. */
export function mapRanges<T>(create: (range: HistoryRange) => T): Record<HistoryRange, T> {
  return { '5m': create('5m'), '1h': create('1h'), '24h': create('24h') };
}

function findField(name: Field): number {
  return FIELDS.findIndex(([each]) => each === name);
}

function locate(range: HistoryRange, field: number): number {
  return field * POINT_COUNT + TIERS[range].offset;
}

/** Merges two encoded values of one point. Means cannot be merged without their counts, so the first one wins. */
function combine(kind: 'mean' | 'min' | 'max', first = UNKNOWN, second = UNKNOWN): number {
  if (kind === 'mean' || first === UNKNOWN || second === UNKNOWN) return first || second;
  return kind === 'min' ? Math.min(first, second) : Math.max(first, second);
}

function encode(value: number): number {
  if (value < SMALLEST) return ZERO;
  return Math.min(CODE_MAX, ZERO + 1 + Math.round(Math.log(value / SMALLEST) * CODES_PER_E));
}

function decode(code = UNKNOWN): number | null {
  if (code <= ZERO) return code === ZERO ? 0 : null;
  return Number((SMALLEST * Math.exp((code - ZERO - 1) / CODES_PER_E)).toPrecision(3));
}
