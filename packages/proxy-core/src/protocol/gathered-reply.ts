import { Buffer } from 'node:buffer';

/** The memory that all clients of an event loop share for replies. */
export interface SharedRoom {
  spareOutputBytes: number;
}

/** The memory for replies that are gathered together: some of its own, and what is left of the shared memory. */
export class GatheringRoom {
  readonly #ownBytes: number;
  readonly #shared: SharedRoom;
  #usedBytes = 0;
  #borrowedBytes = 0;
  #isExceeded = false;

  constructor(ownBytes: number, shared: SharedRoom) {
    this.#ownBytes = ownBytes;
    this.#shared = shared;
  }

  /** Whether more was to be gathered than there is room for. */
  get isExceeded(): boolean {
    return this.#isExceeded;
  }

  /** False: there is not enough room. */
  take(bytes: number): boolean {
    this.#usedBytes += bytes;
    if (!this.#isExceeded) this.#isExceeded = !this.#borrow();
    return !this.#isExceeded;
  }

  giveBack(bytes: number): void {
    this.#usedBytes -= bytes;
    this.#isExceeded = !this.#borrow();
  }

  /** Gives everything back. */
  end(): void {
    this.giveBack(this.#usedBytes);
  }

  /** Borrows as much as is needed now, or gives back what is not. */
  #borrow(): boolean {
    const moreBytes = Math.max(0, this.#usedBytes - this.#ownBytes) - this.#borrowedBytes;
    if (moreBytes > this.#shared.spareOutputBytes) return false;
    this.#shared.spareOutputBytes -= moreBytes;
    this.#borrowedBytes += moreBytes;
    return true;
  }
}

/** Gathers the pieces of one reply, as long as there is room. */
export class GatheredReply {
  readonly #room: GatheringRoom;
  #pieces: Buffer[] = [];
  #bytes = 0;

  constructor(room: GatheringRoom) {
    this.#room = room;
  }

  /** `bytes[start, end)` is only valid during the call. */
  add(bytes: Buffer, start: number, end: number): void {
    this.#bytes += end - start;
    if (this.#room.take(end - start)) this.#pieces.push(Buffer.from(bytes.subarray(start, end)));
    else this.#pieces = [];
  }

  /** The whole reply; null: it was too large. */
  whole(): Buffer | null {
    if (this.#room.isExceeded) return null;
    const [first = Buffer.alloc(0)] = this.#pieces;
    return this.#pieces.length === 1 ? first : Buffer.concat(this.#pieces);
  }

  /** Drops what was gathered. The reply may come once more from its beginning. */
  forget(): void {
    this.#room.giveBack(this.#bytes);
    this.#bytes = 0;
    this.#pieces = [];
  }
}
