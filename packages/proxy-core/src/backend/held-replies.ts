import {
  MAX_BUFFERED_BYTES,
  type AckSource,
  type AckWaiter,
  type HoldingConnection,
} from './ack-waiter.ts';

/**
 * The replies that one connection has received while its master had no permit (no valid lease). They are delivered when
 * the permit returns. Shortly after a demotion, they are also delivered if a probe (a round trip that checks the
 * replicas' offsets) shows that the replicas have the writes. See `ServerGate`.
 */
export class HeldReplies implements AckWaiter {
  readonly isCheck = false;
  readonly #connection: HoldingConnection;
  readonly #deliver: (replies: Buffer) => void;
  /** Copies of the socket's reads, oldest first. `#bytes` is their total size. */
  readonly #chunks: Buffer[] = [];
  #bytes = 0;
  /** The number of chunks that the probe in flight covers. */
  #sealedCount = 0;
  /** True from `awaitAcks` until the probe of the replicas ends with `release` or `abort`. */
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
    const replies = Buffer.concat(this.#chunks.splice(0, count));
    this.#bytes -= replies.length;
    this.#sealedCount = 0;
    return replies;
  }

  /** Has the replies delivered once the needed replicas have reached the master's current offset. */
  awaitAcks(acks: AckSource): void {
    if (this.isEmpty || this.#isAwaitingAcks) return;
    this.#isAwaitingAcks = true;
    acks.cover(this);
  }

  /** Marks the chunks so far as covered by the probe that is about to be sent. */
  seal(): void {
    this.#sealedCount = this.#chunks.length;
  }

  /** Ends the probe, and delivers the chunks that it covered if the replicas have confirmed them. */
  release(isReplicated: boolean): void {
    this.#isAwaitingAcks = false;
    if (isReplicated && this.#sealedCount > 0) this.#deliver(this.take(this.#sealedCount));
  }

  /** Ends a failed probe, and closes the connection if any replies depended on it. */
  abort(loss: 'lost' | 'timeout'): void {
    this.#isAwaitingAcks = false;
    if (this.#sealedCount > 0) this.#connection.abort(loss);
  }
}
