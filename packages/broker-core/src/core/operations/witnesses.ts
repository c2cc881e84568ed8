// The witnesses of a cluster with `recreate_lost_shards`. Each shard gets a free server on another host, and is recreated
// there. One server can witness any number of shards, but only one of each host. So the loss of any one host needs no
// more free servers than that host has masters.

import type { ShardServer, StoredCluster, StoredShard } from '@undermoon/broker-api';
import { getMaster } from '@undermoon/broker-api/internal';
import { nextEpoch, type NodeAddress, type Witness } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import { isAnyOccupied } from '../placement/occupied-servers.ts';
import { isInService, listFreeServers } from '../placement/proxy-pool.ts';
import type { ApplyContext } from '../state/command.ts';
import { joinCluster } from '../state/epoch.ts';
import { isDown } from '../state/failure-reports.ts';
import { withMembership, type StoreState } from '../state/model.ts';
import { findBackendStatus, type ProxyStatus } from '../state/proxy-status.ts';
import { listUsedProxies } from '../state/shape.ts';
import { withShards } from '../state/shard.ts';

/** Lists the proxies whose servers could be witnesses now. */
export function listWitnessProxies(state: StoreState, cluster: StoredCluster): NodeAddress[] {
  if (!cluster.config.recreateLostShards) return [];
  return [...new Set(listCandidates(state, cluster).map(({ proxy }) => proxy))];
}

/** Gives a witness to each shard that has none, or whose witness is down. Without another server, that one stays. */
export function appointWitnesses(
  state: StoreState,
  cluster: StoredCluster,
  statuses: readonly ProxyStatus[],
  context: ApplyContext,
): StoreState {
  if (!cluster.config.recreateLostShards) return state;
  const usable = listCandidates(state, cluster).filter(({ proxy, address }) => {
    const status = findBackendStatus(statuses, proxy, address);
    if (status?.needsReset || isAnyOccupied([address], context)) return false;
    return status?.isUp === true && !status.isLegacy;
  });
  const members = new Set(cluster.proxies);
  const byHost = groupBy(cluster.shards, (shard) => getMaster(shard).host);
  const getZone = ({ proxy }: ShardServer): string | null => state.proxies.get(proxy)?.zone ?? null;
  const changes = new Map<StoredShard, Witness>();
  for (const [host, shards] of byHost) {
    const taken = new Set(shards.map(({ sync }) => sync.witness?.node));
    for (const shard of shards) {
      const { sync, servers } = shard;
      const master = getMaster(shard);
      // Skip a shard whose master is down, because that could not confirm another witness.
      if (servers.length > 1 || sync.requestId === null || isDown(state, master.proxy, context))
        continue;
      if (usable.some(({ address }) => address === sync.witness?.node)) continue;
      const countMasters = ({ host: name }: ShardServer): number =>
        (byHost.get(name)?.length ?? 0) +
        usable.filter((each) => each.host === name && taken.has(each.address)).length;
      const [best] = usable
        .filter((each) => each.host !== host && !taken.has(each.address))
        .toSorted(
          (a, b) =>
            Number(getZone(a) === getZone(master)) - Number(getZone(b) === getZone(master)) ||
            Number(members.has(b.proxy)) - Number(members.has(a.proxy)) ||
            countMasters(a) - countMasters(b),
        );
      if (best === undefined) continue;
      taken.add(best.address);
      members.add(best.proxy);
      changes.set(shard, { node: best.address, proxy: best.proxy });
    }
  }
  return changes.size === 0 ? state : storeWitnesses(state, cluster, changes);
}

/**
 * Dismisses the witnesses that a command has put to another use or made unnecessary, and takes back the proxies of
 * the others if it has freed them. No other code needs to reserve them.
 */
export function reviewWitnesses(state: StoreState): StoreState {
  let next = state;
  for (const cluster of state.clusters.values()) {
    if (!cluster.shards.some(({ sync }) => sync.witness)) continue;
    const free = new Map(
      listFreeServers(next, [cluster]).map(({ address, proxy }) => [address, proxy]),
    );
    const changes = new Map<StoredShard, undefined>();
    let isFreed = false;
    for (const shard of cluster.shards) {
      const { witness } = shard.sync;
      if (witness === undefined) continue;
      const isWanted = cluster.config.recreateLostShards && shard.servers.length === 1;
      if (!isWanted || free.get(witness.node) !== witness.proxy) changes.set(shard, undefined);
      else isFreed ||= next.proxies.get(witness.proxy)?.cluster === null;
    }
    if (changes.size > 0 || isFreed) next = storeWitnesses(next, cluster, changes);
  }
  return next;
}

function listCandidates(state: StoreState, cluster: StoredCluster): ShardServer[] {
  return listFreeServers(state, [cluster]).filter(({ proxy }) => {
    const stored = state.proxies.get(proxy);
    return stored !== undefined && isInService(state, stored);
  });
}

/**
 * Stores the witnesses with a new version, which rejects the masters' requests about the former ones. Frees the proxies
 * that were only witnesses.
 */
function storeWitnesses(
  state: StoreState,
  cluster: StoredCluster,
  changes: ReadonlyMap<StoredShard, Witness | undefined>,
): StoreState {
  const version = nextEpoch(state.globalEpoch);
  const changed = withShards(
    cluster,
    [...changes].map(([shard, witness]) => {
      const { witness: _witness, isWitnessed: _isWitnessed, ...sync } = shard.sync;
      return { ...shard, sync: { ...sync, version, ...(witness && { witness }) } };
    }),
  );
  const witnesses = new Set(changed.shards.flatMap(({ sync }) => sync.witness?.proxy ?? []));
  const used = new Set([...listUsedProxies(cluster), ...witnesses]);
  const dismissed = new Set([...changes.keys()].map(({ sync }) => sync.witness?.proxy));
  // A drained proxy stays a member, because it still routes the requests of its clients.
  const freed = cluster.proxies.filter(
    (proxy) => dismissed.has(proxy) && !used.has(proxy) && !state.proxies.get(proxy)?.isDrained,
  );
  const added = [...witnesses].filter((proxy) => !cluster.proxies.includes(proxy));
  const proxies = [...cluster.proxies.filter((proxy) => !freed.includes(proxy)), ...added];
  return joinCluster(withMembership(state, freed, null), { ...changed, proxies }, added);
}
