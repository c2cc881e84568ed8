import { Buffer } from 'node:buffer';
import { MALFORMED, ReplyStream, scanReply } from '@undermoon/resp';

const PARTIAL_BYTES = 4096;

export interface FrameHandler {
  /** Receives a complete frame. `bytes[start, end)` is only valid during the call. */
  onFrame(bytes: Buffer, start: number, end: number): void;
  /** Called when a frame exceeded the size limit and was dropped. */
  onDropped(): void;
  /** Returns `true` to stop before the next frame. */
  shouldYield?(): boolean;
}

/** Splits a server's byte stream into RESP frames. Partial frames are buffered up to a size limit. */
export class FrameSplitter {
  readonly #bytesMax: number;
  readonly #handler: FrameHandler;
  /** Finds the end of a frame that spans several reads. It `isActive` until then. */
  readonly #stream = new ReplyStream();
  /** The start of a frame that spans several reads. `null` between frames, and once the frame is too large. */
  #partial: Buffer | null = null;
  /** The number of bytes received of that frame. It keeps counting beyond the size limit. */
  #length = 0;

  constructor(bytesMax: number, handler: FrameHandler) {
    this.#bytesMax = bytesMax;
    this.#handler = handler;
  }

  /** Consumes `buffer[0, length)`. Returns the offset at which it has stopped, or `MALFORMED`. */
  push(buffer: Buffer, length: number): number {
    let pos = 0;
    if (this.#stream.isActive) {
      pos = this.#stream.feed(buffer, 0, length);
      if (pos === MALFORMED) return MALFORMED;
      this.#append(buffer, 0, pos);
      if (this.#stream.isActive) return length;
      this.#flushPartial();
    }
    while (pos < length) {
      if (this.#handler.shouldYield?.() === true) return pos;
      const end = scanReply(buffer, pos, length);
      if (end === MALFORMED) return MALFORMED;
      // The frame is incomplete.
      if (end < 0) {
        this.#append(buffer, pos, length);
        return this.#stream.feed(buffer, pos, length) === MALFORMED ? MALFORMED : length;
      }
      this.#handler.onFrame(buffer, pos, end);
      pos = end;
    }
    return length;
  }

  #flushPartial(): void {
    const partial = this.#partial;
    const length = this.#length;
    this.#partial = null;
    this.#length = 0;
    if (partial !== null && length <= this.#bytesMax) this.#handler.onFrame(partial, 0, length);
    else this.#handler.onDropped();
  }

  #append(from: Buffer, start: number, end: number): void {
    const total = this.#length + end - start;
    if (total > this.#bytesMax) this.#partial = null;
    else {
      let partial = this.#partial;
      if (partial === null || total > partial.length) {
        const grown = Buffer.allocUnsafe(
          Math.max(PARTIAL_BYTES, total, 2 * (partial?.length ?? 0)),
        );
        partial?.copy(grown, 0, 0, this.#length);
        partial = grown;
      }
      from.copy(partial, this.#length, start, end);
      this.#partial = partial;
    }
    this.#length = total;
  }
}
