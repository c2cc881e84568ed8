/** A handshake costs about a millisecond of CPU time, so this bounds the delay for established connections. */
const STARTS_PER_TURN = 2;
/** Bounds the memory of unfinished handshakes, and the work that their clients can trigger at once. */
export const RUNNING_HANDSHAKES_MAX = 1024;
/** A handshake that has run for this long gives way if all places are taken and others wait. */
const STALLED_AFTER_MS = 2000;
/**
 * An address with fewer running handshakes than this may start one even if all places are taken, up to twice
 * `RUNNING_HANDSHAKES_MAX` in total. So it need not wait for another address's stalled handshakes.
 */
const FAIR_SHARE = 8;

export interface QueuedHandshake {
  /** The client's IP address. */
  readonly host: string;
  begin(): void;
  /** Closes the connection. */
  evict(): void;
}

/**
 * Paces the TLS handshakes of one event loop. Without it, a storm of new connections would block the loop for seconds
 * and let leases expire. Addresses take turns, so that one cannot keep the others waiting.
 */
export class HandshakeQueue {
  /** The handshakes that have not started, by host. The hosts are in the order of their turns. No set is empty. */
  readonly #waiting = new Map<string, Set<QueuedHandshake>>();
  /** The start time of each running handshake, oldest first. */
  readonly #running = new Map<QueuedHandshake, number>();
  /** The number of running handshakes by host. */
  readonly #runningCounts = new Map<string, number>();
  readonly #now: () => number;
  #isScheduled = false;

  constructor(now: () => number) {
    this.#now = now;
  }

  add(handshake: QueuedHandshake): void {
    const { host } = handshake;
    this.#waiting.set(host, (this.#waiting.get(host) ?? new Set()).add(handshake));
    this.#schedule();
  }

  /** Removes a handshake that has completed, failed or been abandoned. */
  delete(handshake: QueuedHandshake): void {
    const waiting = this.#waiting.get(handshake.host);
    if (waiting?.delete(handshake) === true && waiting.size === 0)
      this.#waiting.delete(handshake.host);
    if (!this.#running.delete(handshake)) return;
    this.#count(handshake.host, -1);
    this.#schedule();
  }

  /** Evicts stalled handshakes. Called on every tick. */
  tick(): void {
    this.#schedule();
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size === 0) return;
    this.#isScheduled = true;
    setImmediate(() => this.#startSome());
  }

  #startSome(): void {
    this.#isScheduled = false;
    for (let i = 0; i < STARTS_PER_TURN; i++) {
      const next = this.#takeNext();
      if (next === null) return;
      this.#running.set(next, this.#now());
      this.#count(next.host, 1);
      next.begin();
    }
    this.#schedule();
  }

  /** Removes the next handshake that may start, and moves its host to the end of the order. */
  #takeNext(): QueuedHandshake | null {
    for (const [host, waiting] of this.#waiting) {
      const [next] = waiting;
      if (next === undefined || !this.#makeRoom(host)) continue;
      waiting.delete(next);
      this.#waiting.delete(host);
      if (waiting.size > 0) this.#waiting.set(host, waiting);
      return next;
    }
    return null;
  }

  /** Returns whether `host` may start a handshake now, after evicting a stalled one if necessary. */
  #makeRoom(host: string): boolean {
    const [oldest] = this.#running;
    if (oldest === undefined || this.#running.size < RUNNING_HANDSHAKES_MAX) return true;
    const [handshake, startedAt] = oldest;
    if (this.#now() - startedAt >= STALLED_AFTER_MS) {
      this.delete(handshake);
      handshake.evict();
      return true;
    }
    const isModest = (this.#runningCounts.get(host) ?? 0) < FAIR_SHARE;
    return isModest && this.#running.size < 2 * RUNNING_HANDSHAKES_MAX;
  }

  #count(host: string, change: number): void {
    const count = (this.#runningCounts.get(host) ?? 0) + change;
    if (count > 0) this.#runningCounts.set(host, count);
    else this.#runningCounts.delete(host);
  }
}
