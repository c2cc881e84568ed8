import type { Clock } from './clock.ts';
import type { Logger } from './logger.ts';
import { ThrottledLog } from './throttled-log.ts';

const FREE_FAILURES = 10;
const FIRST_DELAY_MS = 25;
/** One failure is forgotten per interval (a leaky bucket). */
const FORGET_INTERVAL_MS = 3000;
/** Bounds the time that an address stays slow after its last failure. */
const FAILURES_MAX = 20;
const ADDRESSES_MAX = 10_000;
const CONSECUTIVE_FAILURES_MAX = 5;

/**
 * The policy for failed logins on every listener. They are logged, and five in a row close the connection. An address
 * gets 10 failures for free; its delay then starts at 25 ms and doubles with each further one. The delay ends at most 30
 * seconds after the last failure.
 */
export class LoginThrottle {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #maxDelayMs: number;
  /** When each address will have no failures left, in order of the last failure. */
  readonly #clearAt = new Map<string, number>();
  #allClearAt = 0;
  readonly #failureCounts = new WeakMap<object, number>();
  readonly #log: ThrottledLog;

  constructor(clock: Pick<Clock, 'monotonicMs'>, logger: Logger, maxDelayMs = 1000) {
    this.#log = new ThrottledLog(logger, 'login failed');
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

  /** Checks whether a connection has failed too often. It must then be closed, and no further password be checked. */
  mustClose(connection: object): boolean {
    return (this.#failureCounts.get(connection) ?? 0) >= CONSECUTIVE_FAILURES_MAX;
  }

  /** Resets the failures of a connection. Those of its address stay. */
  recordSuccess(connection: object): void {
    this.#failureCounts.delete(connection);
  }

  /**
   * Counts and logs a failed login, and returns the address's new delay in milliseconds.
   * @param connection Any object that identifies the connection.
   */
  recordFailure(host: string, connection: object): number {
    this.#failureCounts.set(connection, (this.#failureCounts.get(connection) ?? 0) + 1);
    // Without the user name, since a confused client may send its password there.
    this.#log.warn(host, { remoteAddress: host });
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
