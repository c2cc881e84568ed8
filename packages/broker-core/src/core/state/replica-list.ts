import type { StoredCluster } from '@undermoon/broker-api';
import type { ListedReplica, ReplicaAddress } from '@undermoon/cluster-meta';
import { diffStates } from './changes.ts';
import { bumpCluster } from './epoch.ts';
import { CHUNK_PARTS, hostsMaster, otherHalf, type StoreState } from './model.ts';

/**
 * Lists the addresses announced to clients as replicas: for each half with masters, the partner proxy unless it has
 * failed. Clients keep one role per address, so a partner that also hosts masters is listed under its replica
 * address.
 */
export function listedReplicas(
  state: StoreState,
  { chunks }: Pick<StoredCluster, 'chunks'>,
): readonly ListedReplica[] {
  return chunks.flatMap((chunk) =>
    CHUNK_PARTS.flatMap((half) => {
      const partner = chunk.proxyAddresses[otherHalf(half)];
      if (!hostsMaster({ chunk, half }) || state.failedProxies.has(partner)) return [];
      const address = hostsMaster({ chunk, half: otherHalf(half) })
        ? (state.proxies.get(partner)?.replicaAddress ?? null)
        : partner;
      return address === null ? [] : [{ master: chunk.proxyAddresses[half], address }];
    }),
  );
}

/** Lists the replica addresses of a cluster's proxies, in chunk order. */
export function listReplicaAddresses(
  state: StoreState,
  { chunks }: Pick<StoredCluster, 'chunks'>,
): readonly ReplicaAddress[] {
  return chunks.flatMap(({ proxyAddresses }) =>
    proxyAddresses.flatMap((proxyAddress) => {
      const replicaAddress = state.proxies.get(proxyAddress)?.replicaAddress ?? null;
      return replicaAddress === null ? [] : [{ proxyAddress, replicaAddress }];
    }),
  );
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
