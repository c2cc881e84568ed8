import type { BrokerClient } from '@undermoon/broker-api/client';
import { mayServe } from '@undermoon/broker-api/internal';
import { getReplicaState, type NodeAddress } from '@undermoon/cluster-meta';

/**
 * Lists the servers that stay in their shards, as replicas, when a healthy proxy is failed over. Returns `null` if the
 * failover takes the proxy out of service instead.
 *
 * The broker never replaces a replica that is in sync, except with the whole proxy of a chunk. To mark the proxy as
 * failed would thus change nothing, and coordinators would soon register it again.
 */
export async function findKeptServers(
  broker: BrokerClient,
  address: NodeAddress,
): Promise<NodeAddress[] | null> {
  const { proxies, clusters, failedProxies, failures } = await broker.topology();
  const isInService = (proxy: NodeAddress): boolean =>
    proxies.get(proxy)?.isDrained === false && !failedProxies.has(proxy) && !failures.has(proxy);
  const name = proxies.get(address)?.cluster ?? null;
  const cluster = name === null ? undefined : clusters.get(name);
  if (cluster === undefined || cluster.replicas === 0 || !isInService(address)) return null;
  const hasSpare = proxies
    .values()
    .some(
      (proxy) =>
        proxy.cluster === null && mayServe(proxy, cluster.name) && isInService(proxy.proxyAddress),
    );
  if (cluster.layout === 'chunks' && hasSpare) return null;
  const own = cluster.shards.flatMap(({ servers, master, sync }) =>
    servers
      .filter(({ proxy }) => proxy === address)
      .map(({ address: server }) => ({
        server,
        isHealthy: server === master || getReplicaState(sync, server) !== 'out-of-sync',
      })),
  );
  if (own.length === 0 || !own.every(({ isHealthy }) => isHealthy)) return null;
  // It may have stopped too recently to be reported.
  const { replies } = await broker.call('proxyStatus', { params: { address } });
  return replies === null ? null : own.map(({ server }) => server);
}
