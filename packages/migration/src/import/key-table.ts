import { hash } from 'node:crypto';

/** A cell is a 96-bit fingerprint and a value. The value 0 marks a cell that was never used. */
const CELL_WORDS = 4;
const VALUE = 3;
const REMOVED = -(2 ** 31);
/** Growing one shard at a time bounds both the pause and the extra memory. */
const SHARD_COUNT = 256;
const CELLS_MIN = 16;

interface Shard {
  cells: Int32Array;
  /** Includes removed cells. */
  usedCount: number;
}

/**
 * Maps keys to integers, in a hash table with linear probing. A `Map` holds at most 2^24 entries and would exhaust the
 * heap, so this table stores only fingerprints, outside the heap: about 32 bytes per key, whatever its length.
 */
export class KeyTable {
  readonly #shards: Shard[] = [];
  readonly #fingerprint = new Int32Array(VALUE);

  /**
   * Replaces the value of a key with the result of `change`. A key that is absent has the value 0.
   * @returns The previous value.
   */
  update(key: string, change: (value: number) => number): number {
    const digest = hash('sha256', key, 'binary');
    const fingerprint = this.#fingerprint;
    for (let i = 0; i < 4 * VALUE; i++)
      fingerprint[i >> 2] = ((fingerprint[i >> 2] ?? 0) << 8) | digest.charCodeAt(i);
    const shard = (this.#shards[digest.charCodeAt(4 * VALUE) % SHARD_COUNT] ??= {
      cells: new Int32Array(CELLS_MIN * CELL_WORDS),
      usedCount: 0,
    });
    const { cells } = shard;
    const at = findCell(cells, fingerprint, 0);
    const stored = cells[at + VALUE] ?? 0;
    const previous = stored === REMOVED ? 0 : stored;
    const next = change(previous);
    if (next === previous) return previous;
    cells.set(fingerprint, at);
    cells[at + VALUE] = next === 0 ? REMOVED : next;
    if (stored === 0 && ++shard.usedCount > (0.75 * cells.length) / CELL_WORDS) rehash(shard);
    return previous;
  }

  /** Visits each key, with the first two words of its fingerprint. See fingerprints.ts. */
  visit(onKey: (value: number, high: number, low: number) => void): void {
    for (const { cells } of Object.values(this.#shards)) {
      for (let at = 0; at < cells.length; at += CELL_WORDS) {
        const value = cells[at + VALUE] ?? 0;
        if (value !== 0 && value !== REMOVED) onKey(value, cells[at] ?? 0, cells[at + 1] ?? 0);
      }
    }
  }
}

/** Returns the index of the cell that has the fingerprint at `words[from]`, or of the unused cell where it belongs. */
function findCell(cells: Int32Array, words: Int32Array, from: number): number {
  const first = words[from] ?? 0;
  for (
    let at = ((first >>> 0) * CELL_WORDS) % cells.length;
    ;
    at = (at + CELL_WORDS) % cells.length
  ) {
    if (cells[at + VALUE] === 0) return at;
    if (
      cells[at] === first &&
      cells[at + 1] === words[from + 1] &&
      cells[at + 2] === words[from + 2]
    )
      return at;
  }
}

/** Drops the removed cells, and resizes the shard so that it is less than half full. */
function rehash(shard: Shard): void {
  const old = shard.cells;
  const kept: number[] = [];
  for (let at = 0; at < old.length; at += CELL_WORDS)
    if (old[at + VALUE] !== 0 && old[at + VALUE] !== REMOVED) kept.push(at);
  shard.usedCount = kept.length;
  shard.cells = new Int32Array((CELLS_MIN + Math.ceil(2.5 * kept.length)) * CELL_WORDS);
  for (const at of kept)
    shard.cells.set(old.subarray(at, at + CELL_WORDS), findCell(shard.cells, old, at));
}
