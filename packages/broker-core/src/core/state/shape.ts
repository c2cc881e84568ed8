import type {
  PlannedShard,
  ShapeStatus,
  ShardServer,
  StoredCluster,
  StoredShard,
} from '@undermoon/broker-api';
import { getMaster, isIdle, UNTRACKED_RECORD } from '@undermoon/broker-api/internal';
import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import { isUnusable } from './client-outage.ts';
import type { StoreError } from './command.ts';
import { joinCluster } from './epoch.ts';
import { isMigrating, withMembership, type StoreState } from './model.ts';
import { isTracked, listInSyncReplicas, removeServer } from './shard-record.ts';
import { listShards, toShard, type Shard } from './shard.ts';

/** Creates a shard without slots. */
export function createShard({ id, servers }: PlannedShard): StoredShard {
  return {
    id,
    servers,
    master: requireDefined(servers[0]).address,
    slots: [],
    ...UNTRACKED_RECORD,
  };
}

/** Lists the proxies with a server that is in a shard, or is planned for one. */
export function listUsedProxies({ shards, plannedShards = [] }: StoredCluster): Set<NodeAddress> {
  return new Set(
    [...shards, ...plannedShards].flatMap(({ servers }) => servers.map(({ proxy }) => proxy)),
  );
}

/** Stores a cluster with the next epoch. The proxies that it uses become members, and the `freed` ones leave unless they are used. */
export function storeShards(
  state: StoreState,
  cluster: StoredCluster,
  freed: readonly NodeAddress[] = [],
): StoreState {
  const used = listUsedProxies(cluster);
  const left = new Set(freed.filter((proxy) => !used.has(proxy)));
  const kept = new Set(cluster.proxies.filter((proxy) => !left.has(proxy)));
  const added = [...used].filter((proxy) => !kept.has(proxy));
  const proxies = [...kept, ...added];
  return joinCluster(withMembership(state, left, null), { ...cluster, proxies }, added);
}

/**
 * Gives a shard other replicas. Until one of them is in sync, the first one that left is reserved as its former replica.
 * @param version The epoch with which the cluster will be stored.
 */
export function withServers(
  cluster: StoredCluster,
  shard: Shard,
  servers: readonly ShardServer[],
  version: Epoch,
): StoredShard {
  const left = shard.replicas.filter(({ address }) => !hasServer({ ...shard, servers }, address));
  const rest = left.reduce(
    (each, { address }) => toShard(cluster, removeServer(each, address, version)),
    shard,
  );
  const isAtRisk = cluster.replicas > 0 && isTracked(rest) && listInSyncReplicas(rest).length === 0;
  const formerReplica = isAtRisk ? (shard.formerReplica ?? left[0]?.address) : undefined;
  const leftSyncAt = left.length > 0 && isAtRisk ? null : rest.leftSyncAt;
  return { ...rest, servers, leftSyncAt, formerReplica };
}

/** Returns the cluster with another plan. */
export function withPlan(
  cluster: StoredCluster,
  plannedShards: readonly PlannedShard[],
  vacatedProxies: readonly NodeAddress[],
): StoredCluster {
  const vacated = vacatedProxies.length > 0 && { vacatedProxies };
  const { vacatedProxies: _vacated, ...rest } = cluster;
  return { ...rest, plannedShards, ...vacated };
}

export function withoutPlan(cluster: StoredCluster): StoredCluster {
  const {
    plannedShards: _planned,
    vacatedProxies: _vacated,
    previousReplicas: _previous,
    needsCleanup: _cleanup,
    ...rest
  } = cluster;
  return rest;
}

/** Drops the plan of a cluster and frees its unused proxies. A drained one stays, because it still routes requests. */
export function endShapeChange(state: StoreState, cluster: StoredCluster): StoreState {
  const freed = cluster.proxies.filter((proxy) => !state.proxies.get(proxy)?.isDrained);
  return storeShards(state, withoutPlan(cluster), freed);
}

/** Checks whether two shards have the same servers in the same order. */
export function hasSameServers(left: PlannedShard, right: PlannedShard | undefined): boolean {
  return (
    left.servers.length === right?.servers.length &&
    left.servers.every(({ address }, index) => address === right.servers[index]?.address)
  );
}

export function hasServer({ servers }: PlannedShard, address: NodeAddress): boolean {
  return servers.some((server) => server.address === address);
}

/** Checks whether the planned shards differ from those that own slots. */
export function needsMigration({ shards, plannedShards }: StoredCluster): boolean {
  if (plannedShards === undefined) return false;
  const owners = new Set(shards.filter(({ slots }) => slots.length > 0).map(({ id }) => id));
  return owners.size !== plannedShards.length || plannedShards.some(({ id }) => !owners.has(id));
}

/** Says why a cluster cannot have these settings with these numbers of replicas and shards, or returns `null` if it can. */
export function findSettingConflict(
  { enableOrderedProxy }: StoreState,
  { name, config, replicas, shards, plannedShards = [] }: StoredCluster,
  shardCount: number = Math.max(shards.length, plannedShards.length),
): StoreError | null {
  if (!config.sharding && shardCount > 1) {
    const existing = Math.max(shards.length, plannedShards.length);
    const fix =
      existing > 1
        ? `run "undermoon cluster scale ${name} --shards 1" first`
        : `run "undermoon cluster config set ${name} sharding true" first`;
    return invalidShape(
      `sharding can be false only with one shard${existing > 0 ? `; ${fix}` : ''}`,
    );
  }
  if (config.durability === 'replicated_strict' && replicas === 0)
    return invalidShape(
      'the durability replicated_strict needs at least one replica per shard; use replicated or async while there are none',
    );
  if (!config.recreateLostShards) return null;
  if (enableOrderedProxy)
    return invalidShape(
      'recreate_lost_shards needs free servers, which ordered mode (Kubernetes) does not have; a lost pod is restarted instead',
    );
  if (replicas === 0) return null;
  return invalidShape(
    'recreate_lost_shards is only for a cluster with 0 replicas; set it to false to have replicas',
  );
}

function invalidShape(message: string): StoreError {
  return { ok: false, code: 'INVALID_SHAPE', message };
}

export function getShapeStatus(state: StoreState, cluster: StoredCluster): ShapeStatus {
  const { shards, plannedShards } = cluster;
  return {
    shards: shards.filter((shard) => !isIdle(cluster, shard)).length,
    replicas: Math.min(...shards.map(({ servers }) => servers.length)) - 1,
    desiredShards: (plannedShards ?? shards).length,
    desiredReplicas: cluster.replicas,
    phase: getPhase(cluster),
    blocker: plannedShards === undefined ? null : findBlocker(state, cluster, plannedShards),
  };
}

function getPhase(cluster: StoredCluster): ShapeStatus['phase'] {
  if (cluster.plannedShards === undefined) return 'complete';
  if (isMigrating(cluster)) return 'migrating';
  if (needsMigration(cluster)) return 'syncing';
  if (cluster.shards.length > cluster.plannedShards.length) return 'cleanup';
  const planned = new Map(cluster.plannedShards.map((shard) => [shard.id, shard]));
  const isSynced = listShards(cluster).every(
    (shard) =>
      hasSameServers(shard, planned.get(shard.id)) &&
      listInSyncReplicas(shard).length === shard.replicas.length,
  );
  return cluster.needsCleanup && isSynced ? 'cleanup' : 'syncing';
}

function findBlocker(
  state: StoreState,
  cluster: StoredCluster,
  planned: readonly PlannedShard[],
): string | null {
  if (cluster.isPaused) return 'the slot migrations are paused';
  const current = new Map(cluster.shards.map((shard) => [shard.id, shard]));
  for (const { id, servers } of planned) {
    const shard = current.get(id);
    const isChanging =
      shard === undefined ||
      isIdle(cluster, shard) ||
      shard.servers.length !== servers.length ||
      servers.some(({ address }) => !hasServer(shard, address));
    for (const { address, proxy } of servers) {
      const isDown = state.failedProxies.has(proxy) || state.failures.has(proxy);
      const hasData = address === shard?.master && !isIdle(cluster, shard);
      if (isDown) {
        const advice = hasData ? suggestCancel(state, cluster, shard) : 'add a server';
        return `shard ${id} needs ${proxy}, which is down; restart it or ${advice}`;
      }
      if (isChanging && state.proxies.get(proxy)?.isDrained)
        return `shard ${id} needs ${proxy}, which is drained`;
      if (isChanging && isUnusable(state.proxies.get(proxy)))
        return `shard ${id} needs ${proxy}, which accepts no clients`;
    }
  }
  return null;
}

/**
 * Advises how to end a change that waits for this shard. A source refuses to cancel once its destination may own the
 * slots, so a lost destination without a replica may need a forced failover.
 */
function suggestCancel(state: StoreState, cluster: StoredCluster, shard: StoredShard): string {
  const cancel = `cancel the change with "undermoon cluster migrations ${cluster.name} --cancel"`;
  const isDestination = cluster.migrations.some(({ to }) => to === shard.id);
  if (!isDestination || shard.servers.length > 1 || state.enableOrderedProxy) return cancel;
  const { proxy, address } = getMaster(shard);
  return `${cancel}. If that is refused, "undermoon proxy failover ${proxy} --node ${address} --force" continues on a free server, without the data of ${address}`;
}
