import { Buffer } from 'node:buffer';
import { MALFORMED, ReplyStream, scanReply } from '@undermoon/resp';

const PARTIAL_BYTES = 4096;

export interface FrameTaker {
  /** Takes a whole frame, `bytes[start, end)`, which is only valid during the call. */
  take(bytes: Buffer, start: number, end: number): void;
  /** A frame was longer than the limit. */
  dropped(): void;
}

/** Splits the bytes of a server into frames. A frame that comes in pieces is kept up to a limit. */
export class FrameSplitter {
  readonly #bytesMax: number;
  readonly #taker: FrameTaker;
  readonly #stream = new ReplyStream();
  #partial: Buffer | null = null;
  #length = 0;

  constructor(bytesMax: number, taker: FrameTaker) {
    this.#bytesMax = bytesMax;
    this.#taker = taker;
  }

  /** Takes `buffer[0, length)`. False: these bytes break the protocol. */
  push(buffer: Buffer, length: number): boolean {
    let pos = 0;
    if (this.#stream.isActive) {
      pos = this.#stream.feed(buffer, 0, length);
      if (pos === MALFORMED) return false;
      this.#keep(buffer, 0, pos);
      if (this.#stream.isActive) return true;
      this.#passPartial();
    }
    while (pos < length) {
      const end = scanReply(buffer, pos, length);
      if (end === MALFORMED) return false;
      if (end < 0) {
        this.#keep(buffer, pos, length);
        return this.#stream.feed(buffer, pos, length) !== MALFORMED;
      }
      this.#taker.take(buffer, pos, end);
      pos = end;
    }
    return true;
  }

  #passPartial(): void {
    const partial = this.#partial;
    const length = this.#length;
    this.#partial = null;
    this.#length = 0;
    if (partial !== null && length <= this.#bytesMax) this.#taker.take(partial, 0, length);
    else this.#taker.dropped();
  }

  #keep(from: Buffer, start: number, end: number): void {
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
