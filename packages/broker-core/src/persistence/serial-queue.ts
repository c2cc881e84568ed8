/** Runs tasks one at a time in FIFO order. Reads that are queued at the same time are coalesced. */
export class SerialQueue {
  #tail: Promise<unknown> = Promise.resolve();
  #waitingRead: Promise<void> | null = null;

  run<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#tail.then(task);
    this.#tail = result.catch(() => undefined);
    return result;
  }

  /**
   * Queues a read, or joins one that has not started yet, so that every caller gets a read that begins after its
   * call.
   */
  read(task: () => Promise<void>): Promise<void> {
    this.#waitingRead ??= this.run(() => {
      this.#waitingRead = null;
      return task();
    });
    return this.#waitingRead;
  }
}
