// One event loop's copy of the locks that transactions across shards hold. The first event loop grants them (see
// `commands/atomic/holds.ts`), and a lock counts as held once every event loop has added it here and has drained the
// commands that it forbids.
//
// Invariant: no command that a lock forbids is written to its server, except by the holder. `backend/lock-rules.ts` says
// which those are, and `backend/connection-locks.ts` enforces it.
import { Buffer } from 'node:buffer';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { COUNTER_COUNT, hashKeys, type KeyMarks } from './key-marks.ts';

/** Stands for all databases of a server. */
export const ANY_DATABASE = -1;
/** A lock that lasts this long may be waiting for a failover. */
export const STALE_MS = 200;

/** What a transaction locks on one server. */
export interface LockScope {
  /** As Latin-1. */
  readonly keys: readonly string[];
  /** The client's database, or `ANY_DATABASE`. */
  readonly database: number;
  /** True if it covers every key of every database. */
  readonly isWholeShard: boolean;
}

export class KeyLock {
  readonly server: NodeAddress;
  readonly marks: KeyMarks;
  readonly scope: LockScope;
  readonly hashes: readonly number[];
  /** The `DataLoop.runningMs` at which it was added. */
  readonly sinceMs: number;
  isHeld = true;
  waiters: (() => void)[] = [];
  #names: Set<string> | null = null;

  constructor(server: NodeAddress, marks: KeyMarks, scope: LockScope, sinceMs: number) {
    this.server = server;
    this.marks = marks;
    this.scope = scope;
    this.hashes = hashKeys(marks, scope.keys);
    this.sinceMs = sinceMs;
  }

  isInDatabase(database: number): boolean {
    const { database: own, isWholeShard } = this.scope;
    return isWholeShard || own === database || own === ANY_DATABASE || database === ANY_DATABASE;
  }

  hasKey(key: string): boolean {
    return this.scope.isWholeShard || (this.#names ??= new Set(this.scope.keys)).has(key);
  }
}

export class KeyLocks {
  /** The memory from `allocateKeyMarks`, which all event loops share. */
  readonly memory: Int32Array;
  hasAny = false;
  /** Makes the first event loop grant no further lock on a server until the present ones have ended. */
  requestPause: (server: NodeAddress) => void = () => undefined;
  /** By the number that the first event loop has given them, oldest first. */
  readonly #locks = new Map<number, KeyLock>();
  /** Counts the locks of each hash, so that most keys are found free without their names. */
  readonly #counters = new Int32Array(COUNTER_COUNT);
  /** Those that wait for something other than one lock. */
  #waiters: (() => void)[] = [];

  constructor(memory: Int32Array) {
    this.memory = memory;
  }

  get hasWaiters(): boolean {
    return this.hasAny || this.#waiters.length > 0;
  }

  /** False if no lock forbids an access with this hash, which can also be the server's `everyKey` or `anyKey`. */
  mayForbid({ everyKey, anyKey }: KeyMarks, hash: number): boolean {
    return (
      this.#counters[hash === everyKey ? anyKey : hash] !== 0 || this.#counters[everyKey] !== 0
    );
  }

  /** False if no lock covers all keys of the server. */
  hasWholeShard({ everyKey }: KeyMarks): boolean {
    return this.#counters[everyKey] !== 0;
  }

  /** Returns the lock of the key `bytes[start, end)`. It allocates nothing for most free keys. */
  findKey(
    marks: KeyMarks,
    database: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): KeyLock | null {
    if (!this.mayForbid(marks, marks.hash(bytes, start, end))) return null;
    const key = bytes.toString('latin1', start, end);
    return this.#find(marks, database, (lock) => lock.hasKey(key));
  }

  /** Like `findKey`, for the first of several keys that is locked. */
  findKeys(marks: KeyMarks, database: number, keys: readonly string[]): KeyLock | null {
    for (const key of this.hasAny ? keys : []) {
      const lock = this.findKey(marks, database, Buffer.from(key, 'latin1'), 0, key.length);
      if (lock !== null) return lock;
    }
    return null;
  }

  /** Returns the oldest lock in a database of a server. */
  findAny(marks: KeyMarks, database: number): KeyLock | null {
    return this.mayForbid(marks, marks.anyKey) ? this.#find(marks, database, () => true) : null;
  }

  #find(marks: KeyMarks, database: number, matches: (lock: KeyLock) => boolean): KeyLock | null {
    for (const lock of this.#locks.values())
      if (lock.server === marks.server && lock.isInDatabase(database) && matches(lock)) return lock;
    return null;
  }

  list(): KeyLock[] {
    return [...this.#locks.values()];
  }

  add(number: number, lock: KeyLock): void {
    this.#locks.set(number, lock);
    this.#count(lock, 1);
  }

  /** Ends a lock, and resumes what has waited for it. */
  remove(number: number): void {
    const lock = this.#locks.get(number);
    if (lock === undefined) return;
    this.#locks.delete(number);
    lock.isHeld = false;
    this.#count(lock, -1);
    for (const callback of lock.waiters.splice(0)) callback();
  }

  #count({ marks, scope, hashes }: KeyLock, change: 1 | -1): void {
    for (const hash of hashes) this.#countHash(hash, change);
    this.#countHash(marks.anyKey, change);
    if (scope.isWholeShard) this.#countHash(marks.everyKey, change);
    this.hasAny = this.#locks.size > 0;
  }

  #countHash(hash: number, change: 1 | -1): void {
    this.#counters[hash] = (this.#counters[hash] ?? 0) + change;
  }

  /** Calls `callback` when the lock ends, or at the next `wake`. */
  wait(lock: KeyLock | null, callback: () => void): void {
    (lock?.isHeld === true ? lock.waiters : this.#waiters).push(callback);
  }

  /** Resumes everything that waits, so that it sees a new routing table or its time limit. */
  wake(): void {
    if (!this.hasWaiters) return;
    const lists = [this.#waiters, ...this.list().map(({ waiters }) => waiters)];
    for (const callback of lists.flatMap((waiters) => waiters.splice(0))) callback();
  }
}
