import { Buffer } from 'node:buffer';
import { corruptSnapshot } from './errors.ts';
import type { RdbEntry } from './rdb-entry.ts';
import { ITEM } from './rdb-format.ts';
import { lengthBytes, readLength, stringEnd } from './rdb-length.ts';
import { copyString } from './rdb-string.ts';

/**
 * The kind of metadata that was read:
 * - `field`: an auxiliary field, in `fieldName` and `fieldValue`.
 * - `function`: the source of a function library, in `library`.
 * - `database`: the sizes of the next database, in `keyCount` and `expiringCount`.
 */
export type MetadataKind = 'field' | 'function' | 'database';

/** Decodes the RDB items that are not keys. Attributes of the next key are stored in the entry. */
export class SnapshotMetadata {
  fieldName = '';
  fieldValue = '';
  library: Buffer = Buffer.alloc(0);
  keyCount = 0;
  expiringCount = 0;
  readonly #entry: RdbEntry;

  constructor(entry: RdbEntry) {
    this.#entry = entry;
  }

  /** Decodes the item with opcode `code`. Its complete payload must be at `at`. */
  readItem(code: number, bytes: Buffer, at: number): MetadataKind | null {
    const entry = this.#entry;
    const end = bytes.length;
    switch (code) {
      case ITEM.expiresMs:
        entry.expiresAt = readTime(bytes, at);
        return null;
      case ITEM.expiresSeconds:
        entry.expiresAt = readInt32(bytes, at) * 1000;
        return null;
      case ITEM.idle:
        entry.idleSeconds = readLength(bytes, at, end);
        return null;
      case ITEM.frequency:
        entry.frequency = bytes[at]!;
        return null;
      case ITEM.database:
        entry.database = readLength(bytes, at, end);
        return null;
      case ITEM.sizes:
        this.keyCount = readLength(bytes, at, end);
        this.expiringCount = readLength(bytes, at + lengthBytes(bytes[at]!), end);
        return 'database';
      case ITEM.function:
        this.library = readString(bytes, at);
        return 'function';
      case ITEM.field:
        this.fieldName = readString(bytes, at).toString();
        this.fieldValue = readString(bytes, stringEnd(bytes, at, end)).toString();
        return 'field';
      default:
        return null;
    }
  }
}

/** Reads a 64-bit little-endian timestamp in milliseconds, clamped to the largest safe integer. */
export function readTime(bytes: Uint8Array, at: number): number {
  const time = readInt32(bytes, at + 4) * 2 ** 32 + (readInt32(bytes, at) >>> 0);
  return time < Number.MAX_SAFE_INTEGER ? time : Number.MAX_SAFE_INTEGER;
}

/** Faster than `Buffer#readInt32LE`, which validates its arguments. */
export function readInt32(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}

function readString(bytes: Buffer, at: number): Buffer {
  const text = copyString(bytes, at);
  if (text === null) throw corruptSnapshot('a string has invalid LZF data');
  return text;
}
