import { SLOT_COUNT } from '@undermoon/slots';
import { RecentTraffic } from './recent-traffic.ts';

/** The interval adapts this often, and as soon as the budget for a second is spent. */
const ADAPT_MS = 1000;
/**
 * While commands are skipped, it adapts sooner. After a burst, a long interval would make a few samples weigh too much.
 */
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
 *
 * V8 allocates a fractional number that is passed to or returned from a function, even by `Math.random`. So a sample
 * uses fields for them, and has its own generator.
 */
export class TrafficSampler {
  /** The data path decrements this for every command, and calls `takeSample` when it reaches 0. */
  countdown = 1;
  /** The number of commands that the latest sample stands for. */
  weight = 1;
  /** Estimated key accesses per slot since the start. The counters never decrease. */
  readonly slotAccesses: Float64Array = new Float64Array(SLOT_COUNT);
  /** The sampled keys, prefixes and users of the last 8 to 10 seconds. */
  readonly recent: RecentTraffic;
  readonly #samplesPerSecond: number;
  readonly #randomState = new Int32Array(1);
  /** The time of the last tick. */
  #nowMs: number;
  /** The mean of the distribution that `countdown` was drawn from. */
  #interval = 1;
  /** The value of `#nowMs` when `#interval` was last adapted. */
  #adaptedMs: number;
  /** The samples taken since `#adaptedMs`. */
  #spent = 0;

  /**
   * @param samplesPerSecond The budget. 0 disables sampling.
   * @param seed A 32-bit integer.
   */
  constructor(samplesPerSecond: number, seed: number, nowMs: number) {
    this.#samplesPerSecond = samplesPerSecond;
    this.#randomState[0] = seed;
    this.#nowMs = nowMs;
    this.#adaptedMs = nowMs;
    this.recent = new RecentTraffic(nowMs);
  }

  /** Schedules the next sample. Sets `weight` for the current one, or returns `false` if sampling is disabled. */
  takeSample(): boolean {
    if (this.#samplesPerSecond === 0) {
      this.countdown = DISABLED_COUNTDOWN;
      return false;
    }
    this.weight = this.#interval;
    if (++this.#spent >= this.#samplesPerSecond) this.#adapt();
    else this.#draw();
    return true;
  }

  /** Charges the budget for the additional keys of a sampled command. */
  charge(samples: number): void {
    this.#spent += samples;
  }

  /** Lets old traffic expire, and samples more often once a burst is over. */
  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    this.recent.advance(nowMs);
    const dueMs = this.#adaptedMs + (this.#interval > 1 ? ADAPT_SKIPPING_MS : ADAPT_MS);
    if (this.#samplesPerSecond > 0 && nowMs >= dueMs) this.#adapt();
  }

  /** Scales the mean interval by the ratio of the actual sampling rate to the budget. */
  #adapt(): void {
    const elapsedMs = Math.max(ELAPSED_MS_MIN, this.#nowMs - this.#adaptedMs);
    const excess = (1000 * this.#spent) / elapsedMs / this.#samplesPerSecond;
    this.#interval = Math.min(Math.max(1, this.#interval * excess), INTERVAL_MAX);
    this.#adaptedMs = this.#nowMs;
    this.#spent = 0;
    // The distribution is memoryless, so discarding a running countdown causes no bias.
    this.#draw();
  }

  /** Draws the next `countdown` from a geometric distribution with the mean `#interval`. */
  #draw(): void {
    // Mulberry32.
    const state = (this.#randomState[0]! += 0x6d_2b_79_f5) | 0;
    let bits = Math.imul(state ^ (state >>> 15), state | 1);
    bits ^= bits + Math.imul(bits ^ (bits >>> 7), bits | 61);
    const random = ((bits ^ (bits >>> 14)) >>> 0) / 2 ** 32;
    const skipped = Math.log(1 - random) / Math.log(1 - 1 / this.#interval);
    // `| 0` keeps the field a small integer, which V8 updates without allocating.
    this.countdown = (1 + skipped) | 0;
  }
}
