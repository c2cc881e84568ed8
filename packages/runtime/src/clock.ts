/** Milliseconds since the Unix epoch. */
export type Millis = number & { readonly __brand: 'Millis' };

/** Cancels a timer. Idempotent, and safe to call after the timer has fired. */
export type CancelTimer = () => void;

/** An injectable source of time and timers. `@undermoon/runtime/node` exports the system clock. */
export interface Clock {
  /** Returns the wall clock time, which can jump. */
  now(): Millis;
  /** Returns monotonic time in milliseconds since an arbitrary origin. */
  monotonicMs(): number;
  /** Calls `callback` once after `delayMs`. */
  after(delayMs: number, callback: () => void): CancelTimer;
}

/** A timer may fire slightly early, and must not fire again at the same multiple. */
const EARLY_MS_MAX = 3;

/**
 * Returns the time from `nowMs` until the next multiple of the interval. Periodic tasks pass the wall clock, so that they
 * run together with each other and with those of their peers: waking up costs an idle process more than the work does.
 */
export function getAlignedDelayMs(nowMs: number, intervalMs: number): number {
  const delayMs = Math.ceil(intervalMs - (nowMs % intervalMs));
  return delayMs > EARLY_MS_MAX ? delayMs : delayMs + intervalMs;
}

/** Resolves after `delayMs`, or as soon as `signal` is aborted. Never rejects. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve();
    const end = (): void => {
      cancel();
      signal?.removeEventListener('abort', end);
      resolve();
    };
    const cancel = clock.after(delayMs, signal === undefined ? resolve : end);
    signal?.addEventListener('abort', end);
  });
}

/**
 * Settles like `work`, unless that takes longer than `limitMs`. The work is not cancelled, and its late result or
 * rejection is ignored.
 * @param onExpiry Returns or throws the result for a timeout.
 */
export function withDeadline<T, Late>(
  clock: Pick<Clock, 'after'>,
  limitMs: number,
  work: T | PromiseLike<T>,
  onExpiry: () => Late,
): Promise<T | Late> {
  return new Promise((resolve, reject) => {
    const expire = async (): Promise<Late> => onExpiry();
    const cancel = clock.after(Math.max(limitMs, 0), () => resolve(expire()));
    void Promise.resolve(work).then(resolve, reject).finally(cancel);
  });
}
