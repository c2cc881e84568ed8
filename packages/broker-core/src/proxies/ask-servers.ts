import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { textOf, type RespValue } from '@undermoon/resp';
import type { ProxySight, ServerSight } from '../core/state/proxy-sight.ts';
import { askEach, askProxy } from './ask-proxy.ts';

/** Asks a proxy for its Redis servers. Null: it does not answer. */
export type AskServers = (proxy: NodeAddress) => Promise<readonly ServerSight[] | null>;

/**
 * Asks a proxy with `UMCTL INFOREPL` about the Redis servers beside it. Any other answer counts as no servers,
 * because the proxy may not have its metadata yet.
 */
export async function askServers(
  proxy: NodeAddress,
  controlPassword: string | null = null,
): Promise<readonly ServerSight[] | null> {
  const reply = await askProxy(proxy, ['UMCTL', 'INFOREPL'], controlPassword);
  if (reply === null) return null;
  return itemsOf(reply).flatMap((server) => sightOf(fieldsOf(server)) ?? []);
}

/** Asks several proxies, each once. */
export async function sightsOf(
  proxies: Iterable<NodeAddress>,
  ask: AskServers,
): Promise<readonly ProxySight[]> {
  const asked = [...new Set(proxies)];
  const answers = await askEach(asked, ask);
  return asked.map((proxy, index) => ({ proxy, servers: answers[index] ?? null }));
}

function sightOf(fields: ReadonlyMap<string, string>): ServerSight | null {
  const node = parseNodeAddress(fields.get('node_address'));
  if (node === null) return null;
  const followed = fields.get('master')?.split('@')[0];
  const isTold = fields.has('missed_ms');
  return {
    node,
    master: parseNodeAddress(followed),
    isTold,
    missedMs: numberOf(fields.get('missed_ms')) ?? 0,
    copiedMs: numberOf(fields.get('copied_ms')),
    heardMs: numberOf(fields.get('heard_ms')),
    keyCount: numberOf(fields.get('keys')),
    isFollowing: !isTold || (fields.get('state') === 'ok' && fields.get('link') === 'connected'),
    hasLostMemory: fields.get('lost_memory') === '1',
    isOutdone: fields.get('replica_ahead') === '1',
  };
}

/** Reads lines such as `name:value`. If a name comes twice, the first one counts. */
export function fieldsOf(server: RespValue): ReadonlyMap<string, string> {
  const fields = new Map<string, string>();
  for (const item of itemsOf(server)) {
    const line = textOf(item) ?? '';
    const colon = line.indexOf(':');
    const name = line.slice(0, Math.max(colon, 0));
    if (!fields.has(name)) fields.set(name, line.slice(colon + 1).trimEnd());
  }
  return fields;
}

/** The items of an array; for any other value there are none. */
export function itemsOf(value: RespValue): readonly RespValue[] {
  return value.type === 'array' ? value.items : [];
}

// The proxy writes `-1` if it does not know.
function numberOf(text: string | undefined): number | null {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : null;
}
