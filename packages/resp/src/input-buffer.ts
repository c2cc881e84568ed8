/** Maximum capacity retained while the buffer is empty. */
const RETAINED_BYTES_MAX = 64 * 1024;
const INITIAL_BYTES = 4096;

/**
 * Unread bytes of a connection in one buffer. It doubles in size as bytes arrive, compacts
 * only when at least as many bytes were read as remain (amortized linear time), and releases
 * a large buffer as soon as it is fully consumed.
 *
 * ```text
 *   bytes  [ read ........ | unread ........ | free ....... ]
 *                          ^start            ^end
 * ```
 */
export class InputBuffer {
  bytes: Buffer;
  start: number;
  end: number;

  constructor() {
    this.bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
    this.start = 0;
    this.end = 0;
  }

  /** Appends a copy of the chunk. */
  append(chunk: Uint8Array): void {
    if (this.end + chunk.length > this.bytes.length) this.#ensureCapacity(chunk.length);
    this.bytes.set(chunk, this.end);
    this.end += chunk.length;
  }

  /** Marks everything before `offset` as read. */
  consume(offset: number): void {
    this.start = offset;
    if (this.start < this.end) return;
    this.start = 0;
    this.end = 0;
    if (this.bytes.length > RETAINED_BYTES_MAX) this.bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  }

  #ensureCapacity(extra: number): void {
    const unread = this.end - this.start;
    const needed = unread + extra;
    const isSparse = this.start >= unread;
    let target = this.bytes;
    if (!isSparse || needed > target.length) {
      target = Buffer.allocUnsafeSlow(Math.max(needed, 2 * unread, INITIAL_BYTES));
    } else if (target.length > RETAINED_BYTES_MAX && needed < target.length / 4) {
      target = Buffer.allocUnsafeSlow(Math.max(2 * needed, INITIAL_BYTES));
    }
    this.bytes.copy(target, 0, this.start, this.end);
    this.bytes = target;
    this.start = 0;
    this.end = unread;
  }
}
