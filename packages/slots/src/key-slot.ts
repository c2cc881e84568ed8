import { checkOffsets, toBytes } from './arguments.ts';
import { crc16Unchecked, crc16Without } from './crc16.ts';
import { hashToSlot, type SlotId } from './slot-id.ts';

const OPEN_BRACE = 123;
const CLOSE_BRACE = 125;

/**
 * Computes the hash slot of a key. If the key has a hash tag (a non-empty substring between the first `{` and the
 * next `}`), only the tag is hashed, as in the Redis Cluster specification.
 * @param key A string, which is encoded as UTF-8, or bytes, which are hashed without allocating.
 * @param start The offset of the key's first byte. Default: 0.
 * @param end The offset after its last byte, which must be within `key`. Default: the end of `key`.
 * @throws TypeError INVALID_ARGUMENT if an argument has another type, or an offset is out of range.
 */
export function keySlot(key: string | Uint8Array, start = 0, end?: number): SlotId {
  const bytes = toBytes('key', key);
  checkOffsets(bytes, start, end ?? bytes.length);
  return uncheckedKeySlot(bytes, start, end ?? bytes.length);
}

/** Like `keySlot`, for loops that run per command. It checks nothing, so that V8 has less code to inline. */
export function uncheckedKeySlot(bytes: Uint8Array, start: number, end: number): SlotId {
  const hash = crc16Without(bytes, start, end, OPEN_BRACE);
  return hash >= 0 ? hashToSlot(hash) : hashTaggedKey(bytes, start, end);
}

/** Computes the hash slot of a string key, as `keySlot` does. It takes no offsets, so you can pass it to `map`. */
export function stringKeySlot(key: string): SlotId {
  return keySlot(key);
}

/** Slow path for a key that contains `{`. */
function hashTaggedKey(bytes: Uint8Array, start: number, end: number): SlotId {
  const tagStart = findHashTag(bytes, start, end);
  if (tagStart < 0) return hashToSlot(crc16Unchecked(bytes, start, end));
  let close = tagStart;
  while (bytes[close] !== CLOSE_BRACE) close++;
  return hashToSlot(crc16Unchecked(bytes, tagStart, close));
}

/** Returns the offset at which the hash tag of the key `bytes[start, end)` starts, or -1 if it has none. */
export function findHashTag(bytes: Uint8Array, start: number, end: number): number {
  let open = start;
  while (open < end && bytes[open] !== OPEN_BRACE) open++;
  let close = open + 1;
  while (close < end && bytes[close] !== CLOSE_BRACE) close++;
  return close < end && close > open + 1 ? open + 1 : -1;
}
