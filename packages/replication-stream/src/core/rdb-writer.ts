import { Buffer } from 'node:buffer';
import { Crc64 } from './crc64.ts';
import type { RdbEntry } from './rdb-entry.ts';
import { ITEM, VALKEY_VERSION_MIN } from './rdb-format.ts';
import { LENGTH_32 } from './rdb-length.ts';

const BUFFER_BYTES = 1024 * 1024;
/** Room for the database, the expiry time, the type and the length of a key. */
const HEAD_BYTES_MAX = 32;
const CHECKSUM_BYTES = 8;

/** Builds an RDB file from the entries of snapshots, without decoding their values. */
export class RdbWriter {
  readonly #onBytes: (bytes: Buffer) => void;
  readonly #sum = new Crc64();
  #bytes = Buffer.allocUnsafe(BUFFER_BYTES);
  #end: number;
  #database = -1;

  /**
   * @param version The RDB version of the server that the entries come from.
   * @param onBytes Receives the file in chunks of about 1 MiB, and owns them.
   */
  constructor(version: number, onBytes: (bytes: Buffer) => void) {
    this.#onBytes = onBytes;
    const product = version >= VALKEY_VERSION_MIN ? 'VALKEY' : 'REDIS0';
    this.#end = this.#bytes.write(product + `${version}`.padStart(3, '0'));
  }

  /** Adds the source of a function library. */
  writeFunction(library: Buffer): void {
    this.#reserve(HEAD_BYTES_MAX + library.length);
    this.#writeItem(ITEM.function, library.length);
    this.#end += library.copy(this.#bytes, this.#end);
  }

  /** Starts a key with the type of `entry`. `key` is latin1, and `expiresAt` is Unix milliseconds or -1. */
  writeKey(entry: Pick<RdbEntry, 'type'>, database: number, key: string, expiresAt: number): void {
    this.#writeHead(entry.type, database, key.length, expiresAt);
    // For short strings, a loop is faster than `write`.
    for (let i = 0; i < key.length; i++) this.#bytes[this.#end++] = key.charCodeAt(i);
  }

  /** Like `writeKey`, with the name of `entry`. */
  copyKey(
    { type, keyBytes, keyStart, keyEnd }: RdbEntry,
    database: number,
    expiresAt: number,
  ): void {
    this.#writeHead(type, database, keyEnd - keyStart, expiresAt);
    const bytes = this.#bytes;
    let to = this.#end;
    for (let from = keyStart; from < keyEnd;) bytes[to++] = keyBytes[from++] ?? 0;
    this.#end = to;
  }

  #writeHead(type: number, database: number, keyLength: number, expiresAt: number): void {
    this.#reserve(HEAD_BYTES_MAX + keyLength);
    if (database !== this.#database) this.#writeItem(ITEM.database, database);
    this.#database = database;
    if (expiresAt !== -1) {
      this.#bytes[this.#end] = ITEM.expiresMs;
      this.#bytes.writeUInt32LE(expiresAt >>> 0, this.#end + 1);
      // Rounding must not push the largest possible time into the sign bit.
      const high = Math.min(Math.floor(expiresAt / 2 ** 32), 2 ** 31 - 1);
      this.#end = this.#bytes.writeInt32LE(high, this.#end + 5);
    }
    this.#writeItem(type, keyLength);
  }

  /** Adds the value of the last key, or its next part. */
  writeValue({
    valueBytes,
    valueStart,
    valueEnd,
  }: Pick<RdbEntry, 'valueBytes' | 'valueStart' | 'valueEnd'>): void {
    this.#reserve(valueEnd - valueStart);
    this.#end += valueBytes.copy(this.#bytes, this.#end, valueStart, valueEnd);
  }

  /** Ends the file with its checksum. */
  end(): void {
    this.#reserve(1 + CHECKSUM_BYTES);
    this.#bytes[this.#end++] = ITEM.end;
    this.#sum.update(this.#bytes, 0, this.#end);
    this.#sum.write(this.#bytes, this.#end);
    this.#onBytes(this.#bytes.subarray(0, this.#end + CHECKSUM_BYTES));
  }

  /** Writes a type or an opcode, followed by a length. */
  #writeItem(code: number, length: number): void {
    this.#bytes[this.#end++] = code;
    this.#bytes[this.#end++] = length < 0x40 ? length : LENGTH_32;
    if (length >= 0x40) this.#end = this.#bytes.writeUInt32BE(length, this.#end);
  }

  #reserve(size: number): void {
    if (this.#end + size <= this.#bytes.length) return;
    const full = this.#bytes.subarray(0, this.#end);
    this.#sum.update(full, 0, full.length);
    this.#bytes = Buffer.allocUnsafe(Math.max(size, BUFFER_BYTES));
    this.#end = 0;
    this.#onBytes(full);
  }
}
