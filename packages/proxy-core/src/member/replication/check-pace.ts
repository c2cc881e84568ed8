import { getAlignedDelayMs } from '@undermoon/runtime';
import type { NodeAssignment } from './replication.ts';
import { QUEUE_POLL_MS } from './sync-queue.ts';
import type { NodeWorkerOptions } from './worker-options.ts';

/** After a role change or a restart, a server is checked at this interval, because its shard is waiting for it. */
const SETTLING = { intervalMs: 25, durationMs: 3000 } as const;
/**
 * Interval between checks of a replica that is catching up before its promotion, and of a master that expects a sync.
 */
const TAKEOVER_INTERVAL_MS = 100;
/** A healthy free server is checked this many times less often. A lost connection is still noticed at once. */
const FREE_FACTOR = 3;
/** An idle server in a shard is checked this many times less often, starting with the first check without a change. */
const IDLE_FACTOR = 5;
/** No check is left out for this long after a server has settled. */
const IDLE_AFTER_MS = 10_000;

type PaceOptions = Pick<NodeWorkerOptions, 'clock' | 'checkIntervalMs' | 'retryMinMs'>;

/** Chooses the time between the checks of one server. */
export class CheckPace {
  readonly #options: PaceOptions;
  /** The delay after the next failed check. It doubles with each failure, up to `checkIntervalMs`. */
  #retryMs: number;
  /** The monotonic time at which the `SETTLING` period ends, or 0 if none has begun or it was cancelled. */
  #settlingUntil = 0;
  /** With `#lookupCount`, the arguments of the last call of `trySkip`. */
  #fingerprint: string | null = null;
  #lookupCount = 0;
  /** How many consecutive calls of `trySkip` have seen no change. */
  #quietCount = 0;

  constructor(options: PaceOptions) {
    this.#options = options;
    this.#retryMs = options.retryMinMs;
  }

  beginSettling(): void {
    this.#settlingUntil = this.#options.clock.monotonicMs() + SETTLING.durationMs;
  }

  endSettling(): void {
    this.#settlingUntil = 0;
  }

  resetBackoff(): void {
    this.#retryMs = this.#options.retryMinMs;
  }

  /** Returns the delay after a check that found the server healthy. */
  onHealthy({ clusterName }: NodeAssignment, isExpectingSync: boolean): number {
    const { clock, checkIntervalMs } = this.#options;
    this.resetBackoff();
    if (isExpectingSync) return Math.min(TAKEOVER_INTERVAL_MS, checkIntervalMs);
    return getAlignedDelayMs(
      clock.now(),
      checkIntervalMs * (clusterName === null ? FREE_FACTOR : 1),
    );
  }

  /**
   * Records the server's activity when a check is due. Returns true if it is so idle that the check can be left out.
   * @param fingerprint See `ServerProbe.fingerprint`. It changes with writes, and is `null` without a recent sample.
   * @param lookupCount The server's hits and misses at the last check, which change with reads.
   */
  trySkip(fingerprint: string | null, lookupCount: number): boolean {
    const isSame =
      fingerprint !== null &&
      fingerprint === this.#fingerprint &&
      lookupCount === this.#lookupCount;
    this.#fingerprint = fingerprint;
    this.#lookupCount = lookupCount;
    this.#quietCount = isSame ? this.#quietCount + 1 : 0;
    // Run one check in `IDLE_FACTOR`, counting from the first one without a change.
    return this.isIdle && this.#quietCount % IDLE_FACTOR !== 1;
  }

  /** True if a settled server has shown no change in the last two calls of `trySkip`. */
  get isIdle(): boolean {
    const isSettled = this.#options.clock.monotonicMs() >= this.#settlingUntil + IDLE_AFTER_MS;
    return isSettled && this.#quietCount > 1;
  }

  /**
   * Returns the delay after a check that found the server unhealthy.
   * @param isAwaited Clients are waiting for the server's promotion.
   * @param isQueued The server is waiting for its turn to begin a full sync.
   */
  onUnhealthy({ leaseMs }: NodeAssignment, isAwaited: boolean, isQueued: boolean): number {
    const { clock, checkIntervalMs } = this.#options;
    let delayMs = this.#retryMs;
    if (isQueued) delayMs = QUEUE_POLL_MS;
    else if (isAwaited) delayMs = TAKEOVER_INTERVAL_MS;
    else if (leaseMs !== null && clock.monotonicMs() < this.#settlingUntil)
      delayMs = SETTLING.intervalMs;
    else this.#retryMs = Math.min(this.#retryMs * 2, checkIntervalMs);
    return Math.min(delayMs, checkIntervalMs);
  }
}
