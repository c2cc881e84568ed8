/**
 * Signals to an event loop that the control loop has sent it a message, at the cost of one comparison per read: if
 * `sequence` has changed, the loop calls `drain` before routing anything. With a single event loop, the signal
 * never changes.
 */
export class ControlSignal {
  /** Shared counter that the control loop increments after sending a message. */
  readonly sequence: Int32Array;
  /** Sequence number of the last message that was processed. */
  seen = 0;
  readonly #drainMessages: () => void;

  /** @param drainMessages Must process all queued messages synchronously and update `seen`. */
  constructor(
    sequence: Int32Array = new Int32Array(1),
    drainMessages: () => void = () => undefined,
  ) {
    this.sequence = sequence;
    this.#drainMessages = drainMessages;
  }

  drain(): void {
    this.#drainMessages();
  }
}
