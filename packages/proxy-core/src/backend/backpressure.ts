import type { Clock } from '@undermoon/runtime';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';

interface Pausable {
  pause(): void;
  resume(): void;
}

/** A reply counts as large once this much of it has arrived. */
const LARGE_REPLY_BYTES = 1_048_576;

/**
 * Pauses reading from a backend while a slow client receives a reply that may exceed its output buffer limit. This
 * blocks the replies to other clients, so each reply has a time budget. Once that is spent, the reply is read as
 * fast as the server sends it.
 */
export class Backpressure {
  /** True while a large reply is arriving or the server is unresponsive. New commands should use another connection. */
  isCongested = false;
  /** Keeps `isCongested` set until the next `tick`, even if only short replies arrive in the meantime. */
  #staysCongested = false;
  /** How much of the current reply has arrived. */
  #replyBytes = 0;
  readonly #clock: Clock;
  /** The time budget: how long one reply may keep the connection paused in total. */
  readonly #waitMs: number;
  readonly #connection: () => Pausable | null;
  /** The socket that is paused, or `null` while reading continues. */
  #paused: Pausable | null = null;
  /** When the current pause began, on the monotonic clock. */
  #sinceMs = 0;
  /** How long the current reply has kept the connection paused. */
  #spentMs = 0;
  /** True if a pause has ended since the last `checkPaused`. */
  #wasPaused = false;

  /** @param connection Returns the current transport to the server. */
  constructor(clock: Clock, waitMs: number, connection: () => Pausable | null) {
    this.#clock = clock;
    this.#waitMs = waitMs;
    this.#connection = connection;
  }

  /** True while reading is paused because of a slow client. */
  get isStopped(): boolean {
    return this.#paused !== null;
  }

  /** Must be called for each read that leaves a reply incomplete. */
  recordPartialReply(partBytes: number): void {
    this.isCongested = true;
    this.#replyBytes += partBytes;
    // Large replies tend to come in series, and a command sent between two of them would wait for all the rest.
    if (this.#replyBytes >= LARGE_REPLY_BYTES) this.#staysCongested = true;
  }

  /** Re-evaluates `isCongested`. Called on every tick. */
  tick(isUnresponsive: boolean): void {
    this.#staysCongested = isUnresponsive || this.#replyBytes >= LARGE_REPLY_BYTES;
    this.isCongested = this.#staysCongested || this.#replyBytes > 0;
  }

  /** Pauses reading until `end` is called. Returns `false` if the current reply has spent its time budget. */
  begin(): boolean {
    if (this.#paused !== null) return true;
    if (this.#spentMs >= this.#waitMs) return false;
    this.#paused = this.#connection();
    this.#sinceMs = this.#clock.monotonicMs();
    this.#paused?.pause();
    return this.#paused !== null;
  }

  /** Resumes reading, and charges the pause to the current reply's time budget. */
  end(): void {
    const paused = this.#paused;
    if (paused === null) return;
    this.#wasPaused = true;
    this.#paused = null;
    this.#spentMs += this.#clock.monotonicMs() - this.#sinceMs;
    paused.resume();
  }

  /** Resumes reading and resets the time budget for the next reply. */
  reset(): void {
    this.end();
    this.#spentMs = 0;
    this.#replyBytes = 0;
    this.isCongested = this.#staysCongested;
  }

  /** Resets the state after a connection loss. Switching connections would not help while the server is down. */
  onLost(): void {
    this.reset();
    this.tick(false);
  }

  /**
   * Returns whether reading was paused since the last call, in which case the reply timeout must not apply. Also
   * ends a pause that exceeds the budget. Called on every tick.
   */
  checkPaused(): boolean {
    const isOverBudget =
      this.#paused !== null &&
      this.#spentMs + this.#clock.monotonicMs() - this.#sinceMs >= this.#waitMs;
    if (isOverBudget) this.end();
    const wasPaused = this.#wasPaused || this.#paused !== null;
    this.#wasPaused = false;
    return wasPaused;
  }
}

const WAKE_BATCH_SIZE = 32;

export interface DrainWaiter {
  onBackendDrain(): void;
}

/** Clients that are paused until a backend connection has capacity again. */
export class DrainWaiters {
  readonly #waiting = new Set<DrainWaiter>();

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** Returns `false` if the waiter is already registered. */
  add(waiter: DrainWaiter): boolean {
    if (this.#waiting.has(waiter)) return false;
    this.#waiting.add(waiter);
    return true;
  }

  /**
   * Wakes a limited number of waiters, since waking all at once would overload the connection again.
   * @param again Is flushed at the end of the event loop iteration if waiters remain, and should then call this again.
   */
  wake(loop: DataLoop, again: TurnFlush): void {
    let left = WAKE_BATCH_SIZE;
    for (const waiter of this.#waiting) {
      if (left-- === 0) break;
      this.#waiting.delete(waiter);
      waiter.onBackendDrain();
    }
    if (this.#waiting.size > 0) loop.flushAtTurnEnd(again);
  }
}
