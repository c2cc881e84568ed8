import { isSharedArrayBuffer } from 'node:util/types';

/** The number of bits in a key's hash. With 1,000 marked keys, 0.4% of the others share a counter with one. */
const KEY_BITS = 18;
/** The number of bits in a server's hash. Each server has two counters, which follow those of the keys. */
const SERVER_BITS = 14;
/** The hashes of keys are below this. */
export const KEY_COUNT: number = 1 << KEY_BITS;
export const COUNTER_COUNT: number = KEY_COUNT + (2 << SERVER_BITS);
/** The odd integer that is nearest to 2^32 divided by the golden ratio (Knuth's multiplicative hashing). */
const MULTIPLIER = 0x9e_37_79_b1 | 0;

/** Holds the key that is being hashed, unless it is longer. */
const SCRATCH = Buffer.allocUnsafeSlow(1024);

/**
 * Allocates the memory of `KeyMarks`. Each counter is followed by the time of its last write.
 * @param isShared False if no other thread uses it, which saves the atomic operations.
 */
export function allocateKeyMarks(isShared = true): Int32Array {
  const length = 2 * COUNTER_COUNT;
  if (!isShared) return new Int32Array(length);
  return new Int32Array(new SharedArrayBuffer(length * Int32Array.BYTES_PER_ELEMENT));
}

/** Returns the numbers that stand for Latin-1 keys in a server's marks and locks. */
export function hashKeys(marks: KeyMarks, keys: readonly string[]): number[] {
  const hashes: number[] = [];
  for (let at = 0; at < keys.length; at++) {
    const key = keys[at]!;
    const bytes = key.length > SCRATCH.length ? Buffer.allocUnsafe(key.length) : SCRATCH;
    for (let i = 0; i < key.length; i++) bytes[i] = key.charCodeAt(i);
    hashes.push(marks.hash(bytes, 0, key.length));
  }
  return hashes;
}

/** Returns a monotonic time that all threads share, in microseconds. It wraps around, so only differences count. */
export function readMicroseconds(): number {
  return (process.uptime() * 1e6) | 0;
}

/**
 * One event loop's view of the marked keys of one server, as a counting Bloom filter with a single hash function. A
 * collision makes an unmarked key look marked, never the reverse. The same name in two databases is one key here.
 *
 * Reading needs no atomic operation: a key is marked before a system call sends its write, and checked after a system
 * call has received a reply that could show that write.
 */
export class KeyMarks {
  readonly server: string;
  /** Stands for the keys of a write that may change any of them. */
  readonly everyKey: number;
  /** Stands for the keys of a read that may see any of them. It counts the event loops that have marks. */
  readonly anyKey: number;
  readonly #counters: Int32Array;
  readonly #isShared: boolean;
  readonly #seed: number;
  /** The number of marks that this event loop has set. */
  #ownCount = 0;

  constructor(memory: Int32Array, server: string) {
    const name = Buffer.from(server);
    this.server = server;
    this.#counters = memory;
    this.#isShared = isSharedArrayBuffer(memory.buffer);
    this.#seed = hashBytes(0, name, 0, name.length);
    this.everyKey = (1 << KEY_BITS) + 2 * (this.#seed >>> (32 - SERVER_BITS));
    this.anyKey = this.everyKey + 1;
  }

  /** Returns the number that stands for the key `bytes[start, end)` in the other methods. */
  hash(bytes: Uint8Array, start: number, end: number): number {
    return hashBytes(this.#seed, bytes, start, end) >>> (32 - KEY_BITS);
  }

  has(key: number): boolean {
    return (this.#counters[2 * key]! | this.#counters[2 * this.everyKey]!) !== 0;
  }

  /** Returns for how many microseconds the key has had no mark. It can be too low, but never too high. */
  measureAgeUs(key: number, nowUs: number): number {
    if (this.has(key)) return 0;
    const own = nowUs - Atomics.load(this.#counters, 2 * key + 1);
    const every = nowUs - Atomics.load(this.#counters, 2 * this.everyKey + 1);
    // Another thread may have stored a time just after `nowUs`. Such a difference is a small negative number.
    return Math.min(Math.abs(own | 0), Math.abs(every | 0));
  }

  /** Marks a key. It stays marked until `remove` has been called as often as this. */
  add(key: number): void {
    if (this.#ownCount++ === 0) Atomics.add(this.#counters, 2 * this.anyKey, 1);
    if (this.#isShared) Atomics.add(this.#counters, 2 * key, 1);
    else this.#counters[2 * key]!++;
  }

  remove(key: number, nowUs: number = readMicroseconds()): void {
    if (this.#isShared) {
      this.#advanceTime(2 * key + 1, nowUs);
      Atomics.sub(this.#counters, 2 * key, 1);
    } else {
      this.#counters[2 * key + 1] = nowUs;
      this.#counters[2 * key]!--;
    }
    if (--this.#ownCount === 0) Atomics.sub(this.#counters, 2 * this.anyKey, 1);
  }

  /** Another thread may have stored a later time since `nowUs` was read. An old one can wrap around, and look later too. */
  #advanceTime(index: number, nowUs: number): void {
    for (;;) {
      const stored = this.#counters[index]!;
      const next = ((stored - nowUs) | 0) > 0 ? readMicroseconds() : nowUs;
      if (Atomics.compareExchange(this.#counters, index, stored, next) === stored) return;
    }
  }
}

/** Hashes four bytes per step. The high bits of the result are the best mixed. */
function hashBytes(seed: number, bytes: Uint8Array, start: number, end: number): number {
  let hash = seed ^ (end - start);
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const word =
      bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    hash = Math.imul(hash ^ word, MULTIPLIER);
    hash ^= hash >>> 15;
  }
  let rest = 0;
  for (; at < end; at++) rest = (rest << 8) | bytes[at]!;
  return Math.imul(hash ^ rest, MULTIPLIER);
}
