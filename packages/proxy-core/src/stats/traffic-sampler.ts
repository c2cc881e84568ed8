import { SLOT_COUNT } from '@undermoon/slots';
import { RecentTraffic } from './recent-traffic.ts';

/** The interval adapts this often, and as soon as the budget for a second is spent. */
const ADAPT_MS = 1000;
/** While commands are skipped, it adapts sooner. After a burst, a long interval would make a few samples weigh too much. */
const ADAPT_SKIPPING_MS = 300;
/** The event loop's time advances in ticks, so a burst may seem to take no time at all. */
const ELAPSED_MS_MIN = 50;
/** Keeps the countdown within the small integers of V8. */
const INTERVAL_MAX = 1_000_000;
const DISABLED_COUNTDOWN = 2 ** 30 - 1;

/**
 * Chooses the commands of one event loop that are sampled, and keeps what they reveal. Intervals are geometrically
 * distributed, so every command is equally likely to be sampled, even in a periodic workload. Their mean adapts to the
 * traffic, so that the cost per second is constant.
 */
export class TrafficSampler {
  /** The data path decrements this for every command, and calls `takeSample` when it reaches 0. */
  countdown = 1;
  /** Estimated key accesses per slot since the start. The counters never decrease. */
  readonly slotAccesses: Float64Array = new Float64Array(SLOT_COUNT);
  readonly recent: RecentTraffic;
  readonly #samplesPerSecond: number;
  readonly #random: () => number;
  /** The mean of the distribution that `countdown` was drawn from. */
  #interval = 1;
  #adaptedMs: number;
  /** The samples taken since `#adaptedMs`. */
  #spent = 0;

  /**
   * @param samplesPerSecond The budget. 0 disables sampling.
   * @param random Returns a number in [0, 1).
   */
  constructor(samplesPerSecond: number, random: () => number, nowMs: number) {
    this.#samplesPerSecond = samplesPerSecond;
    this.#random = random;
    this.#adaptedMs = nowMs;
    this.recent = new RecentTraffic(nowMs);
  }

  /** Schedules the next sample. Returns the number of commands that the current one stands for, or 0 if disabled. */
  takeSample(nowMs: number): number {
    if (this.#samplesPerSecond === 0) {
      this.countdown = DISABLED_COUNTDOWN;
      return 0;
    }
    const weight = this.#interval;
    if (++this.#spent >= this.#samplesPerSecond) this.#adapt(nowMs);
    else this.#draw();
    return weight;
  }

  /** Charges the budget for the additional keys of a sampled command. */
  charge(samples: number): void {
    this.#spent += samples;
  }

  /** Lets old traffic expire, and samples more often once a burst is over. */
  tick(nowMs: number): void {
    this.recent.advance(nowMs);
    const dueMs = this.#adaptedMs + (this.#interval > 1 ? ADAPT_SKIPPING_MS : ADAPT_MS);
    if (this.#samplesPerSecond > 0 && nowMs >= dueMs) this.#adapt(nowMs);
  }

  #adapt(nowMs: number): void {
    const elapsedMs = Math.max(ELAPSED_MS_MIN, nowMs - this.#adaptedMs);
    const excess = (1000 * this.#spent) / elapsedMs / this.#samplesPerSecond;
    this.#interval = Math.min(Math.max(1, this.#interval * excess), INTERVAL_MAX);
    this.#adaptedMs = nowMs;
    this.#spent = 0;
    // The distribution is memoryless, so discarding a running countdown causes no bias.
    this.#draw();
  }

  #draw(): void {
    const skipped = Math.log(1 - this.#random()) / Math.log(1 - 1 / this.#interval);
    // `| 0` keeps the field a small integer, which V8 updates without allocating.
    this.countdown = (1 + skipped) | 0;
  }
}
