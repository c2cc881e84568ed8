// How stored keys are grouped and shown in key statistics.
import type { Buffer } from 'node:buffer';
import type { KeyName, KeyPrefix } from '@undermoon/cluster-meta';
import { escapeBytes } from '@undermoon/resp';
import { NAMESPACE_PREFIX, parseNamespacedKey } from '../protocol/key-namespace.ts';
import { startsWith } from '../protocol/reserved-names.ts';

/** Longer names are truncated. */
export const NAME_BYTES_MAX = 128;
const PREFIX_BYTES_MAX = 64;
/** The longest database prefix: `NAMESPACE_PREFIX`, a number in braces and a colon. */
const DATABASE_PREFIX_BYTES_MAX = 32;
const COLON = 0x3a;

/** A name as the servers store it, with the prefix of its database. */
export interface StoredName {
  /** At least its first `NAME_BYTES_MAX` bytes. */
  readonly head: Buffer;
  readonly length: number;
  readonly slot: number;
}

/** Returns the offset at which the name that clients use starts in the stored key `bytes[start, end)`. */
export function skipDatabasePrefix(bytes: Uint8Array, start: number, end: number): number {
  if (!startsWith(NAMESPACE_PREFIX, bytes, start, end)) return start;
  const limit = Math.min(end, start + DATABASE_PREFIX_BYTES_MAX);
  return skipSegments(bytes, start + NAMESPACE_PREFIX.length, limit, 1);
}

/** Returns the end of a stored key's prefix: its database, and then up to `segments` segments that end with a colon. */
export function findPrefixEnd(
  bytes: Uint8Array,
  start: number,
  end: number,
  segments: number,
): number {
  const nameStart = skipDatabasePrefix(bytes, start, end);
  return skipSegments(bytes, nameStart, Math.min(end, nameStart + PREFIX_BYTES_MAX), segments);
}

export function formatKeyName({ head, length, slot }: StoredName): KeyName {
  const { prefix, database } = formatKeyPrefix(head.subarray(0, NAME_BYTES_MAX));
  const over = length - NAME_BYTES_MAX;
  return { key: over > 0 ? `${prefix}... (${over} more bytes)` : prefix, database, slot };
}

export function formatKeyPrefix(stored: Uint8Array): KeyPrefix {
  const text = escapeBytes(stored);
  const { database, key } = parseNamespacedKey(text) ?? { database: 0, key: text };
  return { prefix: key, database };
}

function skipSegments(bytes: Uint8Array, start: number, end: number, segments: number): number {
  let after = start;
  for (let at = start, left = segments; at < end && left > 0; at++) {
    if (bytes[at] !== COLON) continue;
    after = at + 1;
    left--;
  }
  return after;
}
