import { parseInfoRepl, type BackendInfo, type NodeAddress } from '@undermoon/cluster-meta';
import { toServerSight, type ProxySight, type ServerSight } from '../core/state/proxy-sight.ts';
import { askEach, askProxy } from './ask-proxy.ts';

/** Asks a proxy for its Redis servers. Null: it does not answer. */
export type AskServers = (proxy: NodeAddress) => Promise<readonly ServerSight[] | null>;

/** Fetches the status of a proxy's Redis servers. Returns `null` without a valid reply. */
export async function askServers(
  proxy: NodeAddress,
  controlPassword: string | null = null,
): Promise<readonly ServerSight[] | null> {
  return (await fetchBackends(proxy, controlPassword))?.map(toServerSight) ?? null;
}

/** Sends `UMCTL INFOREPL`. Returns `null` without a valid reply. */
export async function fetchBackends(
  proxy: NodeAddress,
  controlPassword: string | null,
): Promise<readonly BackendInfo[] | null> {
  const reply = await askProxy(proxy, ['UMCTL', 'INFOREPL'], controlPassword);
  const backends = reply.ok ? parseInfoRepl(reply.value) : reply;
  return backends.ok ? backends.value : null;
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
