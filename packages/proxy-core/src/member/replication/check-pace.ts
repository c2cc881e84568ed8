import { getAlignedDelayMs } from '@undermoon/runtime';
import type { NodeAssignment } from './replication.ts';
import { QUEUE_POLL_MS } from './sync-queue.ts';
import type { NodeWorkerOptions } from './worker-options.ts';

/** After a role change or a restart, a server is checked at this interval, because its shard is waiting for it. */
const SETTLING = { intervalMs: 25, durationMs: 3000 } as const;
/** Interval between checks of a replica that is catching up before its promotion, and of a master that expects a sync. */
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
  #retryMs: number;
  #settlingUntil = 0;
  #fingerprint: string | null = null;
  #lookupCount = 0;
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
   * Decides whether a healthy server is so idle that the check that is due can be left out.
   * @param fingerprint What the samples for its leases show, or `null` if there is no recent one.
   * @param lookupCount Its hits and misses at the last check, which keep it from being idle under reads.
   */
  maySkip(fingerprint: string | null, lookupCount: number): boolean {
    const isSame =
      fingerprint !== null &&
      fingerprint === this.#fingerprint &&
      lookupCount === this.#lookupCount;
    this.#fingerprint = fingerprint;
    this.#lookupCount = lookupCount;
    this.#quietCount = isSame ? this.#quietCount + 1 : 0;
    return this.isIdle && this.#quietCount % IDLE_FACTOR !== 1;
  }

  /** True if a settled server has shown no change in the last two calls of `maySkip`. */
  get isIdle(): boolean {
    const isSettled = this.#options.clock.monotonicMs() >= this.#settlingUntil + IDLE_AFTER_MS;
    return isSettled && this.#quietCount > 1;
  }

  /** Returns the delay after any other check. */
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
