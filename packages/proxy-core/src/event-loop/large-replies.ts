import type { Buffer } from 'node:buffer';
import type { OutputTarget } from './output-batch.ts';
import type { TurnEnd, TurnFlush } from './turn-flush.ts';

/** Larger replies are written in parts of this size. */
export const REPLY_PART_BYTES = 65_536;
/** Write budget per event loop iteration for all clients together. Writing this much takes about 0.1 ms. */
const BYTES_PER_TURN = 262_144;
/** Approximate cost of the system call for one part, expressed in bytes. */
const PART_COST_BYTES = 16_384;

export interface LargeReplyTarget extends OutputTarget {
  readonly isClosed: boolean;
  /** Called after the last part has been written. */
  onLargeReplySent(): void;
}

/** A large reply being written to one client. Nothing else may be sent to that client until it is complete. */
export class LargeReply {
  readonly #queue: LargeReplies;
  readonly #target: LargeReplyTarget;
  readonly #bytes: Buffer;
  #sentBytes = 0;
  /** True while the reply is in the event loop's queue, and false while it waits for its socket to drain. */
  #isQueued = false;

  constructor(queue: LargeReplies, target: LargeReplyTarget, bytes: Buffer) {
    this.#queue = queue;
    this.#target = target;
    this.#bytes = bytes;
  }

  get leftBytes(): number {
    return this.#bytes.length - this.#sentBytes;
  }

  /** Schedules the next part. Must be called once to start, and whenever the socket drains. */
  resume(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#queue.add(this);
  }

  /** Writes one part. Returns `false` if the reply is complete or the next part must wait for `resume`. */
  sendPart(): boolean {
    const start = this.#sentBytes;
    if (this.#target.isClosed) return this.#stop();
    this.#sentBytes = Math.min(start + REPLY_PART_BYTES, this.#bytes.length);
    const isWritten = this.#target.send(this.#bytes.subarray(start, this.#sentBytes), null);
    if (this.leftBytes === 0 && !this.#target.isClosed) {
      this.#stop();
      this.#target.onLargeReplySent();
      return false;
    }
    // False if the socket has had to queue some of the part.
    return isWritten || this.#stop();
  }

  #stop(): false {
    this.#isQueued = false;
    return false;
  }
}

/**
 * Schedules the large replies of one event loop, so that a thousand clients requesting a megabyte each do not block
 * it. Each iteration writes a limited number of bytes, in request order. A reply whose socket is full yields to the
 * others.
 */
export class LargeReplies implements TurnFlush {
  readonly #loop: TurnEnd;
  /** The replies that can write their next part, oldest first. */
  readonly #ready: LargeReply[] = [];

  constructor(loop: TurnEnd) {
    this.#loop = loop;
  }

  add(reply: LargeReply): void {
    this.#ready.push(reply);
    if (this.#ready.length === 1) this.#loop.flushAtTurnEnd(this);
  }

  flushTurn(): void {
    let left = BYTES_PER_TURN;
    for (let reply = this.#ready[0]; reply !== undefined && left > 0; reply = this.#ready[0]) {
      left -= REPLY_PART_BYTES + PART_COST_BYTES;
      // The reply stays in the list while it is written, so that a reentrant `add` does not schedule a second
      // flush.
      if (!reply.sendPart()) this.#ready.shift();
    }
    if (this.#ready.length > 0) this.#loop.flushAtTurnEnd(this);
  }
}
