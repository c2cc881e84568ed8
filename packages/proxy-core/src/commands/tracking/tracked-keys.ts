// Translates between the key names of a tracking client and those on the servers. As in Redis, tracking ignores the
// selected database: an invalidation has only a name, and a BCAST prefix covers all databases.
import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { RESERVED_KEY_PREFIX } from '../../protocol/reserved-names.ts';
import { getBulkPayload, splitElements } from '../../protocol/replies.ts';
import { toClientKey } from '../../protocol/tenant.ts';
import type { Client } from '../../request/context.ts';
import { seesInternalKeys } from '../../request/internal-keys.ts';
import { isInCluster } from '../../request/routes.ts';
import { type InvalidationPayload, isAllKeys } from './invalidation.ts';

/**
 * Returns the BCAST prefixes to register on the servers. If they would overlap, the servers report all
 * keys, and `toClientKeys` filters them.
 */
export function toStoredPrefixes(client: Client, prefixes: readonly string[]): readonly string[] {
  const { tenant } = client.session;
  if (tenant === null) return prefixes;
  if (prefixes.length > 1 && prefixes.includes('')) return [''];
  return prefixes.map((prefix) => tenant.keyPrefix + prefix);
}

/**
 * Keeps the keys of an invalidation that concern the client, under the names that it uses.
 * @param prefixes The client's BCAST prefixes. Empty in the other modes.
 * @returns `null` if no key is left.
 */
export function toClientKeys(
  client: Client,
  payload: InvalidationPayload,
  prefixes: readonly string[],
): InvalidationPayload | null {
  // Another proxy translates the names for its own client.
  if (isAllKeys(payload) || (isInCluster(client) && seesInternalKeys(client))) return payload;
  const { tenant } = client.session;
  const stored = Buffer.from(payload.buffer, payload.byteOffset, payload.length);
  if (tenant === null && !stored.includes(RESERVED_KEY_PREFIX)) return payload;
  const keys = new Set<string>();
  for (const element of splitElements(stored)) {
    const key = toClientKey(tenant, getBulkPayload(element).toString('latin1'));
    // The key is internal or another tenant's.
    if (key === null) continue;
    if (prefixes.length === 0 || prefixes.some((prefix) => key.startsWith(prefix))) keys.add(key);
  }
  return keys.size === 0 ? null : encodeCommand([...keys].map((key) => Buffer.from(key, 'latin1')));
}
