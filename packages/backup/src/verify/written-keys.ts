import { isNoopWrite } from '@undermoon/migration/internal';
import type { ReplicatedCommand } from '@undermoon/replication-stream';

const BITS = 2 ** 25;
/** Only the ends of a long argument are hashed. */
const END_BYTES = 64;
const REPLACES_DATABASE = /^(?:FLUSHALL|FLUSHDB|SWAPDB)$/i;

/**
 * A Bloom filter of the keys that a replication stream may have written. Every argument counts as a key in every
 * database, so that it needs to know no commands. It errs only towards "written".
 */
export class WrittenKeys {
  /** True after a write that names no keys. */
  isEverything = false;
  readonly #bits = new Uint8Array(BITS / 8);

  add({ kind, bytes, start, end, argc, argStart, argEnd }: ReplicatedCommand): void {
    if (kind !== 'write' || isNoopWrite(bytes, start, end)) return;
    if (argc <= 3 && REPLACES_DATABASE.test(bytes.toString('latin1', argStart[0], argEnd[0])))
      this.isEverything = true;
    for (let i = 1; i < argc; i++) {
      const bit = findBit(bytes, argStart[i] ?? 0, argEnd[i] ?? 0);
      this.#bits[bit >> 3] = (this.#bits[bit >> 3] ?? 0) | (1 << (bit & 7));
    }
  }

  has(key: Uint8Array): boolean {
    const bit = findBit(key, 0, key.length);
    return this.isEverything || ((this.#bits[bit >> 3] ?? 0) & (1 << (bit & 7))) !== 0;
  }
}

/** FNV-1a. */
function findBit(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x81_1c_9d_c5;
  for (let at = start; at < end; at++) {
    if (at === start + END_BYTES) at = Math.max(at, end - END_BYTES);
    hash = Math.imul(hash ^ (bytes[at] ?? 0), 0x01_00_01_93);
  }
  return (hash >>> 0) % BITS;
}
