// Reads many small keys with two round trips. Keys with the same dump are equal. The reverse does not hold, because a
// dump depends on the encoding and on the order of a hash table, so `key-digest.ts` decides about all others.
import type { Buffer } from 'node:buffer';

import type { ImportClient } from './import-client.ts';
import { DUMP_FOOTER_BYTES, fetchTimeMs, toExpiresAt, type DigestFeatures } from './key-digest.ts';

export interface KeyDump {
  readonly payload: Buffer;
  /** As in `KeyDigest`. */
  readonly expiresAt: number;
}

/** Dumping larger values in bulk would block the server. */
const MEMORY_BYTES_MAX = 16 * 1024;
/** Redis and Valkey give different meanings to the RDB types from this one on. */
const FIRST_AMBIGUOUS_TYPE = 22;

/** Returns the dumps of those keys that exist, are small, and that the server allows to measure and dump. */
export async function fetchDumps(
  client: ImportClient,
  keys: readonly Buffer[],
  { hasExpireTime }: DigestFeatures,
): Promise<ReadonlyMap<Buffer, KeyDump>> {
  const sizes = await client.tryCallForKeys(['MEMORY', 'USAGE'], keys);
  const small = keys.filter((_, i) => {
    const size = sizes[i];
    return (
      size?.ok === true && size.value.type === 'integer' && size.value.value <= MEMORY_BYTES_MAX
    );
  });
  const [now, ttls, payloads] = await Promise.all([
    hasExpireTime ? 0 : fetchTimeMs(client),
    client.callForKeys([hasExpireTime ? 'PEXPIRETIME' : 'PTTL'], small),
    client.tryCallForKeys(['DUMP'], small),
  ]);
  const dumps = new Map<Buffer, KeyDump>();
  for (const [i, key] of small.entries()) {
    const [ttl, dump] = [ttls[i], payloads[i]];
    if (ttl?.type === 'integer' && dump?.ok === true && dump.value.type === 'bulk')
      dumps.set(key, { payload: dump.value.value, expiresAt: toExpiresAt(Number(ttl.value), now) });
  }
  return dumps;
}

/** Checks whether two DUMP payloads show that their values are equal, even if their servers' versions differ. */
export function isSameDump(a: Buffer, b: Buffer): boolean {
  if (a.length !== b.length) return false;
  const end = a.readUInt8() < FIRST_AMBIGUOUS_TYPE ? a.length - DUMP_FOOTER_BYTES : a.length;
  return a.compare(b, 0, end, 0, end) === 0;
}
