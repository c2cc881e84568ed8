// Names the temporary keys of emulated cross-shard commands, which must be on the same server as a client's key.
import { Buffer } from 'node:buffer';

const OPEN = 0x7b;
const CLOSE = 0x7d;

/** Returns the part of a key that is hashed: its hash tag, or the entire key if it has none. */
function getHashTag(key: Uint8Array): Uint8Array {
  const start = key.indexOf(OPEN);
  const end = start < 0 ? -1 : key.indexOf(CLOSE, start + 1);
  return end > start + 1 ? key.subarray(start + 1, end) : key;
}

/**
 * Creates a key that starts with `name` and hashes to the same slot as `key`. Returns `null` if `key` cannot be
 * used as a hash tag.
 */
export function createKeyInSameSlot(key: Uint8Array, name: string): Buffer | null {
  const tag = getHashTag(key);
  if (tag.length === 0 || tag.includes(CLOSE)) return null;
  return Buffer.concat([Buffer.from(`${name}:{`), tag, Buffer.from('}')]);
}
