import { BlockPool, copyBytes, POOL_BYTES } from '../protocol/block-pool.ts';

/** Size of a slab. Larger data bypasses the slabs. */
export const SLAB_BYTES = 65_536;
/** Maximum size of one read from a client. It bounds the time that its commands take in one callback. */
export const READ_BYTES = 65_536;
/** Maximum size of one read from a backend. A reply that is split between two reads takes two writes. */
export const BACKEND_READ_BYTES = 262_144;

const CACHED_VIEW_MAX = 4096;
const ARENA_SLABS = 32;
/**
 * Aligns the arena with a cache line, given that glibc starts a large allocation 16 bytes into a page. On AMD EPYC, the
 * kernel copies into an unaligned read buffer about three times slower.
 */
const ALIGNMENT_BYTES = 48;

/** A fixed-size buffer that batches output for one socket. Views of small lengths are cached. */
export class Slab {
  length = 0;
  readonly #memory: Buffer;
  /** A view of `#memory` for copying four bytes at a time. */
  readonly #words: DataView;
  readonly #base: number;
  /** The cached results of `view`, by length. */
  readonly #views: (Buffer | undefined)[] = [];

  /** Uses `memory[base, base + SLAB_BYTES)`. */
  constructor(memory: Buffer, base: number) {
    this.#memory = memory;
    this.#words = new DataView(memory.buffer, memory.byteOffset, memory.length);
    this.#base = base;
  }

  /** Appends `from[start, end)`. The caller must ensure that it fits. */
  append(from: Uint8Array, start: number, end: number): void {
    copyBytes(from, start, end, this.#memory, this.#base + this.length, this.#words);
    this.length += end - start;
  }

  isIn(memory: Buffer): boolean {
    return this.#memory === memory;
  }

  /** Appends the contents of another slab. Returns `false` if they do not fit. */
  appendSlab(other: Slab): boolean {
    const { length } = other;
    if (length > SLAB_BYTES - this.length) return false;
    const base = other.#base;
    this.append(other.#memory, base, base + length);
    return true;
  }

  /** Returns a view of the contents, valid until the slab is reused. */
  view(): Buffer {
    const length = this.length;
    if (length > CACHED_VIEW_MAX) return this.#memory.subarray(this.#base, this.#base + length);
    return (this.#views[length] ??= this.#memory.subarray(this.#base, this.#base + length));
  }
}

/**
 * The memory of one event loop. The read buffer, the slabs and the blocks are parts of one large buffer, so that copies
 * between them are fast.
 *
 * ```text
 *   [ read buffer | slab 0 | slab 1 | … | slab 31 | blocks ]      further slabs are allocated separately
 * ```
 */
export class Arena {
  readonly memory: Buffer = Buffer.allocUnsafeSlow(
    ALIGNMENT_BYTES + BACKEND_READ_BYTES + ARENA_SLABS * SLAB_BYTES + POOL_BYTES,
  ).subarray(ALIGNMENT_BYTES);
  /** Reusable memory for rewritten commands and buffered replies, at the end of `memory`. */
  readonly blocks: BlockPool = new BlockPool(this.memory);
  /** The first `READ_BYTES` of `memory`. */
  readonly readBuffer: Buffer = this.memory.subarray(0, READ_BYTES);
  /** The first `BACKEND_READ_BYTES` of `memory`. Only raw handles use it. */
  readonly backendReadBuffer: Buffer = this.memory.subarray(0, BACKEND_READ_BYTES);
  readonly #free: Slab[] = [];
  /** Free slabs that were allocated outside the arena. */
  readonly #freeOutside: Slab[] = [];
  /** The number of slabs in `memory` that have never been handed out. */
  #unused = ARENA_SLABS;

  /** Returns an empty slab, allocating one outside the arena if all are in use. */
  acquire(): Slab {
    const slab = this.#free.pop() ?? this.#make();
    slab.length = 0;
    return slab;
  }

  /** Releases a slab. No write from it may still be in progress. */
  release(slab: Slab): void {
    if (slab.isIn(this.memory)) this.#free.push(slab);
    else if (this.#freeOutside.length < ARENA_SLABS) this.#freeOutside.push(slab);
  }

  #make(): Slab {
    if (this.#unused === 0) {
      return this.#freeOutside.pop() ?? new Slab(Buffer.allocUnsafeSlow(SLAB_BYTES), 0);
    }
    this.#unused--;
    return new Slab(this.memory, BACKEND_READ_BYTES + this.#unused * SLAB_BYTES);
  }
}
