import type { ClusterPlan } from '@undermoon/broker-api';
import type { ClusterName } from '@undermoon/cluster-meta';
import { countSlots } from '@undermoon/slots';
import type { StoreState } from '../state/model.ts';
import { clusterMigrations } from '../state/query.ts';
import { countServers } from '../state/shard.ts';

/** Describes how a cluster differs between two states. Returns `null` if it does not exist in `after`. */
export function planBetween(
  before: StoreState,
  after: StoreState,
  clusterName: ClusterName,
): ClusterPlan | null {
  const old = before.clusters.get(clusterName);
  const cluster = after.clusters.get(clusterName);
  if (cluster === undefined) return null;
  const had = new Set(old?.proxies);
  const has = new Set(cluster.proxies);
  const tasks = clusterMigrations(cluster, 0).migrations.map(({ task }) => task);
  return {
    clusterName,
    nodeNumber: countServers(cluster.shards),
    addedProxies: [...has].filter((address) => !had.has(address)),
    removedProxies: [...had].filter((address) => !has.has(address)),
    slotCount: tasks.reduce((sum, task) => sum + countSlots(task.slots.ranges), 0),
    tasks,
  };
}
