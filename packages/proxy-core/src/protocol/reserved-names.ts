import { MARK_CHANNEL_PREFIX, RESERVED_KEY_PREFIX } from '@undermoon/cluster-meta';

export { RESERVED_KEY_PREFIX };
/** The prefix of the channels that mark positions in a replication stream. */
export const RESERVED_CHANNEL_PREFIX: string = MARK_CHANNEL_PREFIX;

/** Checks whether `bytes[start, end)` is the name of an internal key. */
export function isReservedKey(bytes: Uint8Array, start: number, end: number): boolean {
  return startsWith(RESERVED_KEY_PREFIX, bytes, start, end);
}

/** Checks whether `bytes[start, end)` is the name of an internal channel. */
export function isReservedChannel(bytes: Uint8Array, start: number, end: number): boolean {
  return startsWith(RESERVED_CHANNEL_PREFIX, bytes, start, end);
}

/** Checks whether `bytes[start, end)` starts with an ASCII prefix. */
export function startsWith(prefix: string, bytes: Uint8Array, start: number, end: number): boolean {
  if (end - start < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) {
    if (bytes[start + i] !== prefix.charCodeAt(i)) return false;
  }
  return true;
}
