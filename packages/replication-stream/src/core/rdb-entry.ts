import { Buffer } from 'node:buffer';
import { Crc64 } from './crc64.ts';
import { STEP, type RdbType, type ValueKind } from './rdb-format.ts';
import { lengthBytes, SPECIAL } from './rdb-length.ts';
import { measureString, RdbString } from './rdb-string.ts';
import { ValueWalker } from './value-walker.ts';

/** A DUMP payload ends with a 2-byte RDB version and an 8-byte checksum. */
const FOOTER_BYTES = 10;
/** Where the header of a packed value has its number of strings, by RDB type. */
const COUNT_FIELDS: Readonly<Record<number, { at: number; size: number }>> = {
  11: { at: 4, size: 4 },
  12: { at: 8, size: 2 },
  13: { at: 8, size: 2 },
  16: { at: 4, size: 2 },
  17: { at: 4, size: 2 },
  20: { at: 4, size: 2 },
};
const VERSION_BYTES = 2;

/** Up to this size, a loop copies faster than `copy`. */
const LOOP_COPY_BYTES_MAX = 64;

const sum = new Crc64();

/**
 * One key of a snapshot. The stream reuses a single instance, so the entry and its buffers are valid only until the
 * handler returns. Copy anything that you need for longer.
 */
export class RdbEntry {
  /** The number of the key's database. */
  database = 0;
  kind: ValueKind = 'string';
  /** Expiry time in Unix milliseconds, or -1 if the key does not expire. */
  expiresAt = -1;
  /** Idle time if the server uses an LRU eviction policy, otherwise -1. */
  idleSeconds = -1;
  /** Access frequency counter (0 to 255) if the server uses an LFU eviction policy, otherwise -1. */
  frequency = -1;

  /** The key is `keyBytes[keyStart, keyEnd)`. */
  keyBytes: Buffer = Buffer.alloc(0);
  keyStart = 0;
  keyEnd = 0;

  /** The RDB-encoded value, or the current part of it, is `valueBytes[valueStart, valueEnd)`. */
  valueBytes: Buffer = Buffer.alloc(0);
  valueStart = 0;
  valueEnd = 0;
  /** True if these bytes start the value. */
  isFirst = true;
  /** True if these bytes end the value. */
  isLast = true;

  /** The RDB type of the value, which is the first byte of its DUMP payload. */
  type = 0;
  /** The RDB version that introduced this type. */
  typeSince = 0;
  #steps: Int32Array | null = null;
  readonly #decoded = new RdbString();

  /** Returns a copy of the key. */
  key(): Buffer {
    return Buffer.from(this.keyBytes.subarray(this.keyStart, this.keyEnd));
  }

  /** Returns a decompressed copy of a string value, or `null` for other types and for parts. */
  string(): Buffer | null {
    const text = this.#decode(new RdbString());
    return text && Buffer.from(text.bytes.subarray(text.start, text.end));
  }

  /**
   * Like `string`, but without a copy: the value is `bytes[start, end)`. The result is valid only until the next call of a
   * method of this entry.
   */
  borrowString(): { readonly bytes: Buffer; readonly start: number; readonly end: number } | null {
    return this.#decode(this.#decoded);
  }

  #decode(decoded: RdbString): RdbString | null {
    if (this.type !== 0 || !this.isFirst || !this.isLast) return null;
    return decoded.read(this.valueBytes, this.valueStart, this.valueEnd) ? decoded : null;
  }

  /** The uncompressed size of a whole value that is stored as one string, as a listpack is too. Otherwise -1. */
  get stringBytes(): number {
    const steps = this.#steps;
    const isOneString = steps?.length === 2 && steps[0] === STEP.string;
    if (!isOneString || !this.isFirst || !this.isLast) return -1;
    return measureString(this.valueBytes, this.valueStart, this.valueEnd);
  }

  /** The offset in `valueBytes` of a whole string that is stored as it is, up to `valueEnd`. Otherwise -1. */
  get plainStringStart(): number {
    const first = this.valueBytes[this.valueStart]!;
    const isPlain = this.type === 0 && this.isFirst && this.isLast && first < SPECIAL;
    return isPlain ? this.valueStart + lengthBytes(first) : -1;
  }

  /**
   * Builds a DUMP payload that RESTORE accepts on any server that supports the type, even one older than the
   * source. Throws `RangeError` for a part of a value.
   */
  dump(): Buffer {
    const payload = Buffer.allocUnsafe(this.dumpBytes);
    this.writeDump(payload, 0);
    return payload;
  }

  /**
   * Reports the uncompressed and the encoded size of each string of a whole value, such as a member or a listpack.
   * Throws `RangeError` for a part of a value.
   */
  // Cold path: only the plan of an import measures values.
  measureStrings(onString: (bytes: number, encodedBytes: number) => void): void {
    if (!this.isFirst || !this.isLast || this.#steps === null)
      throw new RangeError('cannot measure part of a value');
    const bytes = this.valueBytes;
    const walker = new ValueWalker(Infinity, (at, end) =>
      onString(measureString(bytes, at, end), end - at),
    );
    walker.begin(this.#steps);
    walker.walk(bytes, this.valueStart, this.valueEnd);
  }

  /** Reads the number of strings from the header of a whole intset, ziplist or listpack value. Returns 0 for others. */
  // Cold path: only the plan of an import measures values.
  countPackedStrings(): number {
    const field = COUNT_FIELDS[this.type];
    if (field === undefined) return 0;
    const decoded = this.#decoded;
    const at = decoded.read(this.valueBytes, this.valueStart, this.valueEnd)
      ? decoded.start + field.at
      : Infinity;
    return at + field.size > decoded.end ? 0 : decoded.bytes.readUIntLE(at, field.size);
  }

  /** The size of the payload that `dump` returns. */
  get dumpBytes(): number {
    return 1 + this.valueEnd - this.valueStart + FOOTER_BYTES;
  }

  /** Writes the DUMP payload to `target` at `at` and returns the offset after it. */
  writeDump(target: Buffer, at: number): number {
    if (!this.isFirst || !this.isLast)
      throw new RangeError('cannot build a DUMP payload from part of a value');
    target[at] = this.type;
    const { valueBytes, valueStart, valueEnd } = this;
    const footer = at + 1 + valueEnd - valueStart;
    if (valueEnd - valueStart > LOOP_COPY_BYTES_MAX) {
      valueBytes.copy(target, at + 1, valueStart, valueEnd);
    } else {
      for (let from = valueStart, to = at + 1; from < valueEnd;) target[to++] = valueBytes[from++]!;
    }
    target[footer] = this.typeSince;
    target[footer + 1] = 0;
    sum.reset();
    sum.update(target, at, footer + VERSION_BYTES);
    sum.write(target, footer + VERSION_BYTES);
    return footer + FOOTER_BYTES;
  }

  /** Sets the RDB type and the fields derived from it. @internal */
  setType(type: number, { kind, since, steps }: RdbType): void {
    this.#steps = steps;
    this.type = type;
    this.typeSince = since;
    this.kind = kind;
  }

  /** @internal */
  setKey(key: RdbString): void {
    this.keyBytes = key.bytes;
    this.keyStart = key.start;
    this.keyEnd = key.end;
  }

  /** Copies the key, so that it stays valid when the input buffer is reused. @internal */
  keepKey(): void {
    this.keyBytes = this.key();
    this.keyStart = 0;
    this.keyEnd = this.keyBytes.length;
  }

  /** @internal */
  setValue(bytes: Buffer, start: number, end: number): void {
    this.valueBytes = bytes;
    this.valueStart = start;
    this.valueEnd = end;
  }
}

/**
 * Computes the footer of a DUMP payload for a value that arrives in parts. Call `update` with each part. The
 * payload is the type byte, the parts, and then the result of `footer`.
 */
export class DumpFooter {
  readonly #sum = new Crc64();

  /** Adds a part to the checksum. The first part of a value resets it. */
  update(entry: RdbEntry): void {
    if (entry.isFirst) {
      this.#sum.reset();
      this.#sum.update(Uint8Array.of(entry.type), 0, 1);
    }
    this.#sum.update(entry.valueBytes, entry.valueStart, entry.valueEnd);
  }

  /** Returns the last 10 bytes of the payload. Call it after the last part. */
  footer(entry: RdbEntry): Buffer {
    const footer = Buffer.from([entry.typeSince, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    this.#sum.update(footer, 0, VERSION_BYTES);
    this.#sum.write(footer, VERSION_BYTES);
    return footer;
  }
}
