import { Buffer } from 'node:buffer';
import { lengthBytes, LZF, readLength, stringEnd } from './rdb-length.ts';

const LITERALS_MAX = 32;
const EXTENDED_LENGTH = 7;
/** Maximum LZF expansion: three bytes encode at most 264. */
const GROWTH_MAX = 88;

/**
 * A decoded RDB string. For a raw string, `bytes` is the input buffer itself. Integer-encoded and compressed
 * strings get their own buffer.
 */
export class RdbString {
  bytes: Buffer = Buffer.alloc(0);
  start = 0;
  end = 0;

  /** Decodes the complete string in `[at, end)`. Returns false if its compressed data is invalid. */
  read(bytes: Buffer, at: number, end: number): boolean {
    const first = bytes[at]!;
    if (first < 0xc0) {
      this.bytes = bytes;
      this.start = at + lengthBytes(first);
      this.end = end;
      return true;
    }
    const decoded =
      first === LZF ? decompressLzf(bytes, at + 1, end) : Buffer.from(integerText(bytes, at));
    if (decoded === null) return false;
    this.bytes = decoded;
    this.start = 0;
    this.end = decoded.length;
    return true;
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

function integerText(bytes: Buffer, at: number): string {
  const size = 1 << (bytes[at]! & 3);
  return String(bytes.readIntLE(at + 1, size));
}

/** Decompresses LZF, which consists of literal runs and back-references of up to 8 KiB. */
function decompressLzf(bytes: Buffer, at: number, end: number): Buffer | null {
  const second = at + lengthBytes(bytes[at]!);
  const length = readLength(bytes, second, end);
  let from = second + lengthBytes(bytes[second]!);
  if (length > (end - from) * GROWTH_MAX) return null;
  const target = Buffer.allocUnsafeSlow(length);
  let to = 0;
  while (from < end) {
    const control = bytes[from++]!;
    if (control < LITERALS_MAX) {
      const count = control + 1;
      if (from + count > end || to + count > length) return null;
      for (const stop = from + count; from < stop;) target[to++] = bytes[from++]!;
      continue;
    }
    let count = (control >> 5) + 2;
    if (count === EXTENDED_LENGTH + 2) count += bytes[from++]!;
    let source = to - ((control & 0x1f) << 8) - bytes[from++]! - 1;
    if (from > end || source < 0 || to + count > length) return null;
    for (const stop = to + count; to < stop;) target[to++] = target[source++]!;
  }
  return to === length ? target : null;
}
