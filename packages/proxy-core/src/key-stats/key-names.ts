// How stored keys are grouped and shown in key statistics.
import { Buffer } from 'node:buffer';
import type { KeyName } from '@undermoon/cluster-meta';
import { escapeBytes } from '@undermoon/resp/internal';

/** Longer names are truncated. */
export const NAME_BYTES_MAX = 128;
const PREFIX_BYTES_MAX = 64;
const COLON = 0x3a;

/** A key as the servers store it, and the number that clients use for its database. */
export interface StoredKey {
  readonly database: number;
  readonly key: Buffer;
}

/** A name as the servers store it. */
export interface StoredName {
  readonly database: number;
  /** At least its first `NAME_BYTES_MAX` bytes. */
  readonly head: Buffer;
  readonly length: number;
  readonly slot: number;
}

/** Returns the end of a key's prefix: up to `segments` segments that end with a colon. */
export function findPrefixEnd(
  bytes: Uint8Array,
  start: number,
  end: number,
  segments: number,
): number {
  const limit = Math.min(end, start + PREFIX_BYTES_MAX);
  let after = start;
  for (let at = start, left = segments; at < limit && left > 0; at++) {
    if (bytes[at] !== COLON) continue;
    after = at + 1;
    left--;
  }
  return after;
}

export function formatKeyName({ head, length, database, slot }: StoredName): KeyName {
  const name = escapeBytes(head.subarray(0, NAME_BYTES_MAX));
  const over = length - NAME_BYTES_MAX;
  return { key: over > 0 ? `${name}... (${over} more bytes)` : name, database, slot };
}

/** Identifies a key of any database as a string. */
export function formatKeyId({ database, key }: StoredKey): string {
  return `${database}:${key.toString('latin1')}`;
}

/** Reverses `formatKeyId`. */
export function parseKeyId(id: string): StoredKey {
  const colon = id.indexOf(':');
  return { database: Number(id.slice(0, colon)), key: Buffer.from(id.slice(colon + 1), 'latin1') };
}

/** Like `formatKeyName`, for a name that is stored as Latin-1. */
export function formatLatin1Key(name: string): string {
  const head = Buffer.from(name.slice(0, NAME_BYTES_MAX), 'latin1');
  return formatKeyName({ head, length: name.length, database: 0, slot: 0 }).key;
}
