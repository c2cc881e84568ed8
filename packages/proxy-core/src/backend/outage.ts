const RETRY_DELAY_MS_MAX = 1000;

export interface OutageLimits {
  /** How long commands wait after their server was first missed. 0: they do not wait. */
  readonly waitMs: number;
  /** How long to wait after a failed attempt to connect. Each further failure adds as much, up to a second. */
  readonly retryDelayMs: number;
}

/**
 * Whether a server that cannot be reached is waited for, and when it is tried next. All times are given by the
 * caller, in one clock.
 *
 * ```text
 *            wanted                     waitMs over
 *   fine ───────────────► waited for ─────────────────► given up: commands are refused at once
 *     ▲                       │                             │
 *     └──── answered ─────────┴─────────────────────────────┘
 * ```
 *
 * A connection that breaks before it answered anything, soon after it was made, goes on with the same outage:
 * a server that accepts connections and closes them is not waited for anew each time.
 */
export class Outage {
  readonly #limits: OutageLimits;
  /** When the server was first missed; -1: it is not missed. */
  #sinceMs = -1;
  #retryAtMs = 0;
  #failures = 0;
  #connectedAtMs = 0;
  #isBarred = false;

  constructor(limits: OutageLimits) {
    this.#limits = limits;
  }

  /** How often connecting failed, or a connection broke, since the server last answered. */
  get failures(): number {
    return this.#failures;
  }

  /** Whether the server is missed. Then the proxy tries to connect even if no command waits. */
  get isOn(): boolean {
    return this.#sinceMs >= 0;
  }

  /**
   * When commands that came during this outage are given up. If they have no time to wait, that is when connecting
   * fails.
   */
  get deadlineMs(): number {
    const { waitMs } = this.#limits;
    return waitMs === 0 ? Infinity : this.#sinceMs + waitMs;
  }

  /** A command found no connection. False: it is refused. */
  onWanted(nowMs: number): boolean {
    const { waitMs } = this.#limits;
    if (waitMs === 0) return false;
    if (this.#sinceMs < 0) this.#sinceMs = nowMs;
    return nowMs - this.#sinceMs < waitMs;
  }

  /**
   * Notes whether the lease is over, so that the proxy must not use the server at all. When the lease is back,
   * commands wait for the server as if it had just been lost.
   */
  noteBar(isBarred: boolean, nowMs: number): void {
    if (this.#isBarred && !isBarred) {
      this.#sinceMs = nowMs;
      this.#failures = 0;
    }
    this.#isBarred = isBarred;
  }

  mayConnect(nowMs: number): boolean {
    return !this.#isBarred && nowMs >= this.#retryAtMs;
  }

  onConnected(nowMs: number): void {
    this.#connectedAtMs = nowMs;
  }

  onAnswered(): void {
    this.#sinceMs = -1;
    this.#failures = 0;
  }

  onBroken(nowMs: number): void {
    const isProven = this.#sinceMs < 0 || nowMs - this.#connectedAtMs >= this.#limits.waitMs;
    if (!isProven) {
      this.onRefused(nowMs);
      return;
    }
    this.#sinceMs = -1;
    this.#failures = 1;
    this.#retryAtMs = nowMs;
  }

  onRefused(nowMs: number): void {
    this.#failures++;
    const delayMs = this.#limits.retryDelayMs * this.#failures;
    this.#retryAtMs =
      nowMs + Math.min(delayMs, Math.max(this.#limits.retryDelayMs, RETRY_DELAY_MS_MAX));
  }
}
