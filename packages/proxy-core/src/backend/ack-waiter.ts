// The interfaces between the probes of `replica-acks.ts` and whatever waits for them.

/** Above this many buffered bytes, reading pauses until the replies are released. */
export const MAX_BUFFERED_BYTES = 8_388_608;

/** Confirms that the replica has received writes. See `replica-acks.ts`. */
export interface AckSource {
  /** True if a reply to a write must wait for the replica. It must be read after the reply has arrived. */
  readonly isRequired: boolean;
  /** True while writes have to wait before they are sent. */
  readonly holdsWrites: boolean;
  /** True once that wait has run out. Writes then fail without being sent. */
  readonly refusesWrites: boolean;
  /** Includes these replies in the next probe. */
  cover(replies: AckWaiter): void;
  /** Records that writes were acknowledged without the replica. */
  countUnreplicated(writeCount: number): void;
}

/** What waits for a probe. Each `cover` leads to one `seal`, and then to one `release` or `abort`. */
export interface AckWaiter {
  /** True unless it has sent a write, which a replica acknowledges only if it is alive. */
  readonly isCheck: boolean;
  /** Called when the probe is about to be sent. It covers what has happened so far. */
  seal(): void;
  /** `isReplicated` is false if the wait ends because no replica is required any more. */
  release(isReplicated: boolean): void;
  abort(loss: 'lost' | 'timeout'): void;
}

/** The part of `BackendConnection` that is needed to delay its replies. */
export interface HoldingConnection {
  /** Closes the socket, and fails the writes in flight as possibly executed. */
  abort(loss: 'lost' | 'timeout'): void;
  pauseReading(isPaused: boolean): void;
}
