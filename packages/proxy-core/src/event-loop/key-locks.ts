// The keys that transactions across shards have locked, in memory that all threads share. Only the first event loop
// sets them (see `commands/atomic/lock-table.ts`).
//
// Invariant: no command that names a locked key is written to its server, except by the holder. Each connection checks
// that as it writes a batch. The holder then waits for the commands that were written before. Dispatch checks too, so
// that one client waits rather than a connection that many share.
import { MARKS_LENGTH } from './key-marks.ts';

/** Added to the counter of a key whose lock has lasted so long that a shard may be down. */
const STALE = 1 << 20;

/** One event loop's view of the locks. Keys are hashes of `KeyMarks`, so a collision makes a free key look locked. */
export class KeyLocks {
  /** The memory from `allocateKeyMarks`. */
  readonly memory: Int32Array;
  /** The number of locks, followed by a counter for each hash. */
  readonly #counters: Int32Array;
  #waiters: (() => void)[] = [];

  constructor(memory: Int32Array) {
    this.memory = memory;
    this.#counters = memory.subarray(MARKS_LENGTH);
  }

  get hasAny(): boolean {
    return this.#counters[0] !== 0;
  }

  get hasWaiters(): boolean {
    return this.#waiters.length > 0;
  }

  has(key: number): boolean {
    return this.#counters[key + 1] !== 0;
  }

  isStale(key: number): boolean {
    return (this.#counters[key + 1] ?? 0) >= STALE;
  }

  /** Locks keys, or with -1 unlocks them. */
  change(keys: readonly number[], sign: 1 | -1): void {
    for (const key of keys) Atomics.add(this.#counters, key + 1, sign);
    Atomics.add(this.#counters, 0, sign);
  }

  changeStale(keys: readonly number[], sign: 1 | -1): void {
    for (const key of new Set(keys)) Atomics.add(this.#counters, key + 1, sign * STALE);
  }

  /** Calls `callback` at the next `wake`. The key may still be locked then. */
  wait(callback: () => void): void {
    this.#waiters.push(callback);
  }

  /** Called after every release, and on every tick. */
  wake(): void {
    if (this.#waiters.length === 0) return;
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const callback of waiters) callback();
  }
}
