import { Buffer } from 'node:buffer';
import { isInstance } from '@undermoon/runtime';
import { Crc64 } from './crc64.ts';
import type { RdbEntry } from './rdb-entry.ts';
import { REDIS_TYPES, VALKEY_TYPES } from './rdb-format.ts';
import { lengthBytes, readLength, stringEnd } from './rdb-length.ts';
import { copyString, measureString } from './rdb-string.ts';

/** The result of `convertDump`: a payload for RESTORE, or what the value has that the server cannot represent. */
export type DumpConversion = { readonly payload: Buffer } | { readonly unsupported: string };

const FOOTER_BYTES = 10;
const TIME_BYTES = 8;
const STREAM_ID_BYTES = 16;
/** RDB versions: Redis 7.0, the last one that Valkey shares, the first with field TTLs, and Valkey's first own. */
const VERSION = { redis7: 10, shared: 11, fieldExpiry: 12, valkey: 80 } as const;
const TYPE = {
  set: 2,
  hash: 4,
  quicklist: 18,
  setListpack: 20,
  valkeyExpiringHash: 22,
  expiringHash: 24,
  expiringHashListpack: 25,
} as const;
/** The RDB types of the stream formats 1 to 5. */
const STREAM_TYPES: readonly number[] = [15, 19, 21, 26, 27];
/** The RDB types whose value is one listpack. */
const LISTPACK_TYPES: readonly number[] = [16, 17, 20, 23, 25];
/** The other kind of list node is a single large element. */
export const PACKED_NODE = 2;
const PADDED_SIZE_MIN = 2 ** 14 - 1;
/** Redis stores field TTLs in 48 bits. */
const FIELD_EXPIRY_MAX = 2n ** 48n - 1n;

interface HashField {
  /** The name and the value, as RDB strings. */
  readonly pair: Buffer;
  /** Unix milliseconds, or 0 if the field does not expire. */
  readonly expiresAt: bigint;
}

/**
 * Converts a DUMP payload for a server of another version or product, such as from Redis 8 to Valkey. A payload that
 * the server accepts is returned as it is. Only stream metadata that the server has no use for is dropped: the IDMP
 * settings of a stream without producers, and before Redis 7.2 the active time of consumers.
 *
 * @param payload The reply to DUMP. It is trusted: its checksum is not verified.
 * @param rdbVersion The RDB version of the server that will run RESTORE, as in the footer of its own payloads.
 * @param isListpackPadded True if that server writes one more byte after a listpack element of exactly 2^14 - 1,
 * 2^21 - 1 or 2^28 - 1 bytes. Redis 7.0 does, but Redis 8.8 and Valkey 9.1 do not. The RDB version does not show it, and
 * a server crashes when it reads the other form. Default: such elements are not changed.
 */
export function convertDump(
  payload: Buffer,
  rdbVersion: number,
  isListpackPadded?: boolean,
): DumpConversion {
  try {
    const converted = convertPayload(payload, rdbVersion);
    if (isListpackPadded === undefined || !('payload' in converted)) return converted;
    return convertListpacks(converted.payload, isListpackPadded);
  } catch (error) {
    // Thrown by a read past the end, and by BigInt for a time that is not a number.
    if (!(isInstance(error, RangeError) || isInstance(error, SyntaxError))) throw error;
    return { unsupported: 'a malformed value' };
  }
}

/** Checks whether `convertDump` could change or reject the payload of a whole value, without building that payload. */
export function mayNeedConversion(entry: RdbEntry, rdbVersion: number): boolean {
  const { type, typeSince } = entry;
  if (!canRead(rdbVersion, typeSince)) return true;
  if (!hasListpackNodes(type) && !LISTPACK_TYPES.includes(type)) return false;
  const { stringBytes } = entry;
  return stringBytes === -1 ? hasLargeString(entry) : stringBytes >= PADDED_SIZE_MIN;
}

function hasLargeString(entry: RdbEntry): boolean {
  let largest = 0;
  entry.measureStrings((bytes) => (largest = Math.max(largest, bytes)));
  return largest >= PADDED_SIZE_MIN;
}

function hasListpackNodes(type: number): boolean {
  return type === TYPE.quicklist || STREAM_TYPES.includes(type);
}

function convertPayload(payload: Buffer, rdbVersion: number): DumpConversion {
  const valueEnd = payload.length - FOOTER_BYTES;
  const version = payload.readUInt16LE(valueEnd);
  if (canRead(rdbVersion, version)) return { payload };
  const type = payload[0] ?? 0;
  const isValkey = version >= VERSION.valkey;
  const known = (isValkey ? VALKEY_TYPES : REDIS_TYPES)[type];
  if (known === undefined) return { unsupported: `a value of the unknown RDB type ${type}` };
  const value = payload.subarray(1, valueEnd);
  if (canRead(rdbVersion, known.since)) return buildPayload(type, [value], known.since);
  const reader = new ValueReader(value);
  if (type === TYPE.setListpack) {
    const members = reader.listpack().map(encodeString);
    return buildPayload(TYPE.set, [encodeLength(members.length), ...members], rdbVersion);
  }
  if (known.kind === 'stream' && rdbVersion >= VERSION.redis7)
    return convertStream(reader, STREAM_TYPES.indexOf(type) + 1, rdbVersion);
  if (isValkey && type === TYPE.valkeyExpiringHash)
    return buildHash(readValkeyHash(reader), rdbVersion);
  if (type === TYPE.expiringHash) return buildHash(readRedisHash(reader), rdbVersion);
  if (type === TYPE.expiringHashListpack) return buildHash(readListpackHash(reader), rdbVersion);
  return { unsupported: `a value of the type ${known.kind} in RDB version ${known.since}` };
}

/** Rewrites the listpacks of a payload that have an element with the wrong padding. */
function convertListpacks(payload: Buffer, isPadded: boolean): DumpConversion {
  const type = payload[0] ?? 0;
  const isStream = STREAM_TYPES.includes(type);
  const hasNodes = hasListpackNodes(type);
  if (!hasNodes && !LISTPACK_TYPES.includes(type)) return { payload };
  const value = payload.subarray(1, -FOOTER_BYTES);
  const reader = new ValueReader(value);
  const parts: Buffer[] = [];
  let unchangedFrom = 0;
  if (type === TYPE.expiringHashListpack) reader.fixed(TIME_BYTES);
  for (let left = hasNodes ? reader.length() : 1; left > 0; left--) {
    if (isStream) reader.strings(1);
    const isListpack = type !== TYPE.quicklist || reader.length() === PACKED_NODE;
    const start = reader.at;
    const encoded = reader.strings(1);
    const listpack = isListpack ? padListpack(encoded, isPadded) : null;
    if (listpack === null) continue;
    parts.push(value.subarray(unchangedFrom, start), encodeString(listpack));
    unchangedFrom = reader.at;
  }
  if (parts.length === 0) return { payload };
  const version = payload.readUInt16LE(payload.length - FOOTER_BYTES);
  return buildPayload(type, [...parts, value.subarray(unchangedFrom)], version);
}

/** Takes a listpack as an RDB string. Returns the listpack with the given padding, or `null` if it has that already. */
function padListpack(encoded: Buffer, isPadded: boolean): Buffer | null {
  if (measureString(encoded, 0, encoded.length) < PADDED_SIZE_MIN) return null;
  const bytes = decodeString(encoded);
  const parts: Buffer[] = [];
  let unchangedFrom = 0;
  for (const { size, sizeAt, end } of readListpack(bytes)) {
    const groups = countGroups(size);
    const isAmbiguous = size >= PADDED_SIZE_MIN && size === 2 ** (7 * groups) - 1;
    if (!isAmbiguous || (bytes[sizeAt] === 0) === isPadded) continue;
    const head = isPadded ? Buffer.of(0, 0xff) : Buffer.of(0x7f);
    parts.push(bytes.subarray(unchangedFrom, sizeAt), head, Buffer.alloc(groups - 1, 0xff));
    unchangedFrom = end;
  }
  if (parts.length === 0) return null;
  const listpack = Buffer.concat([...parts, bytes.subarray(unchangedFrom)]);
  listpack.writeUInt32LE(listpack.length);
  return listpack;
}

function canRead(reader: number, version: number): boolean {
  const isForeign = reader >= VERSION.valkey && version < VERSION.valkey;
  return version <= (isForeign ? VERSION.shared : reader);
}

function readValkeyHash(reader: ValueReader): HashField[] {
  return Array.from({ length: reader.length() }, () => {
    const pair = reader.strings(2);
    const expiresAt = reader.fixed(TIME_BYTES).readBigInt64LE();
    return { pair, expiresAt: expiresAt < 0n ? 0n : expiresAt };
  });
}

/** Each TTL is stored relative to the earliest one, plus 1. */
function readRedisHash(reader: ValueReader): HashField[] {
  const earliest = reader.fixed(TIME_BYTES).readBigInt64LE();
  return Array.from({ length: reader.length() }, () => {
    const ttl = BigInt(reader.length());
    return { pair: reader.strings(2), expiresAt: ttl === 0n ? 0n : earliest + ttl - 1n };
  });
}

function readListpackHash(reader: ValueReader): HashField[] {
  reader.fixed(TIME_BYTES);
  const items = reader.listpack();
  return Array.from({ length: items.length / 3 }, (_, i) => ({
    pair: Buffer.concat(items.slice(3 * i, 3 * i + 2).map(encodeString)),
    expiresAt: BigInt(String(items[3 * i + 2])),
  }));
}

function buildHash(fields: readonly HashField[], rdbVersion: number): DumpConversion {
  const count = encodeLength(fields.length);
  const expiries = fields.map(({ expiresAt }) => expiresAt).filter((time) => time > 0n);
  if (expiries.length === 0) {
    const version = Math.min(rdbVersion, VERSION.shared);
    return buildPayload(TYPE.hash, [count, ...fields.map(({ pair }) => pair)], version);
  }
  if (rdbVersion < VERSION.fieldExpiry) return { unsupported: 'hash fields with a TTL' };
  if (rdbVersion >= VERSION.valkey) {
    const parts = fields.flatMap(({ pair, expiresAt }) => [pair, encodeTime(expiresAt || -1n)]);
    return buildPayload(TYPE.valkeyExpiringHash, [count, ...parts], VERSION.valkey);
  }
  if (expiries.some((time) => time > FIELD_EXPIRY_MAX))
    return { unsupported: 'a hash field whose TTL is out of range' };
  const earliest = expiries.reduce((least, time) => (time < least ? time : least));
  const parts = fields.flatMap(({ pair, expiresAt }) => [
    encodeLength(expiresAt === 0n ? 0 : Number(expiresAt - earliest) + 1),
    pair,
  ]);
  const head = [encodeTime(earliest), count];
  return buildPayload(TYPE.expiringHash, [...head, ...parts], VERSION.fieldExpiry);
}

/** Rewrites a stream of format 3 to 5 in format 3, or in format 2 for Redis 7.0. See `streamShape`. */
function convertStream(reader: ValueReader, format: number, rdbVersion: number): DumpConversion {
  const isRedis70 = rdbVersion < VERSION.shared;
  const parts: Buffer[] = [];
  const copyCount = (): number => {
    const count = reader.length();
    parts.push(encodeLength(count));
    return count;
  };
  const nodeCount = copyCount();
  parts.push(reader.strings(2 * nodeCount), reader.lengths(8));
  for (let groups = copyCount(); groups > 0; groups--) {
    parts.push(reader.strings(1), reader.lengths(3));
    for (let pending = copyCount(); pending > 0; pending--)
      parts.push(reader.fixed(STREAM_ID_BYTES + TIME_BYTES), reader.lengths(1));
    for (let consumers = copyCount(); consumers > 0; consumers--) {
      parts.push(reader.strings(1), reader.fixed(TIME_BYTES));
      const activeTime = reader.fixed(TIME_BYTES);
      if (!isRedis70) parts.push(activeTime);
      const pendingCount = copyCount();
      parts.push(reader.fixed(pendingCount * STREAM_ID_BYTES));
    }
    if (format >= 5 && reader.length() > 0)
      return { unsupported: 'pending entries without a consumer (XNACK)' };
  }
  if (format >= 4) {
    reader.lengths(2);
    if (reader.length() > 0) return { unsupported: 'idempotent producers (XADD IDMP)' };
  }
  const type = STREAM_TYPES[isRedis70 ? 1 : 2] ?? 0;
  return buildPayload(type, parts, Math.min(rdbVersion, VERSION.shared));
}

export function buildPayload(
  type: number,
  parts: readonly Buffer[],
  version: number,
): { payload: Buffer } {
  const payload = Buffer.concat([Buffer.of(type), ...parts, Buffer.alloc(FOOTER_BYTES)]);
  const sumAt = payload.writeUInt16LE(version, payload.length - FOOTER_BYTES);
  const sum = new Crc64();
  sum.update(payload, 0, sumAt);
  sum.write(payload, sumAt);
  return { payload };
}

export function encodeLength(length: number): Buffer {
  if (length < 0x40) return Buffer.of(length);
  const bytes = Buffer.alloc(9, 0x81);
  bytes.writeBigUInt64BE(BigInt(length), 1);
  return bytes;
}

export function encodeString(text: Buffer): Buffer {
  return Buffer.concat([encodeLength(text.length), text]);
}

function encodeTime(time: bigint): Buffer {
  const bytes = Buffer.alloc(TIME_BYTES);
  bytes.writeBigInt64LE(time);
  return bytes;
}

/** Reads a complete RDB value sequentially. `fixed`, `lengths` and `strings` return the bytes as they are encoded. */
export class ValueReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get at(): number {
    return this.#at;
  }

  length(): number {
    const length = readLength(this.#bytes, this.#at, this.#bytes.length);
    this.lengths(1);
    return length;
  }

  fixed(size: number): Buffer {
    if (size < 0 || this.#at + size > this.#bytes.length) throw malformed();
    return this.#bytes.subarray(this.#at, (this.#at += size));
  }

  lengths(count: number): Buffer {
    let end = this.#at;
    for (let i = 0; i < count; i++) end += lengthBytes(this.#bytes[end] ?? 0);
    return this.fixed(end - this.#at);
  }

  strings(count: number): Buffer {
    const start = this.#at;
    for (let i = 0; i < count; i++)
      this.fixed(stringEnd(this.#bytes, this.#at, this.#bytes.length) - this.#at);
    return this.#bytes.subarray(start, this.#at);
  }

  /** Reads a string that contains a listpack, and returns its elements. Integers are formatted as decimal text. */
  listpack(): Buffer[] {
    return Array.from(readListpack(decodeString(this.strings(1))), ({ item }) =>
      typeof item === 'object' ? item : Buffer.from(String(item)),
    );
  }
}

export function decodeString(encoded: Buffer): Buffer {
  const bytes = copyString(encoded, 0);
  if (bytes === null) throw malformed();
  return bytes;
}

/** An element of a listpack is followed by its `size` in `[sizeAt, end)`, which may be padded with a leading zero. */
interface ListpackElement {
  readonly item: Buffer | number | bigint;
  readonly size: number;
  readonly sizeAt: number;
  readonly end: number;
}

function* readListpack(bytes: Buffer): Generator<ListpackElement> {
  // The header has the total size and the element count.
  for (let at = 6; bytes.readUInt8(at) !== 0xff;) {
    const [item, size] = readListpackItem(bytes, at);
    const sizeAt = at + size;
    at = sizeAt + countGroups(size) + (bytes[sizeAt] === 0 ? 1 : 0);
    yield { item, size, sizeAt, end: at };
  }
}

/** Returns the number of 7-bit groups in which a size is written. */
function countGroups(size: number): number {
  return Math.ceil((32 - Math.clz32(size)) / 7);
}

/** Returns an element and its encoded size. See https://github.com/antirez/listpack/blob/master/listpack.md. */
function readListpackItem(bytes: Buffer, at: number): readonly [Buffer | number | bigint, number] {
  const first = bytes.readUInt8(at);
  const readText = (headBytes: number, length: number): [Buffer, number] => [
    bytes.subarray(at + headBytes, at + headBytes + length),
    headBytes + length,
  ];
  if (first < 0x80) return [first, 1];
  if (first < 0xc0) return readText(1, first & 0x3f);
  // A signed integer of 13 bits.
  if (first < 0xe0) return [(bytes.readUInt16BE(at) << 19) >> 19, 2];
  if (first < 0xf0) return readText(2, bytes.readUInt16BE(at) & 0xfff);
  if (first === 0xf0) return readText(5, bytes.readUInt32LE(at + 1));
  if (first === 0xf4) return [bytes.readBigInt64LE(at + 1), 9];
  if (first > 0xf4) throw malformed();
  const size = first - 0xf0 + 1;
  return [bytes.readIntLE(at + 1, size), 1 + size];
}

function malformed(): RangeError {
  return new RangeError('the DUMP payload is malformed');
}
