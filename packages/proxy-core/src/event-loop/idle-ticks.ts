import { getAlignedDelayMs } from '@undermoon/runtime';
import { type DataLoop, IDLE_TICK_MS, isSweepDue, TICK_MS } from './data-loop.ts';

/** An event loop counts as idle after this many ticks without activity. */
const ACTIVE_TICKS = 20;

interface TickOwner {
  readonly onTick: () => void;
  /** Returns a counter that changes whenever the event loop gets work. */
  readonly readActivity: () => number;
  /** Checks whether anything depends on a timeout or a retry. It is called only without activity. */
  readonly isWaiting: () => boolean;
}

/** The timer of an event loop. It ticks every `TICK_MS`, or every `IDLE_TICK_MS` until there is work again. */
export class IdleTicks {
  readonly #loop: DataLoop;
  readonly #owner: TickOwner;
  #timer: NodeJS.Timeout | undefined;
  /** The result of `readActivity` at the last tick. */
  #activity = 0;
  /** Number of ticks in a row without activity. From `ACTIVE_TICKS` on, the loop is idle and `DataLoop.wake` is set. */
  #quietTicks = 0;
  #sweepCount = 0;

  constructor(loop: DataLoop, owner: TickOwner) {
    this.#loop = loop;
    this.#owner = owner;
    this.#resume();
  }

  /** Checks whether this tick also visits all of `count` clients. The rare ticks of an idle event loop always do. */
  isSweepDue(count: number): boolean {
    return isSweepDue(this.#sweepCount++, count) || this.#loop.wake !== null;
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#loop.wake = null;
  }

  /** Leaves the idle state, and ticks every `TICK_MS` again. */
  #resume(): void {
    this.stop();
    this.#timer = setInterval(this.#tick, TICK_MS);
  }

  readonly #tick = (): void => {
    const loop = this.#loop;
    loop.tick();
    const activity = this.#owner.readActivity();
    this.#quietTicks = activity === this.#activity ? this.#quietTicks + 1 : 0;
    this.#activity = activity;
    // Pending timeouts and retries need frequent ticks, even without activity.
    if (this.#quietTicks >= ACTIVE_TICKS && this.#owner.isWaiting()) this.#quietTicks = 0;
    if (this.#quietTicks >= ACTIVE_TICKS) {
      clearTimeout(this.#timer);
      this.#timer = setTimeout(this.#tick, getAlignedDelayMs(loop.clock.now(), IDLE_TICK_MS));
      loop.wake = this.#wake;
    } else if (loop.wake !== null) this.#resume();
    this.#owner.onTick();
  };

  /**
   * Updates the stale clocks when input reaches an idle event loop, and resumes ticking if the input was a client's.
   */
  readonly #wake = (): void => {
    this.#loop.tick();
    // Only once the input has been handled is it known whether it came from the control plane.
    void Promise.resolve().then(this.#resumeIfActive);
  };

  readonly #resumeIfActive = (): void => {
    if (this.#loop.wake !== null && this.#owner.readActivity() !== this.#activity) this.#resume();
  };
}
