const RETRY_DELAY_MS_MAX = 1000;

export interface OutageLimits {
  /** False if commands fail as soon as connecting fails. */
  readonly mayWait: boolean;
  readonly timeouts: { readonly deadlines: { readonly commandWaitMs: number } };
  /** Delay after a failed connection attempt. It grows linearly with each failure, up to one second. */
  readonly retryDelayMs: number;
}

/**
 * Decides how long commands wait for an unreachable server, and when to reconnect. The caller supplies all
 * times, from a single clock.
 *
 * ```text
 *            request                  waitMs elapsed
 *   up ─────────────────► waiting ────────────────────► down: commands fail immediately
 *     ▲                       │                             │
 *     └───── reply ───────────┴─────────────────────────────┘
 * ```
 *
 * A new connection that breaks before its first reply continues the same outage, so a server that accepts
 * connections and closes them does not restart the waiting period.
 */
export class Outage {
  readonly #limits: OutageLimits;
  /** When the outage began, or -1 if there is none. */
  #sinceMs = -1;
  /** The earliest time of the next connection attempt. */
  #retryAtMs = 0;
  #failures = 0;
  /** When the last connection was established. */
  #connectedAtMs = 0;

  constructor(limits: OutageLimits) {
    this.#limits = limits;
  }

  /** How long commands may wait, measured from the start of the outage. 0 disables waiting. */
  get waitMs(): number {
    return this.#limits.mayWait ? this.#limits.timeouts.deadlines.commandWaitMs : 0;
  }

  /** Number of failed attempts and broken connections since the server last replied. */
  get failures(): number {
    return this.#failures;
  }

  /** True during an outage. The proxy then keeps reconnecting even if no command is waiting. */
  get isActive(): boolean {
    return this.#sinceMs >= 0;
  }

  /**
   * When commands queued during this outage expire. If waiting is disabled, they fail with the connection attempt
   * instead.
   */
  get deadlineMs(): number {
    const { waitMs } = this;
    return waitMs === 0 ? Infinity : this.#sinceMs + waitMs;
  }

  /** Records that a command found no connection. Returns `false` if the command must be rejected. */
  onRequest(nowMs: number): boolean {
    const { waitMs } = this;
    if (waitMs === 0) return false;
    if (this.#sinceMs < 0) this.#sinceMs = nowMs;
    return nowMs - this.#sinceMs < waitMs;
  }

  mayConnect(nowMs: number): boolean {
    return nowMs >= this.#retryAtMs;
  }

  onConnected(nowMs: number): void {
    this.#connectedAtMs = nowMs;
  }

  /** Ends the outage. */
  onReply(): void {
    this.#sinceMs = -1;
    this.#failures = 0;
  }

  /** Records the loss of an established connection. If it was healthy, the next attempt may start at once. */
  onBroken(nowMs: number): void {
    // A connection was healthy if it has replied, or has stayed open for a whole waiting period.
    const wasHealthy = this.#sinceMs < 0 || nowMs - this.#connectedAtMs >= this.waitMs;
    if (!wasHealthy) {
      this.onRefused(nowMs);
      return;
    }
    this.#sinceMs = -1;
    this.#failures = 1;
    this.#retryAtMs = nowMs;
  }

  /** Records a failed connection attempt, and delays the next one. */
  onRefused(nowMs: number): void {
    this.#failures++;
    const delayMs = this.#limits.retryDelayMs * this.#failures;
    // The cap limits only the growth. A configured delay above it is used as it is.
    this.#retryAtMs =
      nowMs + Math.min(delayMs, Math.max(this.#limits.retryDelayMs, RETRY_DELAY_MS_MAX));
  }
}
