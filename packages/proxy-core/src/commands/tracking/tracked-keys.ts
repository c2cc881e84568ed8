// Translates between the key names of a tracking client and those on the servers. As in Redis, tracking ignores the
// selected database: an invalidation has only a name, and a BCAST prefix covers all databases.
import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { getKeyPrefix, NAMESPACE_PREFIX, toClientKey } from '../../protocol/key-namespace.ts';
import { RESERVED_KEY_PREFIX } from '../../protocol/reserved-names.ts';
import { getBulkPayload, splitElements } from '../../protocol/replies.ts';
import type { Client } from '../../request/context.ts';
import { seesInternalKeys } from '../../request/internal-keys.ts';
import { isInCluster } from '../../request/routes.ts';
import { isOverlapping, PREFIXES_MAX } from '../../session/tracking-options.ts';
import { type InvalidationPayload, isAllKeys } from './invalidation.ts';

/**
 * Returns the BCAST prefixes to register on the servers. If they would overlap or be too many, the servers report all
 * keys, and `toClientKeys` filters them.
 */
export function toStoredPrefixes(client: Client, prefixes: readonly string[]): readonly string[] {
  const { tenant } = client.session;
  const length = countDatabases(client);
  if (prefixes.length === 0 || (tenant === null && length === 1)) return prefixes;
  const wouldOverlap =
    tenant === null
      ? prefixes.some((prefix) => isOverlapping(prefix, NAMESPACE_PREFIX))
      : prefixes.length > 1 && prefixes.includes('');
  if (wouldOverlap || length * prefixes.length > PREFIXES_MAX) return [''];
  const heads = Array.from({ length }, (_, i) => getKeyPrefix(i, tenant, client.context.options));
  return heads.flatMap((head) => prefixes.map((prefix) => head + prefix));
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
  const databases = countDatabases(client);
  const stored = Buffer.from(payload.buffer, payload.byteOffset, payload.length);
  const isUnfiltered = prefixes.length === 0 || prefixes[0] === '' || databases === 1;
  if (tenant === null && isUnfiltered && !stored.includes(RESERVED_KEY_PREFIX)) return payload;
  const keys = new Set<string>();
  for (const element of splitElements(stored)) {
    const own = toClientKey(getBulkPayload(element).toString('latin1'), tenant);
    if (own === null || own.database >= databases) continue;
    if (prefixes.length === 0 || prefixes.some((prefix) => own.key.startsWith(prefix)))
      keys.add(own.key);
  }
  return keys.size === 0 ? null : encodeCommand([...keys].map((key) => Buffer.from(key, 'latin1')));
}

function countDatabases(client: Client): number {
  return isInCluster(client) ? 1 : client.context.options.databases;
}
