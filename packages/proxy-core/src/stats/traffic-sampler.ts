import { SLOT_COUNT } from '@undermoon/slots';

/** The sampling interval adapts so that an event loop takes about this many samples per second. */
const SAMPLES_PER_SECOND = 2000;
/** Limits the weight of a sample, and with it the error right after a burst. */
const INTERVAL_MAX = 256;
/** The countdown between measurements: the largest small integer of V8. */
const IDLE_COUNTDOWN = 2 ** 30 - 1;

/**
 * Chooses the commands of one event loop that are sampled, and counts their key accesses per slot. Intervals are
 * geometrically distributed, so every command is equally likely to be sampled, even in a periodic workload. A sample
 * allocates, so none is taken unless a measurement is running.
 */
export class TrafficSampler {
  /** The data path decrements this for every command, and calls `takeSample` when it reaches 0. */
  countdown: number = IDLE_COUNTDOWN;
  /** Estimated key accesses per slot during all measurements. The counters never decrease. */
  readonly slotAccesses: Float64Array = new Float64Array(SLOT_COUNT);
  readonly #random: () => number;
  /** The mean of the distribution that `countdown` was drawn from. */
  #interval = 1;
  #windowStartMs = 0;
  #windowSamples = 0;
  #untilMs = -Infinity;

  /** @param random Returns a number in [0, 1). */
  constructor(random: () => number) {
    this.#random = random;
  }

  /** Takes samples for at least `durationMs` from now. */
  measure(nowMs: number, durationMs: number): void {
    if (nowMs >= this.#untilMs) {
      this.countdown = 1;
      this.#interval = 1;
      this.#windowStartMs = nowMs;
      this.#windowSamples = 0;
    }
    this.#untilMs = Math.max(this.#untilMs, nowMs + durationMs);
  }

  /**
   * Schedules the next sample. Returns the number of commands that the current one stands for, or 0 if no measurement
   * is running.
   */
  takeSample(nowMs: number): number {
    if (nowMs >= this.#untilMs) {
      this.countdown = IDLE_COUNTDOWN;
      return 0;
    }
    const weight = this.#interval;
    const elapsedMs = nowMs - this.#windowStartMs;
    if (++this.#windowSamples >= SAMPLES_PER_SECOND || elapsedMs >= 1000) {
      const perSecond = (1000 * weight * this.#windowSamples) / Math.max(1, elapsedMs);
      this.#interval = Math.min(Math.ceil(perSecond / SAMPLES_PER_SECOND), INTERVAL_MAX);
      this.#windowStartMs = nowMs;
      this.#windowSamples = 0;
    }
    const skipped = Math.log(1 - this.#random()) / Math.log(1 - 1 / this.#interval);
    // `| 0` keeps the field a small integer, which V8 updates without allocating.
    this.countdown = (1 + skipped) | 0;
    return weight;
  }
}
