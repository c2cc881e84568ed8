import { performance } from 'node:perf_hooks';

/** Cumulative active time (including pauses) and idle time of an event loop, in milliseconds. */
export interface LoopTime {
  readonly active: number;
  readonly idle: number;
}

export interface BusyPeriod {
  /** Fraction of the period that the loop was neither idle nor paused. */
  readonly busyShare: number;
  readonly pausedMs: number;
  readonly periodMs: number;
}

/** Measures event loop utilization. Node.js counts batching pauses as active time, so they are subtracted. */
export class BusyMeter {
  readonly #pausedMs: () => number;
  readonly #time: () => LoopTime;
  #lastPausedMs: number;
  #last: LoopTime;

  /** @param pausedMs Returns the total duration of all pauses so far. */
  constructor(
    pausedMs: () => number,
    time: () => LoopTime = () => performance.eventLoopUtilization(),
  ) {
    this.#pausedMs = pausedMs;
    this.#time = time;
    this.#lastPausedMs = pausedMs();
    this.#last = time();
  }

  /** Returns the measurements for the period since the last call. */
  next(): BusyPeriod {
    const time = this.#time();
    const allPausedMs = this.#pausedMs();
    const activeMs = time.active - this.#last.active;
    const periodMs = activeMs + time.idle - this.#last.idle;
    const pausedMs = allPausedMs - this.#lastPausedMs;
    this.#last = time;
    this.#lastPausedMs = allPausedMs;
    return { busyShare: periodMs > 0 ? (activeMs - pausedMs) / periodMs : 0, pausedMs, periodMs };
  }
}
