import type { CancelTimer, Clock } from '@undermoon/runtime';

const PERIOD_MS = 60_000;
const RECORDS_PER_KIND_MAX = 20;

/**
 * Limits the audit records about clients that have not logged in, which anyone can cause. Each kind of record has its own
 * limit per minute, so that a flood of denied commands hides no failed login. The rest are only counted.
 */
export class AnonymousRecords {
  readonly #clock: Clock;
  readonly #onSuppressed: (kind: string, count: number) => void;
  /** The number of records of each kind in the current period, including the suppressed ones. */
  readonly #counts = new Map<string, number>();
  /** Cancels the end of the current period. `null` until a record starts one. */
  #cancelTimer: CancelTimer | null = null;

  /** @param onSuppressed Called at the end of a period, for each kind that has exceeded its limit. */
  constructor(clock: Clock, onSuppressed: (kind: string, count: number) => void) {
    this.#clock = clock;
    this.#onSuppressed = onSuppressed;
  }

  /** Counts a record, and returns whether it may be written. `kind` must come from a fixed set. */
  admit(kind: string): boolean {
    this.#cancelTimer ??= this.#clock.after(PERIOD_MS, () => this.endPeriod());
    const count = (this.#counts.get(kind) ?? 0) + 1;
    this.#counts.set(kind, count);
    return count <= RECORDS_PER_KIND_MAX;
  }

  endPeriod(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    for (const [kind, count] of this.#counts)
      if (count > RECORDS_PER_KIND_MAX) this.#onSuppressed(kind, count - RECORDS_PER_KIND_MAX);
    this.#counts.clear();
  }
}
