// A list of keys in 8 bytes each, which clusters store. The fingerprint of a key is the start of the SHA-256 of its
// latin1 string, encoded as UTF-8. A part is a concatenation of fingerprints, in any order.
import { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';

const FINGERPRINT_BYTES = 8;
/** Small enough for any server to accept, and to replicate without a pause. */
const PART_BYTES = 256 * 1024;

/** Collects fingerprints in parts. */
export class FingerprintWriter {
  readonly #parts: Buffer[] = [];
  #last = Buffer.alloc(0);
  #lastBytes = 0;

  get parts(): Buffer[] {
    return [...this.#parts, this.#last.subarray(0, this.#lastBytes)];
  }

  /** Adds a fingerprint, given as two big-endian words. */
  add(high: number, low: number): void {
    if (this.#lastBytes === this.#last.length) {
      if (this.#lastBytes > 0) this.#parts.push(this.#last);
      [this.#last, this.#lastBytes] = [Buffer.allocUnsafe(PART_BYTES), 0];
    }
    this.#lastBytes = this.#last.writeInt32BE(low, this.#last.writeInt32BE(high, this.#lastBytes));
  }
}

/** Looks up keys in the parts of a `FingerprintWriter`. */
export class FingerprintSet {
  readonly #sorted: BigUint64Array;

  constructor(parts: readonly Buffer[]) {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    this.#sorted = new BigUint64Array(bytes / FINGERPRINT_BYTES);
    let index = 0;
    for (const part of parts) {
      for (let at = 0; at < part.length; at += FINGERPRINT_BYTES)
        this.#sorted[index++] = part.readBigUInt64BE(at);
    }
    this.#sorted.sort();
  }

  /** @param key As latin1. */
  has(key: string): boolean {
    const sorted = this.#sorted;
    const fingerprint = BigInt(`0x${hash('sha256', key).slice(0, 2 * FINGERPRINT_BYTES)}`);
    let [low, high] = [0, sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((sorted[middle] ?? 0n) < fingerprint) low = middle + 1;
      else high = middle;
    }
    return sorted[low] === fingerprint;
  }
}
