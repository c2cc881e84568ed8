import type {
  PlannedShard,
  ShardRecord,
  ShardServer,
  StoredCluster,
  StoredShard,
} from '@undermoon/broker-api';
import { DEFAULT_WEIGHT, getMaster, isIdle } from '@undermoon/broker-api/internal';
import { pickUnknownFields, type NodeAddress } from '@undermoon/cluster-meta';
import { findProxyCluster, type StoreState } from './model.ts';

/** A stored shard with what follows from its roles and its cluster. */
export interface Shard extends StoredShard {
  readonly masterProxy: NodeAddress;
  /** The servers other than the master, in order of preference. */
  readonly replicas: readonly ShardServer[];
  /** False if the shard has no slots and no migrations, and therefore no data to lose. */
  readonly hasSlots: boolean;
}

/** A proxy that belongs to a cluster. */
export interface Member {
  readonly address: NodeAddress;
  readonly cluster: StoredCluster;
  /** The shards that have a server on it. There are none if all its servers are spares. */
  readonly shards: readonly Shard[];
}

export function listShards(cluster: StoredCluster): Shard[] {
  return cluster.shards.map((shard) => toShard(cluster, shard));
}

/** Returns `null` if the proxy is unknown or free. */
export function findMember(state: StoreState, address: NodeAddress): Member | null {
  const cluster = findProxyCluster(state, address);
  if (cluster === null) return null;
  // Neither a failover nor a drain concerns the shards of a standby, which its proxies do not manage.
  if (cluster.config.role === 'standby') return { address, cluster, shards: [] };
  const own = cluster.shards.filter(({ servers }) =>
    servers.some(({ proxy }) => proxy === address),
  );
  return { address, cluster, shards: own.map((shard) => toShard(cluster, shard)) };
}

/** Lists the shards whose master is on the given member. */
export function listMasterShards({ address, shards }: Member): Shard[] {
  return shards.filter(({ masterProxy }) => masterProxy === address);
}

export function hostsMaster(member: Member): boolean {
  return listMasterShards(member).length > 0;
}

/** Lists the other proxies that have a server of one of the member's shards. */
export function listPeerProxies({ address, shards }: Member): NodeAddress[] {
  const proxies = new Set(shards.flatMap(({ servers }) => servers.map(({ proxy }) => proxy)));
  return [...proxies].filter((proxy) => proxy !== address);
}

/** Finds the shard with this master on this proxy. */
export function findShard(
  state: StoreState,
  proxy: NodeAddress,
  master: NodeAddress,
): Shard | undefined {
  const member = findMember(state, proxy);
  return member ? listMasterShards(member).find((each) => each.master === master) : undefined;
}

/** Returns the preferred master of a shard if another server has that role, and otherwise `null`. */
export function findDisplacedServer({ servers: [first], master }: StoredShard): ShardServer | null {
  return first === undefined || first.address === master ? null : first;
}

/** Returns the lowest weight of a shard's proxies, because each of them stores all of its data. */
export function getShardWeight(state: StoreState, { servers }: PlannedShard): number {
  return Math.min(
    ...servers.map(({ proxy }) => state.proxies.get(proxy)?.weight ?? DEFAULT_WEIGHT),
  );
}

export function countServers(shards: readonly PlannedShard[]): number {
  return shards.reduce((sum, { servers }) => sum + servers.length, 0);
}

/** Returns a copy of the cluster in which these shards replace those with the same IDs. A `Shard` is stored without its derived fields. */
export function withShards(cluster: StoredCluster, changed: readonly StoredShard[]): StoredCluster {
  if (changed.length === 0) return cluster;
  const byId = new Map(changed.map((shard) => [shard.id, withRecord(shard, shard)]));
  return { ...cluster, shards: cluster.shards.map((shard) => byId.get(shard.id) ?? shard) };
}

export function toShard(cluster: StoredCluster, shard: StoredShard): Shard {
  const master = getMaster(shard);
  return {
    masterProxy: master.proxy,
    replicas: shard.servers.filter((server) => server !== master),
    hasSlots: !isIdle(cluster, shard),
    ...shard,
  };
}

/** Returns the shard without derived fields, and with its entire record replaced. */
export function withRecord(shard: StoredShard, record: ShardRecord): StoredShard {
  const { id, servers, master, slots } = shard;
  const { sync, leftSyncAt, formerReplica } = record;
  const optional = { ...(formerReplica && { formerReplica }), ...pickUnknownFields(shard) };
  return { id, servers, master, slots, sync, leftSyncAt, ...optional };
}
