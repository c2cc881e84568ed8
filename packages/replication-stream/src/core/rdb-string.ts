import { Buffer } from 'node:buffer';
import { lengthBytes, LZF, readLength, stringEnd } from './rdb-length.ts';

const LITERALS_MAX = 32;
const EXTENDED_LENGTH = 7;
/** Maximum LZF expansion: three bytes encode at most 264. */
const GROWTH_MAX = 88;
/** A buffer up to this size is used again for the next string. */
const KEPT_BYTES_MAX = 64 * 1024;
/** The length of the lowest 32-bit integer. */
const INTEGER_BYTES_MAX = 11;

/**
 * A decoded RDB string. For a raw string, `bytes` is the input buffer itself. Integer-encoded and compressed
 * strings are decoded into a buffer that the next `read` overwrites.
 */
export class RdbString {
  bytes: Buffer = Buffer.alloc(0);
  start = 0;
  end = 0;
  #kept: Buffer = this.bytes;

  /** Decodes the complete string in `[at, end)`. Returns false if its compressed data is invalid. */
  read(bytes: Buffer, at: number, end: number): boolean {
    const first = bytes[at]!;
    if (first < 0xc0) {
      this.bytes = bytes;
      this.start = at + lengthBytes(first);
      this.end = end;
      return true;
    }
    if (first !== LZF) {
      this.#allocate(INTEGER_BYTES_MAX);
      const text = `${bytes.readIntLE(at + 1, 1 << (first & 3))}`;
      for (let i = 0; i < text.length; i++) this.bytes[i] = text.charCodeAt(i);
      this.end = text.length;
      return true;
    }
    const second = at + 1 + lengthBytes(bytes[at + 1]!);
    const length = readLength(bytes, second, end);
    const from = second + lengthBytes(bytes[second]!);
    if (length > (end - from) * GROWTH_MAX) return false;
    this.#allocate(length);
    return decompressLzf(bytes, from, end, this.bytes, length);
  }

  #allocate(length: number): void {
    this.bytes = length <= this.#kept.length ? this.#kept : Buffer.allocUnsafeSlow(length);
    if (length <= KEPT_BYTES_MAX) this.#kept = this.bytes;
    this.start = 0;
    this.end = length;
  }

  /** Returns a copy that outlives the input buffer. */
  copy(): Buffer {
    return Buffer.from(this.bytes.subarray(this.start, this.end));
  }
}

/** Returns a copy of the complete string at `at`, or `null` if its compressed data is invalid. */
export function copyString(bytes: Buffer, at: number): Buffer | null {
  const text = new RdbString();
  return text.read(bytes, at, stringEnd(bytes, at, bytes.length)) ? text.copy() : null;
}

/** Returns the uncompressed size of the complete string in `[at, end)`. That of an integer is its encoded size. */
export function measureString(bytes: Uint8Array, at: number, end: number): number {
  return bytes[at] === LZF
    ? readLength(bytes, at + 1 + lengthBytes(bytes[at + 1]!), end)
    : end - at - lengthBytes(bytes[at]!);
}

/** Decompresses LZF, which consists of literal runs and back-references of up to 8 KiB. */
function decompressLzf(
  bytes: Buffer,
  start: number,
  end: number,
  target: Buffer,
  length: number,
): boolean {
  let from = start;
  let to = 0;
  while (from < end) {
    const control = bytes[from++]!;
    if (control < LITERALS_MAX) {
      const count = control + 1;
      if (from + count > end || to + count > length) return false;
      for (const stop = from + count; from < stop;) target[to++] = bytes[from++]!;
      continue;
    }
    let count = (control >> 5) + 2;
    if (count === EXTENDED_LENGTH + 2) count += bytes[from++]!;
    let source = to - ((control & 0x1f) << 8) - bytes[from++]! - 1;
    if (from > end || source < 0 || to + count > length) return false;
    for (const stop = to + count; to < stop;) target[to++] = target[source++]!;
  }
  return to === length;
}
