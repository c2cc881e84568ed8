import { SLOT_COUNT } from '@undermoon/slots';

/** The sampling interval adapts so that an event loop takes about this many samples per second. */
const SAMPLES_PER_SECOND = 2000;
/** Limits the weight of a sample, and with it the error right after a burst. */
const INTERVAL_MAX = 256;

/**
 * Chooses the commands of one event loop that are sampled, and counts their key accesses per slot. Intervals are
 * geometrically distributed, so every command is equally likely to be sampled, even in a periodic workload.
 */
export class TrafficSampler {
  /** The data path decrements this for every command, and calls `takeSample` when it reaches 0. */
  countdown = 1;
  /** Estimated key accesses per slot since the start. The counters never decrease. */
  readonly slotAccesses: Float64Array = new Float64Array(SLOT_COUNT);
  readonly #random: () => number;
  /** The mean of the distribution that `countdown` was drawn from. */
  #interval = 1;
  #windowStartMs = 0;
  #windowSamples = 0;

  /** @param random Returns a number in [0, 1). */
  constructor(random: () => number = Math.random) {
    this.#random = random;
  }

  /** Schedules the next sample. Returns the number of commands that the current one stands for. */
  takeSample(nowMs: number): number {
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
