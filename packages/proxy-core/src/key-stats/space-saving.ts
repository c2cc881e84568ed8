import { Buffer } from 'node:buffer';
import { NAME_BYTES_MAX, type StoredName } from './key-names.ts';

const FNV_PRIME = 0x1_00_01_93;
/** 2^32 divided by the golden ratio. Multiplying by it spreads names that differ only in their last byte. */
const GOLDEN_RATIO = 0x9e_37_79_b9;
const SET_SIZE = 32;

/** A name and the accesses counted for it. */
export interface NameCount extends StoredName {
  readonly reads: number;
  readonly writes: number;
}

/** What a sample adds to a name's counters. */
export interface Access {
  /** The number of accesses that the sample stands for. */
  weight: number;
  isWrite: boolean;
  /** The same name in another database is another name. */
  database: number;
}

/**
 * Finds the most frequent names of a stream in fixed memory, without allocating. This is the weighted form of
 * Space-Saving (Metwally, Agrawal and El Abbadi, "Efficient Computation of Frequent and Top-k Elements in Data
 * Streams", ICDT 2005): a new name replaces the one with the lowest count, and inherits that count.
 *
 * As in a set-associative cache, a name's hash selects a set of 32 entries, so one short scan finds both the name and
 * the minimum. Every name with more than 1/32 of its set's weight is kept, which is about `1 / capacity` of the total.
 */
export class SpaceSaving {
  /** The number of entries in use in each set. */
  readonly #sizes: Uint8Array;
  readonly #hashes: Int32Array;
  /** The weight of each entry, including what it inherited from the name that it replaced. It decides evictions. */
  readonly #counts: Float64Array;
  /** With `#writes`, the accesses without the inherited part, so that a rare name never appears frequent. */
  readonly #reads: Float64Array;
  readonly #writes: Float64Array;
  readonly #lengths: Uint32Array;
  readonly #slots: Uint16Array;
  readonly #databases: Uint16Array;
  /** The first `NAME_BYTES_MAX` bytes of each name. */
  readonly #heads: Buffer;

  /** @param capacity A multiple of 32. */
  constructor(capacity: number) {
    this.#sizes = new Uint8Array(capacity / SET_SIZE);
    this.#hashes = new Int32Array(capacity);
    this.#counts = new Float64Array(capacity);
    this.#reads = new Float64Array(capacity);
    this.#writes = new Float64Array(capacity);
    this.#lengths = new Uint32Array(capacity);
    this.#slots = new Uint16Array(capacity);
    this.#databases = new Uint16Array(capacity);
    this.#heads = Buffer.alloc(capacity * NAME_BYTES_MAX);
  }

  /** Counts an access to the name `bytes[start, end)`. Long names are told apart by their head, length and slot. */
  add(bytes: Uint8Array, start: number, end: number, slot: number, access: Access): void {
    const { database } = access;
    const length = end - start;
    const headLength = Math.min(length, NAME_BYTES_MAX);
    let hash = length ^ (slot << 16);
    for (let i = 0; i < headLength; i++) hash = Math.imul(hash ^ bytes[start + i]!, FNV_PRIME);
    const hashes = this.#hashes;
    const counts = this.#counts;
    // Scales the upper 16 bits of the hash to the number of sets, without a division.
    const set = ((Math.imul(hash, GOLDEN_RATIO) >>> 16) * this.#sizes.length) >>> 16;
    const size = this.#sizes[set]!;
    let index = set * SET_SIZE;
    const setEnd = index + size;
    let lowest = index;
    let lowestCount = Infinity;
    for (; index < setEnd; index++) {
      if (
        hashes[index] === hash &&
        this.#databases[index] === database &&
        this.#hasName(index, bytes, start, length, slot)
      )
        break;
      if (counts[index]! >= lowestCount) continue;
      lowest = index;
      lowestCount = counts[index]!;
    }
    // The name is new. It takes a free entry, or else the one with the lowest count.
    if (index === setEnd) {
      if (size === SET_SIZE) index = lowest;
      else {
        counts[index] = 0;
        this.#sizes[set] = size + 1;
      }
      hashes[index] = hash;
      this.#lengths[index] = length;
      this.#slots[index] = slot;
      this.#databases[index] = database;
      this.#reads[index] = 0;
      this.#writes[index] = 0;
      const at = index * NAME_BYTES_MAX;
      for (let i = 0; i < headLength; i++) this.#heads[at + i] = bytes[start + i]!;
    }
    counts[index]! += access.weight;
    (access.isWrite ? this.#writes : this.#reads)[index]! += access.weight;
  }

  clear(): void {
    this.#sizes.fill(0);
  }

  // Cold path: runs for a report.
  /** Returns the `count` most frequent names. Their heads are valid until the next `add`. */
  list(count: number): readonly NameCount[] {
    const getTotal = (index: number): number => this.#reads[index]! + this.#writes[index]!;
    return [...this.#sizes]
      .flatMap((size, set) => Array.from({ length: size }, (_, i) => set * SET_SIZE + i))
      .toSorted((a, b) => getTotal(b) - getTotal(a))
      .slice(0, count)
      .map((index) => {
        const length = this.#lengths[index]!;
        const at = index * NAME_BYTES_MAX;
        const head = this.#heads.subarray(at, at + Math.min(length, NAME_BYTES_MAX));
        const [reads, writes] = [this.#reads[index]!, this.#writes[index]!];
        return {
          head,
          length,
          database: this.#databases[index]!,
          slot: this.#slots[index]!,
          reads,
          writes,
        };
      });
  }

  #hasName(index: number, bytes: Uint8Array, start: number, length: number, slot: number): boolean {
    if (this.#lengths[index] !== length || this.#slots[index] !== slot) return false;
    const at = index * NAME_BYTES_MAX;
    for (let i = Math.min(length, NAME_BYTES_MAX) - 1; i >= 0; i--) {
      if (this.#heads[at + i] !== bytes[start + i]) return false;
    }
    return true;
  }
}
