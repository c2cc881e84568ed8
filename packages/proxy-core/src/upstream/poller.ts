import type { CancelTimer, Clock } from '@undermoon/runtime';

interface PollDelays {
  readonly intervalMs: number;
  /** Minimum time between two checks, however many requests arrive. Default: `intervalMs`. */
  readonly debounceMs?: number;
}

/** Runs one check at a time: periodically, and sooner on request. */
export class Poller {
  isStopped = false;
  readonly #clock: Clock;
  readonly #delays: PollDelays;
  readonly #check: () => Promise<void>;
  /** `null` before `start` and during a check. */
  #cancelTimer: CancelTimer | null = null;
  /** True from `request` until the next check begins. That check is scheduled with the shorter delay. */
  #isRequested = false;

  constructor(clock: Clock, delays: PollDelays, check: () => Promise<void>) {
    this.#clock = clock;
    this.#delays = delays;
    this.#check = check;
  }

  /** Schedules the next check. */
  start(): void {
    this.#cancelTimer?.();
    if (this.isStopped) return;
    const { intervalMs, debounceMs = intervalMs } = this.#delays;
    this.#cancelTimer = this.#clock.after(this.#isRequested ? debounceMs : intervalMs, () => {
      this.#cancelTimer = null;
      this.#isRequested = false;
      void this.#check().then(() => this.start());
    });
  }

  /** Runs the next check after `debounceMs`, counted from the end of the current check if one is running. */
  request(): void {
    if (this.#isRequested) return;
    this.#isRequested = true;
    if (this.#cancelTimer !== null) this.start();
  }

  stop(): void {
    this.isStopped = true;
    this.#cancelTimer?.();
  }
}
