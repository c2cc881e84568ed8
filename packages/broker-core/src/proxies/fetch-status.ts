import { parseInfoRepl, type BackendInfo, type NodeAddress } from '@undermoon/cluster-meta';
import {
  toBackendStatus,
  type ProxyStatus,
  type BackendStatus,
} from '../core/state/proxy-status.ts';
import { mapInBatches, sendProxyCommand, type ProxyAccess } from './proxy-command.ts';

/** Fetches the status of a proxy's Redis servers. Returns `null` without a valid reply. */
export async function fetchStatus(
  proxy: NodeAddress,
  access: ProxyAccess = {},
): Promise<readonly BackendStatus[] | null> {
  return (await fetchBackends(proxy, access))?.map(toBackendStatus) ?? null;
}

/** Sends `UMCTL INFOREPL`. Returns `null` without a valid reply. */
export async function fetchBackends(
  proxy: NodeAddress,
  access: ProxyAccess,
): Promise<readonly BackendInfo[] | null> {
  const reply = await sendProxyCommand(proxy, ['UMCTL', 'INFOREPL'], access);
  const backends = reply.ok ? parseInfoRepl(reply.value) : reply;
  return backends.ok ? backends.value : null;
}

/** Fetches the status of several proxies, querying each once. */
export async function collectStatuses(
  proxies: Iterable<NodeAddress>,
  fetchOne: (proxy: NodeAddress) => Promise<readonly BackendStatus[] | null>,
): Promise<readonly ProxyStatus[]> {
  const addresses = [...new Set(proxies)];
  const results = await mapInBatches(addresses, fetchOne);
  return addresses.map((proxy, index) => ({ proxy, servers: results[index] ?? null }));
}
