import { type Clock, iterateSnapshot } from '@undermoon/runtime';

/** Holds the requests of other proxies until they can be answered, so that those need not poll. */
export class StateWaiters {
  readonly #clock: Clock;
  readonly #checks = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves once `isReady` is true at a `notify`, or after `limitMs`. */
  async wait(isReady: () => boolean, limitMs: number): Promise<void> {
    if (isReady()) return;
    await new Promise<void>((resolve) => {
      const end = (): void => {
        cancel();
        this.#checks.delete(check);
        resolve();
      };
      const check = (): void => (isReady() ? end() : undefined);
      const cancel = this.#clock.after(limitMs, end);
      this.#checks.add(check);
    });
  }

  /** Call it after each change that a request may be waiting for. */
  notify(): void {
    for (const check of iterateSnapshot(this.#checks)) check();
  }
}
