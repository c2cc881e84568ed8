import { isSweepDue } from './data-loop.ts';

/** An event loop counts as idle after this many ticks without activity. */
const ACTIVE_TICKS = 20;
/** While it is idle, it maintains its connections on one of this many ticks. */
const IDLE_STRIDE = 10;

/** Decides on which ticks an event loop maintains its connections: on all of them, unless it is idle. */
export class IdleTicks {
  readonly #isWaiting: () => boolean;
  #activity = 0;
  #quietTicks = 0;
  #dueCount = 0;

  /** @param isWaiting Checks whether anything depends on a timeout or a retry. It is called only without activity. */
  constructor(isWaiting: () => boolean) {
    this.#isWaiting = isWaiting;
  }

  /** @param activity A counter that changes whenever the event loop gets work. */
  isDue(activity: number): boolean {
    this.#quietTicks = activity === this.#activity ? this.#quietTicks + 1 : 0;
    this.#activity = activity;
    if (this.#quietTicks < ACTIVE_TICKS) return true;
    if (this.#quietTicks % IDLE_STRIDE !== 0) return false;
    if (this.#isWaiting()) this.#quietTicks = 0;
    return true;
  }

  /** Checks whether a due tick also visits all of `count` clients. The rare ticks of an idle event loop always do. */
  isSweepDue(count: number): boolean {
    return isSweepDue(this.#dueCount++, count) || this.#quietTicks >= ACTIVE_TICKS;
  }
}
