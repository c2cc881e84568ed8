/**
 * Orders a client's operations of the commit protocol with its other commands, which take other connections.
 *
 * - An operation starts once none of the others is in flight. It does not stop the client's input for that.
 * - A later command may pass the operations, unless it has one of their keys.
 * - Input that arrives after the operation's own turn waits for its start, or a steady stream would delay it for ever.
 */
export class OperationOrder {
  /** The number of operations without a reply. */
  count = 0;
  /** The number of the client's replies that have said that a shard was unavailable. */
  outageCount = 0;
  /** True from the end of a turn in which an operation could not start, until it does. */
  isOverdue = false;
  /** Resumes the client after such a wait. */
  resume: (() => void) | null = null;
  /** Each starts an operation. */
  #gated: (() => void)[] = [];
  /** The keys of the operations. Most clients never ask for one, so the lists enter the set only then. */
  #keys: Set<string> | null = null;
  #lists: (readonly string[])[] = [];

  get isGated(): boolean {
    return this.#gated.length > 0;
  }

  add(commands: readonly { readonly keys: readonly string[] }[], start: () => void): void {
    this.count++;
    for (const { keys } of commands) this.#lists.push(keys);
    this.#gated.push(start);
  }

  /** Called when an operation has its reply. Returns `true` if it was the last. */
  finish(): boolean {
    if (--this.count > 0) return false;
    this.#keys = null;
    this.#lists.length = 0;
    return true;
  }

  hasKey(key: string): boolean {
    const keys = (this.#keys ??= new Set());
    for (const list of this.#lists) for (const each of list) keys.add(each);
    this.#lists.length = 0;
    return keys.has(key);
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
