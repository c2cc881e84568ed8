import type { CancelTimer, Clock } from '@undermoon/runtime';

/** One timer for all local shards. Those that are due together run in one callback, so their leases share a message. */
export class ShardTimer {
  readonly #clock: Clock;
  readonly #now: () => number;
  /** Maps each scheduled callback to the time at which it is due. */
  readonly #dueAt = new Map<() => void, number>();
  /** The earliest time in `#dueAt`, for which the timer is set, or `Infinity` if it is not set. */
  #firesAt = Infinity;
  #cancel: CancelTimer = () => undefined;

  /** @param now The clock to which all times refer, in milliseconds. */
  constructor(clock: Clock, now: () => number) {
    this.#clock = clock;
    this.#now = now;
  }

  /** Calls `onDue` once at this time, instead of any that was set before. `Infinity` cancels the call. */
  set(onDue: () => void, at: number): void {
    if (at === Infinity) this.#dueAt.delete(onDue);
    else this.#dueAt.set(onDue, at);
    this.#arm();
  }

  #arm(): void {
    const at = Math.min(...this.#dueAt.values());
    if (at === this.#firesAt) return;
    this.#cancel();
    this.#firesAt = at;
    if (at === Infinity) return;
    this.#cancel = this.#clock.after(Math.max(1, Math.ceil(at - this.#now())), () => this.#fire());
  }

  #fire(): void {
    const now = this.#now();
    this.#firesAt = Infinity;
    // One callback may cancel another, which `delete` then no longer finds.
    for (const [onDue] of [...this.#dueAt].filter(([, at]) => at <= now))
      if (this.#dueAt.delete(onDue)) onDue();
    this.#arm();
  }
}
