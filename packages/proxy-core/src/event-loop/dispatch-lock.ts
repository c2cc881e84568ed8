/**
 * Makes the clients of one event loop run their commands one at a time. They share a scanner, and a client's input is
 * consumed only when its dispatch returns, so a nested dispatch would misread commands or run them twice.
 *
 * Invariant: dispatch is never re-entered. A callback may resume a client at any time, even synchronously from that
 * client's own command. If the lock is held then, the client continues as soon as it is released.
 */
export class DispatchLock {
  readonly #output: { flush(): void };
  readonly #waiting: (() => void)[] = [];
  #isHeld = false;

  /** @param output Flushed after the waiting actions, whose callers have returned by then. */
  constructor(output: { flush(): void }) {
    this.#output = output;
  }

  /** Returns `false` if the lock is held. Otherwise the caller must call `release`. */
  tryAcquire(): boolean {
    if (this.#isHeld) return false;
    this.#isHeld = true;
    return true;
  }

  /** Queues an action for the next `release`, which runs the actions in order, with the lock still held. */
  enqueue(action: () => void): void {
    this.#waiting.push(action);
  }

  release(): void {
    try {
      while (this.#waiting.length > 0) {
        for (const action of this.#waiting.splice(0)) action();
        this.#output.flush();
      }
    } finally {
      this.#isHeld = false;
    }
  }
}
