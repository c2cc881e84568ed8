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
 * A large value that writes keep invalidating is deferred: it is dequeued only once it has not been written for its
 * quiet period, or when `release` is called for the cut-over. Neither case depends on what the writes do.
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
  /** The quiet period of each key that is deferred when it gets out of sync. */
  readonly #quietMs = new Map<string, number>();
  /** The deferred keys that cannot be dequeued yet, each with the remainder of its quiet period. */
  readonly #delayedMs = new Map<string, number>();
  readonly #deferred = new Set<string>();

  /** Number of keys that are out of sync. */
  get size(): number {
    return (
      this.#waiting.size +
      this.#inFlight.size +
      this.#delayedMs.size +
      this.#partialCopies.size +
      this.staleFields.keyCount
    );
  }

  /** The keys that a transfer does not wait for before it is ready. They stay here until they are in sync. */
  get deferred(): ReadonlySet<string> {
    return this.#deferred;
  }

  /** True if a large value that is not deferred is out of sync. Takes time proportional to `size`. */
  get awaitsLargeValue(): boolean {
    return [...this.#partialCopies.keys(), ...this.#waiting, ...this.#inFlight].some(
      (key) => this.#large.has(key) && !this.#deferred.has(key),
    );
  }

  get waitingCount(): number {
    return this.#waiting.size;
  }

  has(key: string): boolean {
    return this.#isQueued(key) || this.#partialCopies.has(key) || this.staleFields.has(key);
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
    return this.#large.has(key) && this.#isQueued(key);
  }

  /** Starts, or restarts, copying the key in parts. */
  startPartialCopy(key: string, tracker: PartialValue | null): void {
    this.#large.add(key);
    this.staleFields.settle(key);
    this.#waiting.delete(key);
    this.#inFlight.delete(key);
    this.#delayedMs.delete(key);
    this.#partialCopies.set(key, { isInvalidated: false, tracker });
  }

  /** Ends a copy in parts, and queues the key again unless the copy is complete and valid. */
  endPartialCopy(key: string, isInSync: boolean): void {
    const state = this.#partialCopies.get(key);
    if (state === undefined) return;
    this.#partialCopies.delete(key);
    if (state.isInvalidated || !isInSync) this.mark(key);
    else this.#deferred.delete(key);
  }

  /** Makes every copy in parts start again, because the parts so far were deleted. */
  invalidatePartialCopies(): void {
    for (const state of this.#partialCopies.values()) state.isInvalidated = true;
  }

  mark(key: string): void {
    const state = this.#partialCopies.get(key);
    if (state !== undefined) state.isInvalidated = true;
    if (state !== undefined || this.#inFlight.has(key) || this.#waiting.has(key)) return;
    const quietMs = this.#quietMs.get(key);
    if (quietMs === undefined) this.#waiting.add(key);
    else {
      this.#delayedMs.set(key, quietMs);
      this.defer(key);
    }
  }

  /** Adds a key that is out of sync to `deferred`, without delaying its copy. */
  defer(key: string): void {
    this.#deferred.add(key);
  }

  /** Defers the key each time that it gets out of sync from now on. */
  setQuietPeriod(key: string, quietMs: number): void {
    this.#quietMs.set(key, quietMs);
  }

  /** Restarts the quiet periods of keys that were written. */
  onWrite(keys: readonly string[]): void {
    if (this.#delayedMs.size === 0) return;
    for (const key of keys) if (this.#delayedMs.has(key)) this.mark(key);
  }

  /** Advances the quiet periods. */
  elapse(elapsedMs: number): void {
    for (const [key, leftMs] of this.#delayedMs) {
      if (leftMs > elapsedMs) this.#delayedMs.set(key, leftMs - elapsedMs);
      else this.release(key);
    }
  }

  /** Ends the quiet period of a key. Returns `false` if none is running. */
  release(key: string): boolean {
    if (!this.#delayedMs.delete(key)) return false;
    this.#waiting.add(key);
    return true;
  }

  /** Dequeues up to `count` keys, oldest first, and marks them as in flight. */
  dequeue(count: number): string[] {
    const keys: string[] = [];
    for (const key of this.#waiting) {
      if (keys.length >= count) break;
      keys.push(key);
      this.#waiting.delete(key);
      this.#inFlight.add(key);
    }
    return keys;
  }

  /** Marks in-flight keys as in sync, because their new values are being written. */
  settle(keys: readonly string[]): void {
    for (const key of keys) if (this.#inFlight.delete(key)) this.#deferred.delete(key);
  }

  /** Queues in-flight keys again after their reply was discarded. */
  requeue(keys: readonly string[]): void {
    for (const key of keys) if (this.#inFlight.delete(key)) this.#waiting.add(key);
  }

  #isQueued(key: string): boolean {
    return this.#waiting.has(key) || this.#inFlight.has(key) || this.#delayedMs.has(key);
  }
}
