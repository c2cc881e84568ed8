import type { StoredCluster } from '@undermoon/broker-api';
import type { ListedReplica, NodeAddress, ReplicaAddress } from '@undermoon/cluster-meta';
import { getOrCreate, groupBy } from '@undermoon/runtime';
import { countSlots } from '@undermoon/slots';
import { diffStates } from './changes.ts';
import { bumpCluster } from './epoch.ts';
import type { StoreState } from './model.ts';
import { listShards } from './shard.ts';

/**
 * Lists the addresses announced to clients as replicas, leaving out failed proxies. Clients keep one role and one master
 * per address. So a proxy that also hosts masters is listed under its replica address, and one that replicates several
 * proxies is listed under the one with which it shares the most slots.
 */
export function listedReplicas(
  state: StoreState,
  cluster: StoredCluster,
): readonly ListedReplica[] {
  const masterProxies = new Set<NodeAddress>();
  const sharedSlots = new Map<NodeAddress, Map<NodeAddress, number>>();
  for (const { masterProxy, replicas, slots } of listShards(cluster)) {
    masterProxies.add(masterProxy);
    for (const { proxy } of replicas) {
      const counts = getOrCreate(sharedSlots, proxy, () => new Map<NodeAddress, number>());
      counts.set(masterProxy, (counts.get(masterProxy) ?? 0) + countSlots(slots));
    }
  }
  const listed = [...sharedSlots].flatMap(([proxy, counts]): ListedReplica[] => {
    const [master] = [...counts].reduce((most, each) => (each[1] > most[1] ? each : most));
    const address = masterProxies.has(proxy) ? state.proxies.get(proxy)?.replicaAddress : proxy;
    return address && !state.failedProxies.has(proxy) ? [{ master, address }] : [];
  });
  const byMaster = groupBy(listed, ({ master }) => master);
  return cluster.proxies.flatMap((proxy) => byMaster.get(proxy) ?? []);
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
 * member changes its replica address, is failed over or registers again.
 */
export function bumpChangedReplicaLists(before: StoreState, after: StoreState): StoreState {
  if (before.proxies === after.proxies && before.failedProxies === after.failedProxies) {
    return after;
  }
  let next = after;
  for (const address of diffStates(before, after).proxies) {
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
