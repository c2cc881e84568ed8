import type { AckWaiter, ReceiptStream } from './ack-waiter.ts';

/** A request to be told when the replicas have caught up. See `replica-acks.ts`. */
export interface AckWait {
  waiter: AckWaiter;
  position: number;
  /** The receipt of its own stream that ends the wait. A later one of that stream does too. */
  receipt: number;
  /** The first receipt that was issued after the wait began. It or a later one ends the wait, on whichever stream. */
  nextReceipt: number;
  /** The `DataLoop.runningMs` at which it began. */
  sinceMs: number;
  writeCount: number;
}

export const NO_WAITER: AckWaiter = { release() {}, abort() {} };

/** The waits for the receipts of one stream, oldest first. It is a ring buffer that reuses its entries. */
export class AckQueue implements ReceiptStream {
  readonly id: number;
  /** The number of the stream's last receipt. */
  lastReceipt = 0;
  #ring: AckWait[] = [createWait()];
  #head = 0;
  #count = 0;

  constructor(id: number) {
    this.id = id;
  }

  get oldest(): Readonly<AckWait> | null {
    return this.#count === 0 ? null : this.#at(0);
  }

  /** Adds a wait, or extends the newest one if the same receipts end it. */
  push(
    waiter: AckWaiter,
    position: number,
    receipt: number,
    nextReceipt: number,
    sinceMs: number,
    writeCount: number,
  ): void {
    let wait = this.#count === 0 ? null : this.#at(this.#count - 1);
    if (wait?.waiter !== waiter || wait.receipt !== receipt || wait.nextReceipt !== nextReceipt) {
      if (this.#count === this.#ring.length) this.#grow();
      wait = this.#at(this.#count++);
      wait.waiter = waiter;
      wait.receipt = receipt;
      wait.nextReceipt = nextReceipt;
      wait.sinceMs = sinceMs;
      wait.writeCount = 0;
    }
    wait.position = position;
    wait.writeCount += writeCount;
  }

  /** Removes the oldest wait and releases its waiter. */
  release(isReplicated: boolean): void {
    const { waiter, position } = this.#at(0);
    this.#shift();
    waiter.release(position, isReplicated);
  }

  /** Removes the oldest wait and aborts its waiter. */
  abort(loss: 'lost' | 'timeout'): void {
    const { waiter, position } = this.#at(0);
    this.#shift();
    waiter.abort(position, loss);
  }

  clear(): void {
    while (this.#count > 0) this.#shift();
  }

  #shift(): void {
    this.#at(0).waiter = NO_WAITER;
    this.#head = (this.#head + 1) % this.#ring.length;
    this.#count--;
  }

  #at(index: number): AckWait {
    return this.#ring[(this.#head + index) % this.#ring.length]!;
  }

  // Cold path: only when more waits are pending than ever before.
  #grow(): void {
    this.#ring = Array.from({ length: 2 * this.#count }, (_, index) =>
      index < this.#count ? this.#at(index) : createWait(),
    );
    this.#head = 0;
  }
}

function createWait(): AckWait {
  return { waiter: NO_WAITER, position: 0, receipt: 0, nextReceipt: 0, sinceMs: 0, writeCount: 0 };
}
