import type { Clock } from './clock.ts';

const FREE_FAILURES = 10;
const FIRST_DELAY_MS = 25;
/** One failure is forgotten per interval (a leaky bucket). */
const FORGET_INTERVAL_MS = 3000;
/** Bounds the time that an address stays slow after its last failure. */
const FAILURES_MAX = 20;
const ADDRESSES_MAX = 10_000;

/**
 * Computes how long to delay the logins of an address that has failed often. The first 10 failures are free; the delay
 * then starts at 25 ms and doubles with each further one. It ends at most 30 seconds after the last failure.
 */
export class LoginThrottle {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #maxDelayMs: number;
  /** When each address will have no failures left, in order of the last failure. */
  readonly #clearAt = new Map<string, number>();
  #allClearAt = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>, maxDelayMs = 1000) {
    this.#clock = clock;
    this.#maxDelayMs = maxDelayMs;
  }

  /** True if no login has failed in the last minute. It then costs one comparison. */
  get isEmpty(): boolean {
    if (this.#clearAt.size > 0 && this.#clock.monotonicMs() >= this.#allClearAt)
      this.#clearAt.clear();
    return this.#clearAt.size === 0;
  }

  /** Returns the current delay in milliseconds. `host` is the client's IP address, without a port. */
  getDelayMs(host: string): number {
    const remainingMs = (this.#clearAt.get(host) ?? -Infinity) - this.#clock.monotonicMs();
    const excess = Math.ceil(remainingMs / FORGET_INTERVAL_MS) - FREE_FAILURES;
    return excess <= 0 ? 0 : Math.min(this.#maxDelayMs, FIRST_DELAY_MS * 2 ** (excess - 1));
  }

  /** Counts a failed login, and returns the new delay in milliseconds. */
  recordFailure(host: string): number {
    const now = this.#clock.monotonicMs();
    const clearAt = Math.max(now, this.#clearAt.get(host) ?? now) + FORGET_INTERVAL_MS;
    this.#clearAt.delete(host);
    this.#allClearAt = now + FAILURES_MAX * FORGET_INTERVAL_MS;
    this.#clearAt.set(host, Math.min(clearAt, this.#allClearAt));
    if (this.#clearAt.size > ADDRESSES_MAX) {
      const [oldest = ''] = this.#clearAt.keys();
      this.#clearAt.delete(oldest);
    }
    return this.getDelayMs(host);
  }
}
