import type { LogFields, LogOptions } from '@undermoon/runtime';

/** A component that is starting or restarting, or a busy one, responds again within this time. */
export const OUTAGE_GRACE_MS = 5000;

/**
 * Logs a state that planned work passes through, but that is a fault if it lasts: once as information when it begins,
 * and once as a warning when it has outlasted its grace period.
 */
export class LastingWarning {
  readonly #options: LogOptions;
  /** The monotonic time at which the grace period began, or `null` if none has. */
  #since: number | null = null;
  /** The level and the cause that were last logged. */
  #logged = '';

  constructor(options: LogOptions) {
    this.#options = options;
  }

  /** Call it on every check that finds the state. Another `cause` is logged too, but does not restart the period. */
  report(cause: string, graceMs: number, fields: LogFields, message: string): void {
    const now = this.#options.clock.monotonicMs();
    this.#since ??= now;
    const level = now - this.#since >= graceMs ? 'warn' : 'info';
    if (this.#logged === `${level} ${cause}`) return;
    this.#logged = `${level} ${cause}`;
    this.#options.logger[level](fields, message);
  }

  /** Restarts the grace period, because the work is making progress. */
  postpone(): void {
    this.#since = null;
  }

  /** Records that the state has ended. */
  end(): void {
    this.#since = null;
    this.#logged = '';
  }
}
