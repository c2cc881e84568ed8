type Commands = readonly { readonly keys: readonly string[] }[];

/**
 * Orders a client's operations of the commit protocol with its other commands, which take other connections.
 *
 * - An operation starts once none of the others is in flight. It does not stop the client's input for that.
 * - A later command may pass the operations, unless it has one of their keys, or `write-order.ts` forbids it.
 * - Input that arrives after the operation's own turn waits for its start, or a steady stream would delay it for ever.
 */
export class OperationOrder {
  /** The number of operations without a reply. */
  count = 0;
  /** True from the end of a turn in which an operation could not start, until it does. */
  isOverdue = false;
  /** Resumes the client after such a wait. */
  resume: (() => void) | null = null;
  /** Each starts an operation. */
  #gated: (() => void)[] = [];
  /** How often each key occurs in the operations. Most clients never ask, so operations are counted only then. */
  readonly #keyCounts = new Map<string, number>();
  readonly #uncounted = new Set<Commands>();

  get isGated(): boolean {
    return this.#gated.length > 0;
  }

  add(commands: Commands, start: () => void): void {
    this.count++;
    this.#uncounted.add(commands);
    this.#gated.push(start);
  }

  /** Called when an operation has its reply. Returns `true` if it was the last. */
  finish(commands: Commands): boolean {
    if (!this.#uncounted.delete(commands)) this.#countKeys(commands, -1);
    return --this.count === 0;
  }

  hasKey(key: string): boolean {
    if (this.#uncounted.size > 0) {
      for (const commands of this.#uncounted) this.#countKeys(commands, 1);
      this.#uncounted.clear();
    }
    return this.#keyCounts.has(key);
  }

  #countKeys(commands: Commands, change: number): void {
    for (const { keys } of commands) {
      for (const key of keys) {
        const count = (this.#keyCounts.get(key) ?? 0) + change;
        if (count === 0) this.#keyCounts.delete(key);
        else this.#keyCounts.set(key, count);
      }
    }
  }

  /** Called whenever the number of the client's pending replies has changed. */
  update(pendingReplies: number): void {
    if (pendingReplies > this.count || this.#gated.length === 0) return;
    const { resume } = this;
    const gated = this.#gated;
    this.#gated = [];
    this.isOverdue = false;
    this.resume = null;
    for (const start of gated) start();
    resume?.();
  }

  /** Called at the end of a turn. */
  flushTurn(): void {
    this.isOverdue = this.isGated;
  }
}
