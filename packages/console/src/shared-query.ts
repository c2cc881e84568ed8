/** Gives all callers the result of one query until it is too old. */
export class SharedQuery<T> {
  #result: Promise<T> | null = null;
  #startedAt = -Infinity;
  #isRunning = false;

  get(now: number, intervalMs: number, query: () => Promise<T>): Promise<T> {
    if (this.#result === null || (!this.#isRunning && now - this.#startedAt >= intervalMs)) {
      this.#startedAt = now;
      this.#isRunning = true;
      this.#result = query().finally(() => (this.#isRunning = false));
    }
    return this.#result;
  }
}
