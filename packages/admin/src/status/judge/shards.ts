import type { ClusterName } from '@undermoon/cluster-meta';

import { findReplicationProblem } from './conditions.ts';
import { isUnused, type ProxyStatus, type ShapeInfo, type Snapshot } from '../snapshot.ts';
import type { ShardMember, ShardView } from '../view.ts';

/** The servers of a shard. */
export interface Shard extends Pick<ShardView, 'id' | 'master' | 'replicas'> {
  readonly cluster: ClusterName;
}

/** Returns the shape of a cluster. A snapshot without shapes describes clusters of chunks. */
export function getShape({ shapes }: Pick<Snapshot, 'shapes'>, cluster: ClusterName): ShapeInfo {
  return (
    shapes?.find((shape) => shape.cluster === cluster) ?? {
      cluster,
      layout: 'chunks',
      replicas: 1,
      isStrict: false,
      plannedShardCount: null,
      incomingServers: [],
      displacedMasters: [],
    }
  );
}

/** Arranges the servers of some proxies by shard, in the order of the IDs. */
export function listShards(proxies: readonly ProxyStatus[]): Shard[] {
  const servers = new Map<string, ShardMember>();
  const masters: (readonly [ClusterName, ShardMember])[] = [];
  for (const { address: proxy, host, zone, cluster, epoch, isFailed, nodes } of proxies) {
    for (const node of nodes) {
      if (cluster === null || isUnused(node)) continue;
      const isUp = epoch !== null && !isFailed && !node.hasDataLoss;
      const isInSync = isUp && findReplicationProblem(node) === null;
      const server = { proxy, host, zone, isInSync, ...node };
      servers.set(node.address, server);
      if (node.role === 'master') masters.push([cluster, server]);
    }
  }
  return masters
    .map(([cluster, master]) => {
      const replicas = master.peers.flatMap((peer) => servers.get(peer) ?? []);
      return { cluster, id: master.shard ?? 0, master, replicas };
    })
    .toSorted((a, b) => a.id - b.id);
}

/** Lists the master of a shard, followed by its replicas. */
export function listServers({ master, replicas }: Omit<Shard, 'cluster'>): ShardMember[] {
  return [master, ...replicas];
}
