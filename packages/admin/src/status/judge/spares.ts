import {
  CHUNK_PROXY_SERVERS,
  listIrreplaceableHosts,
  mayServe,
} from '@undermoon/broker-api/internal';
import {
  findMisfit,
  findServerMisfit,
  type ClusterName,
  type ServerUsage,
} from '@undermoon/cluster-meta';

import { createFinding, type Finding } from '../problem.ts';
import { getShape, listServers, listShards } from './shards.ts';
import { isSpare } from './conditions.ts';
import {
  isUnresponsive,
  isUnused,
  type NodeStatus,
  type ProxyStatus,
  type Snapshot,
} from '../snapshot.ts';

/** A running Redis server that is in no shard. */
export interface FreeServer {
  readonly proxy: ProxyStatus;
  readonly node: NodeStatus;
}

/** A host of a cluster. */
interface ClusterHost {
  readonly cluster: ClusterName;
  readonly host: string;
}

/** Checks whether a proxy could replace one of a chunk. */
export function isChunkSpare(proxy: ProxyStatus): boolean {
  return isSpare(proxy) && proxy.nodes.length === CHUNK_PROXY_SERVERS;
}

/** Lists the servers that a repair could use: those of spare proxies, and the unused ones of working members. */
export function listFreeServers(proxies: readonly ProxyStatus[]): FreeServer[] {
  return proxies.flatMap((proxy) => {
    const { cluster, epoch, isFailed, isReported, isDrained, nodes } = proxy;
    const isUsable =
      cluster === null ? isSpare(proxy) : epoch !== null && !isFailed && !isReported && !isDrained;
    if (!isUsable || proxy.clientOutage !== undefined) return [];
    return nodes
      .filter((node) => isUnused(node) && !isUnresponsive(node) && !node.existingData)
      .map((node) => ({ proxy, node }));
  });
}

/** Lists the hosts whose servers might not all be replaced if the host failed. Its clusters compete for the spares. */
export function listIrreplaceable(snapshot: Snapshot): ClusterHost[] {
  if (snapshot.controlPlane?.usesSpares !== true) return [];
  const proxies = new Map(snapshot.proxies.map((proxy) => [proxy.address, proxy]));
  const shards = listShards(snapshot.proxies).flatMap((shard) => {
    const { cluster } = shard;
    const { layout, replicas } = getShape(snapshot, cluster);
    return replicas === 0 ? [] : { cluster, layout, servers: listServers(shard) };
  });
  const free = listFreeServers(snapshot.proxies).map(({ proxy, node }) => {
    const { address, host, cluster, assignedTo } = proxy;
    return { proxy: address, host, cluster, assignedTo, usage: findUsage(proxy, node) };
  });
  return listIrreplaceableHosts(
    shards,
    free,
    ({ usage }, survivor, { cluster }) =>
      !findReplicaMisfit(
        snapshot,
        cluster,
        usage,
        findUsage(proxies.get(survivor.proxy), survivor),
      ),
  );
}

/** Warns about each cluster with a shard that has lost a server, and that only a spare of another cluster could repair. */
export function findReservedSpares(snapshot: Snapshot): Finding[] {
  if (!snapshot.proxies.some(({ assignedTo }) => assignedTo !== undefined)) return [];
  const proxies = new Map(snapshot.proxies.map((proxy) => [proxy.address, proxy]));
  const free = listFreeServers(snapshot.proxies);
  const reserved = new Map<ClusterName, ProxyStatus>();
  for (const shard of listShards(snapshot.proxies)) {
    const { cluster, master } = shard;
    const { layout, replicas, witnesses } = getShape(snapshot, cluster);
    const working = listServers(shard).filter((server) => {
      const { isFailed, isReported, isDrained } = proxies.get(server.proxy) ?? {};
      return !isFailed && !(isReported && !isDrained && isUnresponsive(server));
    });
    // Only a cache can be repaired without a copy of its data.
    if (working.length > replicas || (working.length === 0 && !witnesses)) continue;
    const usage = findUsage(proxies.get(master.proxy), master);
    const fitting = free.filter(
      ({ proxy, node }) =>
        (layout === 'shards' || isChunkSpare(proxy)) &&
        working.every(({ host }) => host !== proxy.host) &&
        !findReplicaMisfit(snapshot, cluster, findUsage(proxy, node), usage),
    );
    const spare = fitting.find(({ proxy }) => proxy.cluster === null)?.proxy;
    if (spare && !fitting.some(({ proxy }) => mayServe(proxy, cluster)))
      reserved.set(cluster, spare);
  }
  return Array.from(reserved, ([cluster, { address, assignedTo }]) =>
    createFinding('SPARES_RESERVED', 'warning', address, {
      message: `only spares of other clusters could repair ${cluster}, such as ${address}, which is assigned to ${assignedTo}`,
      neededBy: cluster,
    }),
  );
}

/** Warns about running spare proxies that could not replicate any server of the clusters that they may join. */
export function findUnusableSpares(snapshot: Snapshot): Finding[] {
  const members = snapshot.proxies.filter(
    (proxy) => proxy.cluster !== null && listUsages(proxy, isUsed).length > 0,
  );
  return snapshot.proxies.filter(isSpare).flatMap((spare) => {
    const explain = (member: ProxyStatus) => findProxyMisfit(snapshot, spare, member);
    const own = members.filter(({ cluster }) => cluster !== null && mayServe(spare, cluster));
    if (own[0] === undefined || !own.every(explain)) return [];
    const { cluster } = own[0];
    const isChunks = cluster !== null && getShape(snapshot, cluster).layout === 'chunks';
    return createFinding('SPARE_UNUSABLE', 'warning', spare.address, {
      message: `spare proxy ${spare.address} cannot replace any proxy: ${explain(own[0])}`,
      chunkCluster: isChunks && !isChunkSpare(spare) ? cluster : null,
    });
  });
}

function findProxyMisfit(
  snapshot: Snapshot,
  spare: ProxyStatus,
  member: ProxyStatus,
): string | null {
  const { cluster } = member;
  if (cluster === null || getShape(snapshot, cluster).layout === 'chunks') {
    if (!isChunkSpare(spare)) return 'a chunk needs proxies with exactly two Redis servers';
    return findMisfit(listUsages(spare), listUsages(member), setsMaxmemory(snapshot, cluster));
  }
  const misfits = listUsages(spare).flatMap((replica) =>
    listUsages(member, isUsed).map((used) => findReplicaMisfit(snapshot, cluster, replica, used)),
  );
  return misfits.includes(null) ? null : (misfits[0] ?? null);
}

function findReplicaMisfit(
  snapshot: Snapshot,
  cluster: ClusterName,
  replica: ServerUsage | null,
  master: ServerUsage | null,
): string | null {
  return replica && master && findServerMisfit(replica, master, setsMaxmemory(snapshot, cluster));
}

function setsMaxmemory(snapshot: Snapshot, cluster: ClusterName | null): boolean {
  return snapshot.clustersWithMaxmemory?.some((name) => name === cluster) === true;
}

function isUsed(node: NodeStatus): boolean {
  return !isUnused(node);
}

function findUsage(proxy: ProxyStatus | undefined, node: NodeStatus): ServerUsage | null {
  return proxy?.report?.servers.find(({ address }) => address === node.address)?.usage ?? null;
}

function listUsages(
  proxy: ProxyStatus,
  isMatch: (node: NodeStatus) => boolean = () => true,
): ServerUsage[] {
  return proxy.nodes.filter(isMatch).flatMap((node) => findUsage(proxy, node) ?? []);
}
