import { CLUSTER, type World } from '../world.ts';

/**
 * Returns the first reason the cluster is unhealthy, or `null` if it is healthy. Stale failure marks are left to
 * `markedButAlive`.
 */
export function findHealthProblem(world: World): string | null {
  const { broker } = world;
  const cluster = broker.cluster(CLUSTER);
  if (cluster === null) return 'the cluster does not exist';
  for (const node of cluster.nodes) {
    const server = world.serverAt(node.address);
    const proxy = world.proxyAt(node.proxyAddress);
    if (server === undefined || proxy === undefined) return `${node.address} is unknown`;
    if (!proxy.process.isActive) return `${proxy.address} is not running`;
    if (proxy.clusterEpoch !== cluster.epoch) return `${proxy.address} has stale metadata`;
    if (!server.process.isActive) return `${server.address} is not running`;
    if (node.role === 'master') {
      if (!server.isMaster) return `${server.address} is not a master`;
    } else if (server.master?.address !== node.peers[0]?.nodeAddress) {
      return `${server.address} is not replicating from its master`;
    } else if (server.link !== 'connected') {
      return `${server.address} has no link to its master`;
    }
  }
  return null;
}

/** Returns the proxies that are running but still marked as failed. */
export function markedButAlive({ broker, hosts }: World): string[] {
  return hosts
    .filter(({ proxy }) => proxy.process.isActive && broker.state.failedProxies.has(proxy.address))
    .map(({ proxy }) => proxy.address);
}
