import type { Buffer } from 'node:buffer';
import { StaleFields } from './stale-fields.ts';

/**
 * The action for a write to a partially copied value: replay it (`forward`), send another command instead (a
 * `Buffer`), drop it because a later part includes its effect (`skip`), or copy the value again (`recopy`).
 */
export type WriteAction = 'forward' | Buffer | 'skip' | 'recopy';

/** Tracks which elements of a value have been copied. */
export interface PartialValue {
  /** Elements that clients appended after the copied prefix, which later parts must catch up with. */
  readonly added?: { count: number; bytes: number };
  /** Decides how to handle a write to this value. Must be called in stream order. */
  classifyWrite(id: number, frame: Buffer): WriteAction;
}

/** The tracker of a value of which nothing has been read yet. */
export const NOT_STARTED: PartialValue = { classifyWrite: () => 'skip' };

export interface PartialCopy {
  /** Set when a write has invalidated the parts copied so far. */
  isInvalidated: boolean;
  /** The type-specific tracker, or `null` if writes do not depend on which elements have been copied. */
  readonly tracker: PartialValue | null;
}

/**
 * The keys that may be out of sync on the destination and must be copied again.
 *
 * ```text
 *              mark          dequeue           settle
 *   (in sync) ─────► waiting ───────► in flight ──────► (in sync)
 *                       ▲                 │ requeue
 *                       └─────────────────┘
 * ```
 *
 * A large value is tracked separately while it is copied in parts. Marking it during that time restarts its copy.
 *
 * Marking an in-flight key is a no-op: until its new value arrives, only earlier writes are applied, so that value
 * includes them.
 */
export class RecopyQueue {
  readonly staleFields: StaleFields = new StaleFields();
  readonly #waiting = new Set<string>();
  readonly #inFlight = new Set<string>();
  readonly #partialCopies = new Map<string, PartialCopy>();
  readonly #large = new Set<string>();
  /** The remaining time in milliseconds for which a key is not dequeued. */
  readonly #backoffMs = new Map<string, number>();

  /** Number of keys that are out of sync. */
  get size(): number {
    return (
      this.#waiting.size +
      this.#inFlight.size +
      this.#partialCopies.size +
      this.staleFields.keyCount
    );
  }

  get waitingCount(): number {
    return this.#waiting.size;
  }

  has(key: string): boolean {
    return (
      this.#waiting.has(key) ||
      this.#inFlight.has(key) ||
      this.#partialCopies.has(key) ||
      this.staleFields.has(key)
    );
  }

  get hasPartialCopies(): boolean {
    return this.#partialCopies.size > 0;
  }

  /** Returns the state of a value that is being copied in parts, or `null` for other keys. */
  getPartialCopy(key: string): PartialCopy | null {
    return this.#partialCopies.get(key) ?? null;
  }

  /** Checks whether the key has ever been copied in parts, which makes copying it again expensive. */
  isLarge(key: string): boolean {
    return this.#large.has(key);
  }

  /** Checks whether a large key is queued to be copied again but has not been started. */
  awaitsPartialCopy(key: string): boolean {
    return this.#large.has(key) && (this.#waiting.has(key) || this.#inFlight.has(key));
  }

  /** Starts, or restarts, copying the key in parts. */
  startPartialCopy(key: string, tracker: PartialValue | null): void {
    this.#large.add(key);
    this.staleFields.settle(key);
    this.#waiting.delete(key);
    this.#inFlight.delete(key);
    this.#partialCopies.set(key, { isInvalidated: false, tracker });
  }

  /** Ends a copy in parts, and queues the key again unless the copy is complete and valid. */
  endPartialCopy(key: string, isInSync: boolean): void {
    const state = this.#partialCopies.get(key);
    if (state === undefined) return;
    this.#partialCopies.delete(key);
    if (state.isInvalidated || !isInSync) this.#waiting.add(key);
  }

  mark(key: string): void {
    const state = this.#partialCopies.get(key);
    if (state !== undefined) state.isInvalidated = true;
    else if (!this.#inFlight.has(key)) this.#waiting.add(key);
  }

  /** Keeps a key from being dequeued until `elapse` has been called for `delayMs` in total. */
  backOff(key: string, delayMs: number): void {
    if (delayMs > 0) this.#backoffMs.set(key, delayMs);
  }

  /** Shortens all backoffs. `Infinity` ends them. */
  elapse(elapsedMs: number): void {
    for (const [key, leftMs] of this.#backoffMs) {
      if (leftMs > elapsedMs) this.#backoffMs.set(key, leftMs - elapsedMs);
      else this.#backoffMs.delete(key);
    }
  }

  /** Dequeues up to `count` keys, oldest first, and marks them as in flight. */
  dequeue(count: number): string[] {
    const keys: string[] = [];
    for (const key of this.#waiting) {
      if (keys.length >= count) break;
      if (this.#backoffMs.has(key)) continue;
      keys.push(key);
      this.#waiting.delete(key);
      this.#inFlight.add(key);
    }
    return keys;
  }

  /** Marks in-flight keys as in sync, because their new values are being written. */
  settle(keys: readonly string[]): void {
    for (const key of keys) this.#inFlight.delete(key);
  }

  /** Queues in-flight keys again after their reply was discarded. */
  requeue(keys: readonly string[]): void {
    for (const key of keys) if (this.#inFlight.delete(key)) this.#waiting.add(key);
  }
}
