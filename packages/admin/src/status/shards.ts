import { isIdle, type StoredCluster } from '@undermoon/broker-api/client';
import { getReplicaState, type ClusterName, type NodeAddress } from '@undermoon/cluster-meta';
import { nameSome } from '@undermoon/runtime';

import {
  findReplicationProblem,
  isUnused,
  type ProxyStatus,
  type ShapeInfo,
  type Snapshot,
} from './snapshot.ts';
import type { ShardMember, ShardView } from './view.ts';

/** The servers of a shard. */
export interface Shard extends Pick<ShardView, 'id' | 'master' | 'replicas'> {
  readonly cluster: ClusterName;
}

/** Extracts the shape of a cluster from the broker's metadata. */
export function toShapeInfo(cluster: StoredCluster): ShapeInfo {
  const { name, layout, replicas, shards, plannedShards, config } = cluster;
  return {
    cluster: name,
    layout,
    replicas,
    isStrict: config.durability === 'replicated_strict',
    plannedShardCount: plannedShards?.length ?? null,
    ...(layout === 'shards' && plannedShards === undefined && findLeftovers(cluster)),
    incomingServers: shards.flatMap(({ servers, master, sync }) => {
      const others = servers.flatMap(({ address }) => (address === master ? [] : address));
      const behind = others.filter((address) => getReplicaState(sync, address) !== 'in-sync');
      return others.length - behind.length >= replicas ? behind : [];
    }),
    displacedMasters: shards.flatMap(({ servers, master }) =>
      servers[0]?.address === master ? [] : master,
    ),
    ...(config.recreateLostShards && { witnesses: Object.fromEntries(listWitnesses(cluster)) }),
  };
}

function findLeftovers(cluster: StoredCluster): Pick<ShapeInfo, 'leftovers'> {
  const { shards, replicas } = cluster;
  const idleShards = shards.filter((shard) => isIdle(cluster, shard)).map(({ id }) => id);
  const oversizedShards = shards
    .filter(({ servers }) => servers.length > replicas + 1)
    .map(({ id }) => id);
  return idleShards.length + oversizedShards.length === 0
    ? {}
    : { leftovers: { idleShards, oversizedShards } };
}

function listWitnesses({ shards }: StoredCluster): (readonly [NodeAddress, NodeAddress])[] {
  return shards.flatMap(({ master, sync }) =>
    sync.witness && sync.isWitnessed ? [[master, sync.witness.node] as const] : [],
  );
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

/**
 * Says how many of a shard's replicas are in sync, as in `1 of 2 replicas in sync`. One that is being moved in does not
 * count, and one that the shard lacks does.
 */
export function formatReplicaSync(
  { replicas }: Pick<ShardView, 'replicas'>,
  desiredCount: number,
): string {
  const inSync = replicas.filter(({ isInSync }) => isInSync).length;
  const total = Math.max(inSync, desiredCount);
  return total === 0
    ? 'no replicas'
    : `${inSync} of ${total} replica${total === 1 ? '' : 's'} in sync`;
}

/** Names some shards, as in `shard 1` or `shards 1, 2, 3 and 4 more`. */
export function nameShards(shards: readonly { readonly id: number }[]): string {
  return `${shards.length === 1 ? 'shard' : 'shards'} ${nameSome(shards.map(({ id }) => id))}`;
}
