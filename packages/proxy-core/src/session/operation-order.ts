/**
 * Orders a client's operations of the commit protocol with its other commands, which take other connections.
 *
 * - An operation starts once none of the others is in flight. It does not stop the client's input for that.
 * - A later command may pass the operations, unless it has one of their keys.
 * - Input that arrives after the operation's own turn waits for its start, or a steady stream would delay it for ever.
 */
export class OperationOrder {
  /** The number of operations without a reply, and their keys. */
  count = 0;
  readonly keys: Set<string> = new Set();
  /** True from the end of a turn in which an operation could not start, until it does. */
  isOverdue = false;
  /** Resumes the client after such a wait. */
  resume: (() => void) | null = null;
  /** Each starts an operation. */
  #gated: (() => void)[] = [];

  get isGated(): boolean {
    return this.#gated.length > 0;
  }

  add(start: () => void): void {
    this.count++;
    this.#gated.push(start);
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
