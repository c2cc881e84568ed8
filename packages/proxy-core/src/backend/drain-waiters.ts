import type { DataLoop } from '../event-loop/data-loop.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';

const WAKE_BATCH_SIZE = 32;

export interface DrainWaiter {
  onBackendDrain(): void;
}

/** Clients that are paused until a backend connection has capacity again. */
export class DrainWaiters {
  readonly #waiting = new Set<DrainWaiter>();

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** Returns `false` if the waiter is already registered. */
  add(waiter: DrainWaiter): boolean {
    if (this.#waiting.has(waiter)) return false;
    this.#waiting.add(waiter);
    return true;
  }

  /**
   * Wakes a limited number of waiters and defers the rest to the end of the event loop iteration. Waking all at
   * once would overload the connection again.
   */
  wake(loop: DataLoop, again: TurnFlush): void {
    let left = WAKE_BATCH_SIZE;
    for (const waiter of this.#waiting) {
      if (left-- === 0) break;
      this.#waiting.delete(waiter);
      waiter.onBackendDrain();
    }
    if (this.#waiting.size > 0) loop.flushAtTurnEnd(again);
  }
}
