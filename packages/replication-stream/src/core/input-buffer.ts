import { Buffer } from 'node:buffer';

/** Minimum free space for a read. */
const FREE_BYTES_MIN = 64 * 1024;
const INITIAL_BYTES = 256 * 1024;
/** A buffer up to this size is not shrunk, since another large value may follow. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024;

/**
 * A contiguous buffer of received but unconsumed bytes. It grows only with data that has actually arrived, never by
 * a length that the peer declares, and shrinks again after a large value.
 *
 *     bytes  ░░░░░░░░▓▓▓▓▓▓▓▓▓▓▓▓··········
 *                    ^ start     ^ end     the next read is written at `end`
 *
 * Readers advance `start`. Compaction changes `bytes`, `start` and `end`, so positions kept between calls must be
 * relative to `start`.
 */
export class InputBuffer {
  bytes: Buffer = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  start = 0;
  end = 0;

  /** Returns free space at `end` for the next read. Fill it from the beginning, then advance `end`. */
  reserve(): Buffer {
    const unread = this.end - this.start;
    if (this.bytes.length - this.end < FREE_BYTES_MIN || unread === 0) this.#compact(unread);
    return this.bytes.subarray(this.end, this.end + INITIAL_BYTES);
  }

  /** Copies as much of `chunk` from index `from` as fits, and returns the number of bytes copied. */
  append(chunk: Uint8Array, from: number): number {
    const space = this.reserve();
    const count = Math.min(space.length, chunk.length - from);
    space.set(chunk.subarray(from, from + count));
    this.end += count;
    return count;
  }

  #compact(unread: number): void {
    let size = this.bytes.length > KEPT_BYTES_MAX ? INITIAL_BYTES : this.bytes.length;
    while (size - unread < FREE_BYTES_MIN) size *= 2;
    const target = size === this.bytes.length ? this.bytes : Buffer.allocUnsafeSlow(size);
    this.bytes.copy(target, 0, this.start, this.end);
    this.bytes = target;
    this.start = 0;
    this.end = unread;
  }
}
