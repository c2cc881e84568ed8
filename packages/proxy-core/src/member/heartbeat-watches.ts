import { HEARTBEAT_WATCH_MS } from '@undermoon/cluster-meta';
import type { Clock } from '@undermoon/runtime';

interface Watch {
  /** The encoded heartbeat that the coordinator already has. */
  readonly known: string;
  readonly end: (hasChanged: boolean) => void;
}

/**
 * Holds UMCTL WATCH requests, the long polls with which idle coordinators wait for the heartbeat to change. A missed
 * change is harmless, because their next probe finds it.
 */
export class HeartbeatWatches {
  readonly #clock: Clock;
  readonly #encode: () => string;
  readonly #watches = new Set<Watch>();
  /** True while a comparison is scheduled, so that several changes share it. */
  #isCheckDue = false;
  #isStopped = false;

  /** @param encode Returns the current reply to UMCTL HEARTBEAT. */
  constructor(clock: Clock, encode: () => string) {
    this.#clock = clock;
    this.#encode = encode;
  }

  /** Resolves to true once the heartbeat differs from `known`, or to false after `HEARTBEAT_WATCH_MS`. */
  wait(known: string): Promise<boolean> {
    if (this.#isStopped || known !== this.#encode()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (hasChanged: boolean): void => {
        cancelTimer();
        this.#watches.delete(watch);
        resolve(hasChanged);
      };
      const watch = { known, end };
      const cancelTimer = this.#clock.after(HEARTBEAT_WATCH_MS, () => end(false));
      this.#watches.add(watch);
    });
  }

  /** Call it whenever the heartbeat may have changed. It is compared after the current turn of the event loop. */
  check(): void {
    if (this.#isCheckDue || this.#watches.size === 0) return;
    this.#isCheckDue = true;
    setImmediate(() => {
      this.#isCheckDue = false;
      const current = this.#encode();
      for (const { known, end } of this.#watches) if (known !== current) end(true);
    });
  }

  /** Ends the watches although nothing has changed here, so that the coordinators probe all proxies now. */
  release(): void {
    for (const { end } of this.#watches) end(true);
  }

  /** Holds no more requests, which would delay a shutdown. */
  stop(): void {
    this.#isStopped = true;
    this.release();
  }
}
