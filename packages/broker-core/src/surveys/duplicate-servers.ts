// A server can have many addresses, but its process has one run ID. That changes with every restart, so the proxies are
// asked for it. The shard records stand in for those that are down.

import type { StoredProxy } from '@undermoon/broker-api';
import { type ExistingData, getReplicaRunId, type NodeAddress } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import { isFailoverBlocked, type StoreState } from '../core/state/model.ts';
import { listShards } from '../core/state/shard.ts';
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

/** Lists each of `servers` that has the same run ID as another, or as a different server in a shard's record. */
export function listDuplicates(
  { clusters }: StoreState,
  servers: readonly ServerIdentity[],
): ExistingData[] {
  const recorded = [...clusters.values()]
    .flatMap(({ shards }) => shards)
    .flatMap(({ master, sync, servers: members }) =>
      members.flatMap(({ address: server, proxy }) => {
        const runId = server === master ? sync.masterRunId : getReplicaRunId(sync, server);
        return runId === null ? [] : { server, proxy, runId };
      }),
    );
  const byRunId = groupBy([...servers, ...recorded], ({ runId }) => runId);
  return servers.flatMap((each): ExistingData[] => {
    const alias = byRunId
      .get(each.runId)
      ?.find(({ server, proxy }) => server !== each.server || proxy !== each.proxy);
    return alias
      ? [{ server: each.server, kind: 'duplicate', keyCount: 0, libraryCount: 0, alias }]
      : [];
  });
}

/**
 * Finds a master that is down and has no successor, in the cluster whose data a free server has. That server may be the
 * same one, restarted under another address, so its data does not count as an outdated copy.
 */
export function findLostMaster(
  { clusters, failures }: StoreState,
  data: ExistingData,
): ExistingData['alias'] {
  const cluster = data.cluster && clusters.get(data.cluster);
  if (cluster === undefined || cluster.config.recreateLostShards) return undefined;
  const lost = listShards(cluster).find(({ master, masterProxy, replicas }) =>
    replicas.length === 0
      ? failures.has(masterProxy)
      : isFailoverBlocked({ failures }, masterProxy, master),
  );
  return lost && { server: lost.master, proxy: lost.masterProxy };
}
