/** Result code: more bytes are needed. */
export const INCOMPLETE = -1;
/** Result code: the encoding is invalid. */
export const INVALID = -2;
/** Result code: a length exceeds its limit. */
export const TOO_LONG = -3;

export const SPECIAL = 0xc0;
export const LENGTH_32 = 0x80;
const LENGTH_64 = 0x81;
export const LZF = 0xc3;

/**
 * Reads the length at `at`, or returns INCOMPLETE or INVALID. The first two bits select the encoding:
 *
 *     00xxxxxx                     6 bits
 *     01xxxxxx xxxxxxxx            14 bits
 *     10000000 + 4 bytes           32 bits, big-endian
 *     10000001 + 8 bytes           64 bits, big-endian
 *     11xxxxxx                     not a length, but a specially encoded string
 */
export function readLength(bytes: Uint8Array, at: number, end: number): number {
  if (at >= end) return INCOMPLETE;
  const first = bytes[at]!;
  if (first < 0x40) return first;
  if (at + lengthBytes(first) > end) return INCOMPLETE;
  if (first < 0x80) return ((first & 0x3f) << 8) | bytes[at + 1]!;
  if (first === LENGTH_32) return readUint32(bytes, at + 1);
  if (first !== LENGTH_64) return INVALID;
  // Values above 2^53 lose precision. Only stream counters and array indexes get that large, and they are just skipped.
  return readUint32(bytes, at + 1) * 2 ** 32 + readUint32(bytes, at + 5);
}

/** Returns the encoded size of a length, given its first byte. */
export function lengthBytes(first: number): number {
  if (first < 0x40) return 1;
  if (first < 0x80) return 2;
  if (first === LENGTH_32) return 5;
  return first === LENGTH_64 ? 9 : 1;
}

/**
 * Returns the end offset of the string at `at`, which may be past `end`. Returns INCOMPLETE if its header has not
 * fully arrived, or INVALID.
 */
export function stringEnd(bytes: Uint8Array, at: number, end: number): number {
  if (at >= end) return INCOMPLETE;
  const first = bytes[at]!;
  if (first < 0x40) return at + 1 + first;
  if (first < SPECIAL) {
    const length = readLength(bytes, at, end);
    return length < 0 ? length : at + lengthBytes(first) + length;
  }
  // An integer of 1, 2 or 4 bytes.
  if (first < LZF) return at + 1 + (1 << (first & 3));
  return first === LZF ? compressedEnd(bytes, at + 1, end) : INVALID;
}

/** The LZF marker is followed by the compressed length, the uncompressed length and the data. */
function compressedEnd(bytes: Uint8Array, at: number, end: number): number {
  const compressed = readLength(bytes, at, end);
  if (compressed < 0) return compressed;
  const second = at + lengthBytes(bytes[at]!);
  const uncompressed = readLength(bytes, second, end);
  return uncompressed < 0 ? uncompressed : second + lengthBytes(bytes[second]!) + compressed;
}

function readUint32(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0
  );
}
