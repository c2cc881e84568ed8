import { Buffer } from 'node:buffer';

/** The memory budget for replies that all clients of an event loop share. */
export interface SharedReplyBudget {
  spareOutputBytes: number;
}

/**
 * The memory budget for a group of buffered replies: a private allowance, plus whatever is left of the shared
 * budget.
 */
export class ReplyBudget {
  readonly #ownBytes: number;
  readonly #shared: SharedReplyBudget;
  #usedBytes = 0;
  /** What has been taken from the shared budget: the usage beyond `#ownBytes`, unless the budget is exceeded. */
  #borrowedBytes = 0;
  #isExceeded = false;

  constructor(ownBytes: number, shared: SharedReplyBudget) {
    this.#ownBytes = ownBytes;
    this.#shared = shared;
  }

  /** `true` if the buffered replies exceed the budget. */
  get isExceeded(): boolean {
    return this.#isExceeded;
  }

  /** Accounts for more buffered bytes. Returns `false` if the budget is exceeded. */
  reserve(bytes: number): boolean {
    this.#usedBytes += bytes;
    if (!this.#isExceeded) this.#isExceeded = !this.#borrow();
    return !this.#isExceeded;
  }

  release(bytes: number): void {
    this.#usedBytes -= bytes;
    this.#isExceeded = !this.#borrow();
  }

  /** Releases all reserved bytes. */
  end(): void {
    this.release(this.#usedBytes);
  }

  /** Adjusts the amount borrowed from the shared budget to the current usage. Returns `false` if too little is left. */
  #borrow(): boolean {
    const moreBytes = Math.max(0, this.#usedBytes - this.#ownBytes) - this.#borrowedBytes;
    if (moreBytes > this.#shared.spareOutputBytes) return false;
    this.#shared.spareOutputBytes -= moreBytes;
    this.#borrowedBytes += moreBytes;
    return true;
  }
}

/** Buffers the parts of one reply within a memory budget. */
export class BufferedReply {
  readonly #budget: ReplyBudget;
  /** `null` once a part has been dropped. That is final, although the other replies may free the budget again. */
  #parts: Buffer[] | null = [];
  #bytes = 0;

  constructor(budget: ReplyBudget) {
    this.#budget = budget;
  }

  /** Appends a copy of `bytes[start, end)`, which is valid only during the call. */
  add(bytes: Buffer, start: number, end: number): void {
    this.#bytes += end - start;
    if (this.#budget.reserve(end - start))
      this.#parts?.push(Buffer.from(bytes.subarray(start, end)));
    else this.#parts = null;
  }

  /** Returns the complete reply, or `null` if it exceeded the budget. */
  toBuffer(): Buffer | null {
    if (this.#parts === null || this.#budget.isExceeded) return null;
    const [first = Buffer.alloc(0)] = this.#parts;
    return this.#parts.length === 1 ? first : Buffer.concat(this.#parts);
  }

  /** Discards the buffered bytes, so that a reply can be received again from its start. */
  discard(): void {
    this.#budget.release(this.#bytes);
    this.#bytes = 0;
    this.#parts = [];
  }
}
