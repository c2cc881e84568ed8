/** A handshake costs about a millisecond of CPU time, so this bounds the delay for established connections. */
const STARTS_PER_TURN = 2;
/** Bounds the memory of unfinished handshakes, and the work that their clients can trigger at once. */
export const RUNNING_HANDSHAKES_MAX = 1024;
/** A handshake that has run for this long gives way if all places are taken and others wait. */
const STALLED_AFTER_MS = 2000;

export interface QueuedHandshake {
  begin(): void;
  /** Closes the connection. */
  evict(): void;
}

/**
 * Paces the TLS handshakes of one event loop, first come, first served. Without it, a storm of new connections would
 * block the loop for seconds and let leases expire.
 */
export class HandshakeQueue {
  readonly #waiting = new Set<QueuedHandshake>();
  /** The start time of each running handshake, oldest first. */
  readonly #running = new Map<QueuedHandshake, number>();
  readonly #now: () => number;
  #isScheduled = false;

  constructor(now: () => number) {
    this.#now = now;
  }

  add(handshake: QueuedHandshake): void {
    this.#waiting.add(handshake);
    this.#schedule();
  }

  /** Removes a handshake that has completed, failed or been abandoned. */
  delete(handshake: QueuedHandshake): void {
    this.#waiting.delete(handshake);
    if (this.#running.delete(handshake)) this.#schedule();
  }

  /** Evicts stalled handshakes. Called on every tick. */
  tick(): void {
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size === 0) return;
    this.#isScheduled = true;
    setImmediate(() => this.#startSome());
  }

  #startSome(): void {
    this.#isScheduled = false;
    for (let i = 0; i < STARTS_PER_TURN; i++) {
      const [next] = this.#waiting;
      if (next === undefined || !this.#makeRoom()) return;
      this.#waiting.delete(next);
      this.#running.set(next, this.#now());
      next.begin();
    }
    this.#schedule();
  }

  #makeRoom(): boolean {
    const [oldest] = this.#running;
    if (oldest === undefined || this.#running.size < RUNNING_HANDSHAKES_MAX) return true;
    const [handshake, startedAt] = oldest;
    if (this.#now() - startedAt < STALLED_AFTER_MS) return false;
    this.#running.delete(handshake);
    handshake.evict();
    return true;
  }
}
