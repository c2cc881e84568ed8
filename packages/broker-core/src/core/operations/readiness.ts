// What "served and in sync" means to the broker, both between the steps of a change of shape and for `waitUntilReady`.

import type { ShardServer, StoredCluster } from '@undermoon/broker-api';
import { getReplicaState, type NodeAddress } from '@undermoon/cluster-meta';
import { canSwitchOver } from '../placement/promotion.ts';
import type { ApplyContext, StoreCommands } from '../state/command.ts';
import { isDown } from '../state/failure-reports.ts';
import { isMigrating, type StoreState } from '../state/model.ts';
import { findBackendStatus, type ProxyStatus } from '../state/proxy-status.ts';
import { hasServer } from '../state/shape.ts';
import { isPromoting } from '../state/shard-record.ts';
import { listShards, type Shard } from '../state/shard.ts';

type Observation = Pick<StoreCommands['reconcile'], 'epochs' | 'statuses'>;

/** Finds a proxy that lacks the cluster's current metadata. One that is both unreachable and reported does not count. */
export function findOutdatedProxy(
  state: StoreState,
  cluster: StoredCluster,
  epochs: Observation['epochs'],
  context: ApplyContext,
): NodeAddress | undefined {
  return cluster.proxies.find((proxy) => {
    const epoch = epochs[proxy] ?? null;
    return epoch === null ? !isDown(state, proxy, context) : epoch < cluster.epoch;
  });
}

export function isServing(shard: Shard, statuses: readonly ProxyStatus[]): boolean {
  const status = findBackendStatus(statuses, shard.masterProxy, shard.master);
  return status?.isUp === true && !isPromoting(shard);
}

/** Checks whether a replica could take over now, even if its shard has no slots yet. */
export function isInSync(
  shard: Shard,
  replica: ShardServer,
  statuses: readonly ProxyStatus[],
): boolean {
  if (!hasServer(shard, replica.address)) return false;
  const isManaged = findBackendStatus(statuses, replica.proxy, replica.address)?.isManaged;
  return (
    (isManaged === false || getReplicaState(shard.sync, replica.address) === 'in-sync') &&
    canSwitchOver({ shard: { ...shard, hasSlots: true }, replica }, statuses)
  );
}

/** Says why a cluster is not yet served and in sync, or returns `null`. */
export function findReadinessBlocker(
  state: StoreState,
  cluster: StoredCluster,
  { epochs, statuses }: Observation,
  context: ApplyContext,
): string | null {
  const proxy = findOutdatedProxy(state, cluster, epochs, context);
  if (proxy !== undefined) {
    return (epochs[proxy] ?? null) === null
      ? `the proxy ${proxy} is unreachable or rejects the broker's login`
      : `the proxy ${proxy} lacks the current metadata; check that a coordinator is running`;
  }
  for (const shard of listShards(cluster)) {
    if (!isServing(shard, statuses)) return `the master ${shard.master} is not serving`;
    const behind = shard.replicas.find((replica) => !isInSync(shard, replica, statuses));
    if (behind !== undefined) return `the replica ${behind.address} is not in sync`;
    if (shard.replicas.length < cluster.replicas) return `shard ${shard.id} lacks a replica`;
  }
  if (isMigrating(cluster)) return 'slots are migrating';
  return cluster.plannedShards === undefined ? null : 'its shape is changing';
}
