/** Returns the time in nanoseconds, from a monotonic clock that all threads share. */
type SharedClock = () => bigint;

const NS_PER_SECOND = 1_000_000_000n;
const NS_PER_MS = 1e6;
/** A thread reserves the commands of 10 ms at a time, so that it rarely touches the shared memory. */
const BATCHES_PER_SECOND = 100;

/**
 * Allocates the memory behind `UserUsage`: a 64-bit time, followed by 32-bit counts of open and half-closed
 * connections.
 */
export function createUsageMemory(): SharedArrayBuffer {
  return new SharedArrayBuffer(16);
}

/**
 * One thread's view of the connections and commands of a user on the whole proxy.
 *
 * Commands are limited by the generic cell rate algorithm, with a burst of one second's worth. Threads reserve
 * batches in turn on a shared timeline, so none can starve another.
 */
export class UserUsage {
  readonly memory: SharedArrayBuffer;
  /** The time until which commands have been reserved, in nanoseconds. */
  readonly #reservedUntil: BigInt64Array;
  /** The number of open connections at index 0, and of half-closed ones at index 1. */
  readonly #connections: Int32Array;
  /** Commands that this thread may run now. */
  #credit = 0;
  /** Commands that this thread may run from `#dueAt` on. */
  #reserved = 0;
  /** A time of the shared clock, in nanoseconds. */
  #dueAt = 0n;
  /** The limit under which the credit was reserved. */
  #perSecond = 0;

  constructor(memory: SharedArrayBuffer) {
    this.memory = memory;
    this.#reservedUntil = new BigInt64Array(memory, 0, 1);
    this.#connections = new Int32Array(memory, 8, 2);
  }

  /**
   * Counts a connection, unless there are already `max` of its kind. 0 means no limit. Returns whether it was counted.
   */
  addConnection(max: number, isHalfClosed = false): boolean {
    const isAllowed = Atomics.add(this.#connections, Number(isHalfClosed), 1) < max || max === 0;
    if (!isAllowed) this.removeConnection(isHalfClosed);
    return isAllowed;
  }

  removeConnection(isHalfClosed = false): void {
    Atomics.sub(this.#connections, Number(isHalfClosed), 1);
  }

  /** Counts a command. Returns `false` if it has to wait. */
  takeCommand(perSecond: number, getNow: SharedClock): boolean {
    if (this.getWaitMs(perSecond, getNow) > 0) return false;
    this.#credit--;
    return true;
  }

  /** Returns the time until this thread may run a command, and reserves the next batch if necessary. */
  getWaitMs(perSecond: number, getNow: SharedClock): number {
    if (perSecond !== this.#perSecond) {
      this.#perSecond = perSecond;
      this.#credit = 0;
      this.#reserved = 0;
    }
    if (this.#credit > 0) return 0;
    const now = getNow();
    if (this.#reserved === 0) this.#reserve(perSecond, now);
    if (this.#dueAt > now) return Math.ceil(Number(this.#dueAt - now) / NS_PER_MS);
    this.#credit = this.#reserved;
    this.#reserved = 0;
    return 0;
  }

  /** Reserves the next batch by advancing the shared time. It tries again if another thread was first. */
  #reserve(perSecond: number, now: bigint): void {
    this.#reserved = Math.ceil(perSecond / BATCHES_PER_SECOND);
    const cost = (BigInt(this.#reserved) * NS_PER_SECOND) / BigInt(perSecond);
    // Unused time counts for at most one second, which limits the burst.
    const earliest = now - NS_PER_SECOND;
    for (;;) {
      const until = Atomics.load(this.#reservedUntil, 0);
      this.#dueAt = (until > earliest ? until : earliest) + cost;
      if (Atomics.compareExchange(this.#reservedUntil, 0, until, this.#dueAt) === until) return;
    }
  }
}
