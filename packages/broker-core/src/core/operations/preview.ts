import type {
  ClusterPlan,
  PlannedShard,
  ServerChange,
  ShapePlan,
  StoredCluster,
} from '@undermoon/broker-api';
import { getMaster } from '@undermoon/broker-api/internal';
import type { ClusterName } from '@undermoon/cluster-meta';
import { countSlots } from '@undermoon/slots';
import { requireDefined } from '@undermoon/runtime';
import { analyzeFaultTolerance } from '../placement/fault-tolerance.ts';
import type { ApplyContext } from '../state/command.ts';
import { isDown } from '../state/failure-reports.ts';
import { isMigrating, type StoreState } from '../state/model.ts';
import { clusterMigrations } from '../state/query.ts';
import { createShard, hasServer, listUsedProxies, needsMigration } from '../state/shape.ts';
import { countServers } from '../state/shard.ts';
import { planSlots } from './scale-ops.ts';

/** Describes how a cluster changes from one state to the end of its plan in another. Returns `null` if it does not exist there. */
export function planBetween(
  before: StoreState,
  after: StoreState,
  clusterName: ClusterName,
  context: ApplyContext,
): ClusterPlan | null {
  const old = before.clusters.get(clusterName);
  const cluster = after.clusters.get(clusterName);
  if (cluster === undefined) return null;
  const { plannedShards } = cluster;
  const shards = plannedShards ?? cluster.shards;
  const had = new Set(old?.proxies);
  const used = listUsedProxies({ ...cluster, shards: shards.map(createShard) });
  for (const { id, sync } of cluster.shards) {
    if (sync.witness && shards.some((each) => each.id === id)) used.add(sync.witness.proxy);
  }
  const has = cluster.proxies.filter(
    (proxy) => !plannedShards || used.has(proxy) || after.proxies.get(proxy)?.isDrained,
  );
  const { migrations } = clusterMigrations(withPlannedMigrations(after, cluster, context), 0);
  const tasks = migrations.map(({ task }) => task);
  const kept = new Set(has);
  return {
    clusterName,
    nodeNumber: countServers(shards),
    addedProxies: has.filter((address) => !had.has(address)),
    removedProxies: [...had].filter((address) => !kept.has(address)),
    slotCount: tasks.reduce((sum, task) => sum + countSlots(task.slots.ranges), 0),
    tasks,
    ...(cluster.layout === 'shards' && { shape: describeShape(after, cluster, old, context) }),
  };
}

function withPlannedMigrations(
  state: StoreState,
  cluster: StoredCluster,
  context: ApplyContext,
): StoredCluster {
  if (isMigrating(cluster) || !needsMigration(cluster)) return cluster;
  const ids = new Set(cluster.shards.map(({ id }) => id));
  const added = (cluster.plannedShards ?? []).filter(({ id }) => !ids.has(id)).map(createShard);
  const grown = { ...cluster, shards: [...cluster.shards, ...added] };
  return planSlots(state, grown, context).state.clusters.get(cluster.name) ?? cluster;
}

function describeShape(
  state: StoreState,
  cluster: StoredCluster,
  old: StoredCluster | undefined,
  context: ApplyContext,
): ShapePlan {
  const shards = (cluster.plannedShards ?? cluster.shards).map(({ id, servers }) => ({
    id,
    servers,
  }));
  const existing = new Map(old?.shards.map((shard) => [shard.id, shard]));
  const ids = new Set(shards.map(({ id }) => id));
  const kept = (cluster.plannedShards ?? []).flatMap((planned) => {
    const shard = existing.get(planned.id);
    return shard ? [{ shard, planned }] : [];
  });
  // A failed server stays in the plan until it can be replaced, but is no copy.
  const running = shards.map(({ id, servers }) => ({
    id,
    servers: servers.filter(({ proxy }) => !isDown(state, proxy, context)),
  }));
  return {
    shards,
    replicas: cluster.replicas,
    addedShards: [...ids].filter((id) => !existing.has(id)),
    removedShards: [...existing.keys()].filter((id) => !ids.has(id)),
    serverChanges: kept.flatMap(({ shard, planned }) => listServerChanges(shard, planned)),
    switchovers: kept
      .map(({ shard, planned }) => ({
        shard: shard.id,
        from: getMaster(shard),
        to: requireDefined(planned.servers[0]),
      }))
      .filter(({ from, to }) => from.address !== to.address),
    faultTolerance: analyzeFaultTolerance(state, running),
  };
}

function listServerChanges(before: PlannedShard, after: PlannedShard): ServerChange[] {
  const removed = before.servers.filter(({ address }) => !hasServer(after, address));
  const added = after.servers.filter(({ address }) => !hasServer(before, address));
  return Array.from({ length: Math.max(removed.length, added.length) }, (_, index) => ({
    shard: before.id,
    from: removed[index] ?? null,
    to: added[index] ?? null,
  }));
}
