// Names the temporary keys of emulated cross-shard commands, which must be on the same server as a client's key.
import { Buffer } from 'node:buffer';
import { type KeyPlacement, stringKeySlot } from '@undermoon/slots';

const OPEN = 0x7b;
const CLOSE = 0x7d;
/** By slot, the lowest number that hashes to it, among the first `tagCount`. */
const tags: (string | undefined)[] = [];
let tagCount = 0;

/** Returns the part of a key that is hashed: its hash tag, or the entire key if it has none. */
function getHashTag(key: Uint8Array): Uint8Array {
  const start = key.indexOf(OPEN);
  const end = start < 0 ? -1 : key.indexOf(CLOSE, start + 1);
  return end > start + 1 ? key.subarray(start + 1, end) : key;
}

/** Returns a hash tag of the slot. The search takes milliseconds, and is never repeated for any slot that it has passed. */
export function findSlotTag(slot: number): string {
  while (tags[slot] === undefined) {
    const tag = String(tagCount++);
    tags[stringKeySlot(tag)] ??= tag;
  }
  return tags[slot];
}

/** Creates a key that starts with `name` and hashes to the same slot as `key`. */
export function createKeyInSameSlot(
  key: Uint8Array,
  name: string,
  placement: KeyPlacement,
): Buffer {
  const prefix = placement.findPrefix(key, 0, key.length);
  const own = prefix === null ? getHashTag(key) : Buffer.from(prefix);
  const isUsable = own.length > 0 && !own.includes(CLOSE);
  const tag = isUsable ? own : Buffer.from(findSlotTag(placement.getKeySlot(key)));
  return Buffer.concat([Buffer.from(`${name}:{`), tag, Buffer.from('}')]);
}
