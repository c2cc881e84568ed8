import {
  MAX_BUFFERED_BYTES,
  type AckSource,
  type AckWaiter,
  type HoldingConnection,
} from './ack-waiter.ts';

/**
 * The replies that one connection has received while its master had no permit (no valid lease). They are delivered when
 * the permit returns. Shortly after a demotion, they are also delivered if a receipt shows that the replicas
 * have the writes. See `ServerGate`.
 */
export class HeldReplies implements AckWaiter {
  readonly #connection: HoldingConnection;
  readonly #deliver: (replies: Buffer) => void;
  /** Copies of the socket's reads, oldest first. `#bytes` is their total size. */
  readonly #chunks: Buffer[] = [];
  #bytes = 0;
  /** The number of chunks that have been removed so far. A position counts chunks from the first of those. */
  #takenCount = 0;
  /** True from `awaitAcks` until `release` or `abort`. */
  #isAwaitingAcks = false;

  /** @param deliver Passes replies on without checking the permit again. */
  constructor(connection: HoldingConnection, deliver: (replies: Buffer) => void) {
    this.#connection = connection;
    this.#deliver = deliver;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  /** Copies and holds replies. */
  add(buffer: Buffer, length: number): void {
    this.#chunks.push(Buffer.from(buffer.subarray(0, length)));
    this.#bytes += length;
    if (this.#bytes > MAX_BUFFERED_BYTES) this.#connection.pauseReading(true);
  }

  /** Removes and returns the oldest chunks, by default all. */
  take(count: number = Infinity): Buffer {
    if (this.#bytes > MAX_BUFFERED_BYTES) this.#connection.pauseReading(false);
    const chunks = this.#chunks.splice(0, count);
    const replies = Buffer.concat(chunks);
    this.#bytes -= replies.length;
    this.#takenCount += chunks.length;
    return replies;
  }

  /** Has the replies delivered once the needed replicas have all that the master has executed. */
  awaitAcks(acks: AckSource): void {
    if (this.isEmpty || this.#isAwaitingAcks) return;
    this.#isAwaitingAcks = true;
    acks.cover(this, this.#takenCount + this.#chunks.length);
  }

  /** Delivers the chunks up to `position` if the replicas have confirmed them. */
  release(position: number, isReplicated: boolean): void {
    this.#isAwaitingAcks = false;
    const count = position - this.#takenCount;
    if (isReplicated && count > 0) this.#deliver(this.take(count));
  }

  /** Closes the connection if any of the chunks up to `position` are still held. */
  abort(position: number, loss: 'lost' | 'timeout'): void {
    this.#isAwaitingAcks = false;
    if (position > this.#takenCount) this.#connection.abort(loss);
  }
}
