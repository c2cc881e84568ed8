import type { StoredCluster } from '@undermoon/broker-api';
import {
  getReplicaState,
  type ListedReplica,
  type NodeAddress,
  type ReplicaAddress,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import { unionRanges } from '@undermoon/slots';
import { diffStates } from './changes.ts';
import { bumpCluster } from './epoch.ts';
import type { StoreState } from './model.ts';
import { listShards, type Shard } from './shard.ts';

/**
 * Lists the addresses announced to clients as replicas, leaving out failed proxies. Clients keep one role per address,
 * so a proxy that also hosts masters is listed under its replica address.
 */
export function listedReplicas(
  state: StoreState,
  cluster: StoredCluster,
): readonly ListedReplica[] {
  const byMaster = groupBy(listShards(cluster), ({ masterProxy }) => masterProxy);
  const outgoing = groupBy(cluster.migrations, ({ from }) => from);
  return cluster.proxies.flatMap((master) => {
    const listed = (byMaster.get(master) ?? []).flatMap((shard) => {
      const { id, slots: stable, replicas } = shard;
      const slots = (outgoing.get(id) ?? []).reduce(
        (all, { ranges }) => unionRanges(all, ranges),
        stable,
      );
      return replicas.flatMap(({ proxy, address: server }): ListedReplica[] => {
        const address = byMaster.has(proxy) ? state.proxies.get(proxy)?.replicaAddress : proxy;
        if (!address || state.failedProxies.has(proxy)) return [];
        if (cluster.layout === 'chunks') {
          // A proxy that is down is marked as failed only after the replacement delay.
          const isAway =
            state.failures.has(proxy) && getReplicaState(shard.sync, server) !== 'in-sync';
          return isAway && shard.sync.isTracked ? [] : [{ master, address }];
        }
        return isListed(shard, server) ? [{ master, address, shard: { server, slots } }] : [];
      });
    });
    // In a chunk, one proxy replicates all masters of the other.
    return cluster.layout === 'chunks' ? listed.slice(0, 1) : listed;
  });
}

/**
 * Leaves out a replica that is out of sync, because it may be stale or down. The replacement of a shard's only replica is
 * listed at once, because clients reload their slot maps after the failure but not after the sync. Until then, its proxy
 * forwards reads to the master.
 */
function isListed({ sync, replicas, formerReplica }: Shard, replica: NodeAddress): boolean {
  const isReplacement = formerReplica !== undefined && replicas.length === 1;
  return isReplacement || getReplicaState(sync, replica) !== 'out-of-sync';
}

/** Lists the replica addresses of a cluster's proxies, in their order. */
export function listReplicaAddresses(
  state: StoreState,
  { proxies }: StoredCluster,
): readonly ReplicaAddress[] {
  return proxies.flatMap((proxyAddress) => {
    const replicaAddress = state.proxies.get(proxyAddress)?.replicaAddress ?? null;
    return replicaAddress === null ? [] : [{ proxyAddress, replicaAddress }];
  });
}

/**
 * Bumps the epoch of clusters whose replica list changed although the cluster record did not. That happens when a
 * member changes its replica address, is reported, is failed over or returns.
 */
export function bumpChangedReplicaLists(before: StoreState, after: StoreState): StoreState {
  const parts = ['proxies', 'failedProxies', 'failures'] as const;
  if (parts.every((part) => before[part] === after[part])) return after;
  const reported = [...before.failures.keys(), ...after.failures.keys()].filter(
    (address) => before.failures.has(address) !== after.failures.has(address),
  );
  let next = after;
  for (const address of [...diffStates(before, after).proxies, ...reported]) {
    const name = after.proxies.get(address)?.cluster ?? null;
    const cluster = name === null ? undefined : next.clusters.get(name);
    if (cluster === undefined || before.clusters.get(cluster.name) !== cluster) continue;
    if (!hasSameLists(before, after, cluster)) next = bumpCluster(next, cluster);
  }
  return next;
}

function hasSameLists(before: StoreState, after: StoreState, cluster: StoredCluster): boolean {
  const addresses = listReplicaAddresses(after, cluster);
  const hadAddresses = listReplicaAddresses(before, cluster);
  // Without replica addresses, no proxy receives the list.
  if (addresses.length === 0 && hadAddresses.length === 0) return true;
  return (
    JSON.stringify(addresses) === JSON.stringify(hadAddresses) &&
    JSON.stringify(listedReplicas(before, cluster)) ===
      JSON.stringify(listedReplicas(after, cluster))
  );
}
