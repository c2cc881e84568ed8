import type { StoredCluster } from '@undermoon/broker-api';
import {
  type ClusterMeta,
  getReplicaState,
  type ListedMember,
  type ListedReplica,
  type NodeAddress,
  type ReplicaAddress,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import { unionRanges } from '@undermoon/slots';
import { diffStates } from './changes.ts';
import { isUnusable } from './client-outage.ts';
import { bumpCluster } from './epoch.ts';
import { isFailoverBlocked, type StoreState } from './model.ts';
import { listShards, type Shard } from './shard.ts';

/** Returns the parts of a cluster's metadata that only describe it to clients. */
export function listAnnouncements(
  state: StoreState,
  cluster: StoredCluster,
): Pick<ClusterMeta, 'replicas' | 'replicaAddresses' | 'members'> {
  const members = listMembers(state, cluster);
  return {
    replicas: listedReplicas(state, cluster),
    replicaAddresses: listReplicaAddresses(state, cluster),
    ...(members.length > 0 && { members }),
  };
}

/**
 * Lists the addresses announced to clients as replicas, leaving out failed proxies. Clients remember the role of an
 * address, so these are always replica addresses, even for a proxy without masters.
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
        const address = state.proxies.get(proxy)?.replicaAddress;
        if (!address || state.failedProxies.has(proxy)) return [];
        // A proxy that is down is marked as failed only after the replacement delay.
        const isAway =
          state.failures.has(proxy) && getReplicaState(shard.sync, server) !== 'in-sync';
        if (isAway && shard.sync.isTracked) return [];
        if (cluster.layout === 'chunks') return [{ master, address }];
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

/**
 * A proxy without masters stays in CLUSTER NODES, because Lettuce follows a redirect only to a node that it knows.
 * Without a replica address it gets no state, so that the metadata remains that of undermoon 0.6.2.
 */
function listMembers(
  { proxies, failedProxies, failures }: StoreState,
  cluster: StoredCluster,
): readonly ListedMember[] {
  const shards = listShards(cluster);
  const byMasterProxy = groupBy(shards, ({ masterProxy }) => masterProxy);
  const withReplicas = new Set(
    shards.flatMap(({ replicas }) => replicas.map(({ proxy }) => proxy)),
  );
  const withSyncedReplicas = new Set(
    shards.flatMap(({ sync, replicas }) =>
      replicas.flatMap(({ proxy, address }) =>
        !sync.isTracked || getReplicaState(sync, address) === 'in-sync' ? proxy : [],
      ),
    ),
  );
  const findState = (address: NodeAddress): ListedMember['state'] => {
    const isBlocked = ({ master }: Shard): boolean =>
      isFailoverBlocked({ failures }, address, master);
    const own = byMasterProxy.get(address);
    // A report alone may be about one server, or come from a coordinator that is cut off.
    const isGone = failures.has(address) && !withSyncedReplicas.has(address);
    if (own !== undefined) return isGone && own.every(isBlocked) ? 'failed' : undefined;
    if (isGone || failedProxies.has(address)) return 'failed';
    if (!withReplicas.has(address)) return undefined;
    const proxy = proxies.get(address);
    return proxy?.isDrained || isUnusable(proxy) ? 'drained' : 'standby';
  };
  return cluster.proxies.flatMap((address) => {
    const { zone, replicaAddress } = proxies.get(address) ?? {};
    const state = replicaAddress ? findState(address) : undefined;
    return zone || state ? { address, ...(zone && { zone }), ...(state && { state }) } : [];
  });
}

/** Lists the replica addresses of a cluster's proxies, in their order. */
function listReplicaAddresses(
  state: StoreState,
  { proxies }: StoredCluster,
): readonly ReplicaAddress[] {
  return proxies.flatMap((proxyAddress) => {
    const replicaAddress = state.proxies.get(proxyAddress)?.replicaAddress ?? null;
    return replicaAddress === null ? [] : [{ proxyAddress, replicaAddress }];
  });
}

/**
 * Bumps the epoch of clusters whose announcements changed although the cluster record did not. That happens when a
 * member changes its replica address or zone, is drained, is reported, is failed over or returns.
 */
export function bumpChangedReplicaLists(before: StoreState, after: StoreState): StoreState {
  const parts = ['proxies', 'failedProxies', 'failures'] as const;
  if (parts.every((part) => before[part] === after[part])) return after;
  const reported = [...before.failures.keys(), ...after.failures.keys()].filter(
    (address) => before.failures.get(address)?.blocked !== after.failures.get(address)?.blocked,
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
  return (
    JSON.stringify(listAnnouncements(before, cluster)) ===
    JSON.stringify(listAnnouncements(after, cluster))
  );
}
