// The interfaces between `replica-acks.ts` and whatever waits for the replicas.

/** Above this many buffered bytes, reading pauses until the replies are released. */
export const MAX_BUFFERED_BYTES = 8_388_608;

/** Confirms that the replicas have received writes. See `replica-acks.ts`. */
export interface AckSource {
  /** True if a reply to a write must wait for the replicas. It must be read after the reply has arrived. */
  readonly isRequired: boolean;
  /** True while writes have to wait before they are sent. */
  readonly holdsWrites: boolean;
  /** True once that wait has run out. Writes then fail without being sent. */
  readonly refusesWrites: boolean;
  /** True if the needed replicas have recently shown that they keep up. */
  readonly areReplicasAlive: boolean;
  /**
   * Sends a receipt, and releases the waiter once the replicas have all that the master has executed so far.
   * @param position Passed back to the waiter. It must increase from call to call.
   * @param writeCount For the statistics: the number of writes that wait.
   */
  cover(waiter: AckWaiter, position: number, writeCount?: number): void;
  /** Returns a stream for the receipts of one socket, or `null` if a batch should not end with one now. */
  useStream(stream: ReceiptStream | null): ReceiptStream | null;
  /** Forgets a stream and its waits. */
  closeStream(stream: ReceiptStream): void;
  /** Returns the commands of a stream's next receipt, which are valid until the next call. */
  issueReceipt(stream: ReceiptStream, database: number): EncodedCommands;
  /** Checks whether the stream's last receipt has arrived from every needed replica. */
  hasArrived(stream: ReceiptStream): boolean;
  /** Like `cover`, for replies to commands in front of the stream's last receipt. It sends no other. */
  awaitReceipt(
    stream: ReceiptStream,
    waiter: AckWaiter,
    position: number,
    writeCount: number,
  ): void;
  /** Records that writes were acknowledged without a replica. */
  countUnreplicated(writeCount: number): void;
}

/** The receipts on one connection to the master, which executes them in order. */
export interface ReceiptStream {
  readonly id: number;
}

export interface EncodedCommands {
  readonly bytes: Buffer;
  readonly count: number;
}

/** Each wait ends with one `release` or `abort`, which also applies to the waiter's lower positions. */
export interface AckWaiter {
  /** `isReplicated` is false if the wait ends because no replica is required any more. */
  release(position: number, isReplicated: boolean): void;
  abort(position: number, loss: 'lost' | 'timeout'): void;
}

/** The part of `BackendConnection` that is needed to delay its replies. */
export interface HoldingConnection {
  /** Closes the socket, and fails the writes in flight as possibly executed. */
  abort(loss: 'lost' | 'timeout'): void;
  pauseReading(isPaused: boolean): void;
}
