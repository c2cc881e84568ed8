import { crc16, crc16Without } from './crc16.ts';
import { hashToSlot, type SlotId } from './slot-id.ts';

const OPEN_BRACE = 123;
const CLOSE_BRACE = 125;

/**
 * Computes the hash slot of the key `bytes[start, end)`. If the key has a hash tag (a non-empty substring between
 * the first `{` and the next `}`), only the tag is hashed, as in the Redis Cluster specification.
 */
export function keySlot(bytes: Uint8Array, start: number, end: number): SlotId {
  const hash = crc16Without(bytes, start, end, OPEN_BRACE);
  return hash >= 0 ? hashToSlot(hash) : hashTaggedKey(bytes, start, end);
}

/** Computes the hash slot of a string key, encoded as UTF-8. It allocates, so use `keySlot` on hot paths. */
export function stringKeySlot(key: string): SlotId {
  const bytes = new TextEncoder().encode(key);
  return keySlot(bytes, 0, bytes.length);
}

/** Slow path for a key that contains `{`. */
function hashTaggedKey(bytes: Uint8Array, start: number, end: number): SlotId {
  let open = start;
  while (bytes[open] !== OPEN_BRACE) open++;
  let close = open + 1;
  while (close < end && bytes[close] !== CLOSE_BRACE) close++;
  const hasTag = close < end && close > open + 1;
  return hashToSlot(hasTag ? crc16(bytes, open + 1, close) : crc16(bytes, start, end));
}
