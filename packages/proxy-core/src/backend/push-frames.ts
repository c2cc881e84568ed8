import { Buffer } from 'node:buffer';
import { MALFORMED, ReplyStream } from '@undermoon/resp';

export const PUSH_MARKER = 0x3e;

/** Reassembles the push frames that a server sends between replies. */
export class PushFrames {
  #stream = new ReplyStream();
  /** Copies of the chunks of the incomplete frame. `#bytes` is their total size. */
  #parts: Buffer[] = [];
  #bytes = 0;
  readonly #bytesMax: number;
  readonly #onFrame: (frame: Buffer) => void;

  /** @param onFrame Receives a copy of each complete frame. */
  constructor(bytesMax: number, onFrame: (frame: Buffer) => void) {
    this.#bytesMax = bytesMax;
    this.#onFrame = onFrame;
  }

  /** True while a frame is partially received. */
  get isActive(): boolean {
    return this.#stream.isActive;
  }

  /** Discards a partially received frame. */
  reset(): void {
    this.#stream = new ReplyStream();
    this.#parts = [];
    this.#bytes = 0;
  }

  /**
   * Consumes bytes of one frame. Returns the offset after them, or `MALFORMED` if the frame is invalid or too
   * large.
   */
  feed(buffer: Buffer, start: number, end: number): number {
    const next = this.#stream.feed(buffer, start, end);
    if (next === MALFORMED) return MALFORMED;
    this.#bytes += next - start;
    if (this.#bytes > this.#bytesMax) return MALFORMED;
    this.#parts.push(Buffer.from(buffer.subarray(start, next)));
    if (this.#stream.isActive) return next;
    const [only = Buffer.alloc(0), ...others] = this.#parts;
    this.#parts = [];
    this.#bytes = 0;
    this.#onFrame(others.length === 0 ? only : Buffer.concat([only, ...others]));
    return next;
  }
}
