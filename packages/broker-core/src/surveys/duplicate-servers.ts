// A server can have many addresses, but its process has one run ID. That changes with every restart, so it is not stored.

import type { StoredProxy } from '@undermoon/broker-api';
import type { ExistingData, NodeAddress } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import { mapInBatches } from '../proxies/proxy-command.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';

interface ServerIdentity {
  readonly server: NodeAddress;
  readonly proxy: NodeAddress;
  readonly runId: string;
}

/** Identifies the servers of these proxies. It omits those that cannot be reached or have no run ID. */
export async function identifyServers(
  { fetchRunIds }: Pick<ProxyGateway, 'fetchRunIds'>,
  proxies: readonly StoredProxy[],
): Promise<ServerIdentity[]> {
  const lists = await mapInBatches(proxies, async ({ proxyAddress: proxy, nodeAddresses }) => {
    const runIds = await fetchRunIds(proxy, nodeAddresses);
    return nodeAddresses.map((server, index) => ({ server, proxy, runId: runIds[index] ?? '' }));
  });
  return lists.flat().filter(({ runId }) => /^[0-9a-f]{40}$/.test(runId));
}

/** Lists every server that has the same run ID as another. */
export function listDuplicates(servers: readonly ServerIdentity[]): ExistingData[] {
  const byRunId = groupBy(servers, ({ runId }) => runId);
  return servers.flatMap((each): ExistingData[] => {
    const alias = byRunId.get(each.runId)?.find((other) => other !== each);
    return alias
      ? [{ server: each.server, kind: 'duplicate', keyCount: 0, libraryCount: 0, alias }]
      : [];
  });
}
