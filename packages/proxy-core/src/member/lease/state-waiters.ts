import { type Clock, iterateSnapshot, withDeadline } from '@undermoon/runtime';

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
    const { promise, resolve } = Promise.withResolvers<void>();
    const check = (): void => (isReady() ? resolve() : undefined);
    this.#checks.add(check);
    await withDeadline(this.#clock, limitMs, promise, () => undefined);
    this.#checks.delete(check);
  }

  /** Call it after each change that a request may be waiting for. */
  notify(): void {
    for (const check of iterateSnapshot(this.#checks)) check();
  }
}
