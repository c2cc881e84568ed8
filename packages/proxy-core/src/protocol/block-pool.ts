// Reusable memory for rewritten commands and buffered replies, so that the data path need not allocate a buffer for
// each.

import { Buffer } from 'node:buffer';

/** Pooled blocks have sizes from 2^7 to 2^16 bytes. */
const SIZE_BITS_MIN = 7;
const SIZE_COUNT = 10;
const BYTES_PER_SIZE = 1_048_576;
/** The memory that a `BlockPool` needs. Blocks are reused last in, first out, so most of it is never touched. */
export const POOL_BYTES: number = SIZE_COUNT * BYTES_PER_SIZE;
/** The maximum size of a line that `Block.appendLine` writes. */
export const LINE_BYTES_MAX = 13;

/** Up to these sizes, a loop is faster than a native call. */
const BYTE_LOOP_MAX = 48;
const WORD_LOOP_MAX = 40;
const WHOLE_BUFFER_LOOP_MAX = 12;

/**
 * Copies `from[start, end)` to `to` at offset `at`. Within one buffer, it allocates nothing: a view of the source would
 * cost more than the copy itself. The ranges must not overlap.
 * @param words A view of all of `to`, if there is one.
 */
export function copyBytes(
  from: Uint8Array,
  start: number,
  end: number,
  to: Buffer,
  at: number,
  words: DataView | null,
): void {
  const size = end - start;
  if (from === to && words !== null && size >= 4) {
    if (size > WORD_LOOP_MAX) to.copyWithin(at, start, end);
    else {
      // Copy 4 bytes at a time. The last word may overlap the one before it, which avoids a loop for the remainder.
      const last = size - 4;
      for (let i = 0; i < last; i += 4)
        words.setInt32(at + i, words.getInt32(start + i, true), true);
      words.setInt32(at + last, words.getInt32(start + last, true), true);
    }
  } else if (size === from.length && size > WHOLE_BUFFER_LOOP_MAX) to.set(from, at);
  else if (size <= BYTE_LOOP_MAX) for (let i = 0; i < size; i++) to[at + i] = from[start + i]!;
  else to.set(from.subarray(start, end), at);
}

/** Memory for a command or a reply, which occupies `bytes[start, end)`. The caller must ensure that it fits. */
export class Block {
  readonly bytes: Buffer;
  readonly start: number;
  end: number;
  /** The next block in the pool's free list, or in a list of the block's current user. */
  next: Block | null = null;
  /** The index of its size in the pool, or -1 if it has its own memory, which is never reused. */
  readonly sizeIndex: number;
  readonly #words: DataView | null;

  constructor(bytes: Buffer, start = 0, sizeIndex = -1, words: DataView | null = null) {
    this.bytes = bytes;
    this.start = start;
    this.end = start;
    this.sizeIndex = sizeIndex;
    this.#words = words;
  }

  append(from: Uint8Array, start: number, end: number): void {
    copyBytes(from, start, end, this.bytes, this.end, this.#words);
    this.end += end - start;
  }

  /** Appends a RESP line such as `*3\r\n`. `value` must be a non-negative 32-bit integer. */
  appendLine(marker: number, value: number): void {
    const { bytes, end: first } = this;
    let last = first + 1;
    for (let rest = value; rest > 9; rest = (rest / 10) | 0) last++;
    bytes[first] = marker;
    for (let i = last, rest = value; i > first; i--, rest = (rest / 10) | 0)
      bytes[i] = 0x30 + (rest % 10);
    bytes[last + 1] = 0x0d;
    bytes[last + 2] = 0x0a;
    this.end = last + 3;
  }
}

/** Reuses blocks, with one free list per size (segregated storage). Once a size is used up, it allocates. */
export class BlockPool {
  readonly #memory: Buffer;
  readonly #words: DataView;
  /** The offset of the pool in `#memory`. Negative if there is no room for one. */
  readonly #base: number;
  /** The head of the free list for each size. */
  readonly #free: (Block | null)[] = Array.from({ length: SIZE_COUNT }, () => null);
  /** For each size, how much of its region has been turned into blocks. It never decreases. */
  readonly #usedBytes = new Int32Array(SIZE_COUNT);

  /** Uses the last `POOL_BYTES` of `memory`. Without it, every block is allocated, and need not be released. */
  constructor(memory: Buffer = Buffer.alloc(0)) {
    this.#memory = memory;
    this.#words = new DataView(memory.buffer, memory.byteOffset, memory.length);
    this.#base = memory.length - POOL_BYTES;
  }

  /** Returns an empty block with room for `size` bytes. */
  acquire(size: number): Block {
    if (size > 1 << (SIZE_BITS_MIN + SIZE_COUNT - 1)) return new Block(Buffer.allocUnsafe(size));
    // The index of the smallest power of two that fits.
    const index = size <= 1 << SIZE_BITS_MIN ? 0 : 32 - Math.clz32(size - 1) - SIZE_BITS_MIN;
    const block = this.#free[index]!;
    if (block === null) return this.#create(index, size);
    this.#free[index] = block.next;
    block.next = null;
    block.end = block.start;
    return block;
  }

  /** Returns a block with a copy of `bytes[start, end)`. */
  copy(bytes: Uint8Array, start: number, end: number): Block {
    const block = this.acquire(end - start);
    block.append(bytes, start, end);
    return block;
  }

  release(block: Block): void {
    if (block.sizeIndex < 0) return;
    block.next = this.#free[block.sizeIndex]!;
    this.#free[block.sizeIndex] = block;
  }

  /** Cuts a new block from the region for its size, or allocates one if there is no room. */
  #create(index: number, size: number): Block {
    const used = this.#usedBytes[index]!;
    if (this.#base < 0 || used === BYTES_PER_SIZE) return new Block(Buffer.allocUnsafe(size));
    this.#usedBytes[index] = used + (1 << (index + SIZE_BITS_MIN));
    return new Block(this.#memory, this.#base + index * BYTES_PER_SIZE + used, index, this.#words);
  }
}
