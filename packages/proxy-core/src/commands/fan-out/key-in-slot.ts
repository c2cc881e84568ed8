import { Buffer } from 'node:buffer';

const OPEN = 0x7b;
const CLOSE = 0x7d;

/** The part of a key that decides about its slot: the text in its first braces, or the whole key. */
function tagOf(key: Uint8Array): Uint8Array {
  const start = key.indexOf(OPEN);
  const end = start < 0 ? -1 : key.indexOf(CLOSE, start + 1);
  return end > start + 1 ? key.subarray(start + 1, end) : key;
}

/** Makes a key that begins with `name` and is in the same slot as `key`. Null: for this key there is no such name. */
export function keyInSlotOf(key: Uint8Array, name: string): Buffer | null {
  const tag = tagOf(key);
  if (tag.length === 0 || tag.includes(CLOSE)) return null;
  return Buffer.concat([Buffer.from(`${name}:{`), tag, Buffer.from('}')]);
}
