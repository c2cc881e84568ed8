// Describes the registered proxies to `place`, and its shortages to the user.

import type { ShardServer, StoredCluster, StoredProxy } from '@undermoon/broker-api';
import { getOwner, mayServe } from '@undermoon/broker-api/internal';
import {
  findServerMisfit,
  getReleaseKey,
  type NodeAddress,
  type ServerProfile,
} from '@undermoon/cluster-meta';
import { groupBy, nameSome } from '@undermoon/runtime';
import type { StoreError } from '../state/command.ts';
import { listFormerShards } from '../state/former-replica.ts';
import { compareText, type StoreState } from '../state/model.ts';
import type { ServerProfiles } from '../state/proxy-status.ts';
import type { PlacementHost, ReleaseShortage, ServerShortage } from './placement-types.ts';
import { isUnusable } from '../state/client-outage.ts';

/** Checks whether a proxy is free and in service. It may still have a former replica. */
export function isSpare(state: StoreState, proxy: StoredProxy): boolean {
  return proxy.cluster === null && isInService(state, proxy);
}

/** Checks whether a proxy is neither failed, drained, reported nor unusable. */
export function isInService(state: StoreState, proxy: StoredProxy): boolean {
  const { proxyAddress, isDrained } = proxy;
  if (isDrained || isUnusable(proxy)) return false;
  return !state.failedProxies.has(proxyAddress) && !state.failures.has(proxyAddress);
}

/** Lists the spares from which placement may choose for these clusters: their own, and the unassigned ones. */
export function listSpares(
  state: StoreState,
  ...clusters: readonly StoredCluster[]
): StoredProxy[] {
  return [...state.proxies.values()].filter(
    (proxy) => isSpare(state, proxy) && clusters.some(({ name }) => mayServe(proxy, name)),
  );
}

/** Checks whether a proxy is a spare whose servers are safe to empty. */
export function isAllocatable(state: StoreState, proxy: StoredProxy): boolean {
  return isSpare(state, proxy) && listFormerShards(state, proxy).length === 0;
}

export function listMembers(state: StoreState, { proxies }: StoredCluster): StoredProxy[] {
  return proxies.flatMap((address) => state.proxies.get(address) ?? []);
}

/** Lists the servers in no shard that the clusters have or may claim. Their proxies may be reported, but not failed. */
export function listFreeServers(
  state: StoreState,
  clusters: readonly StoredCluster[],
): ShardServer[] {
  const placed = clusters.flatMap(({ shards, plannedShards = [] }) => [
    ...shards,
    ...plannedShards,
  ]);
  const used = new Set(placed.flatMap(({ servers }) => servers.map(({ address }) => address)));
  const vacatedProxies = clusters.flatMap((cluster) => cluster.vacatedProxies ?? []);
  const spares = listSpares(state, ...clusters).filter((proxy) => isAllocatable(state, proxy));
  return [...clusters.flatMap((cluster) => listMembers(state, cluster)), ...spares]
    .filter((proxy) => !proxy.isDrained && !isUnusable(proxy))
    .filter(({ proxyAddress }) => !state.failedProxies.has(proxyAddress))
    .flatMap((proxy) => proxy.nodeAddresses.map((address) => toShardServer(proxy, address)))
    .filter(({ address, proxy }) => !used.has(address) && !vacatedProxies.includes(proxy));
}

export function toShardServer(proxy: StoredProxy, address: NodeAddress): ShardServer {
  return { address, proxy: proxy.proxyAddress, host: proxy.host };
}

/** Groups proxies by host. `listServers` names the units that are placed on a proxy. */
export function toHosts(
  proxies: readonly StoredProxy[],
  listServers: (proxy: StoredProxy) => readonly string[],
  { name: cluster }: StoredCluster,
  profiles: ServerProfiles = {},
): PlacementHost[] {
  const sorted = proxies.toSorted((a, b) => compareText(a.proxyAddress, b.proxyAddress));
  // A cluster uses its own spares first, then unassigned ones. Only `addChunks` offers those of other clusters.
  const hasOwnSpares = proxies.some(({ assignedTo }) => assignedTo === cluster);
  const isFallback = (proxy: StoredProxy): boolean =>
    getOwner(proxy) === null ? hasOwnSpares : !mayServe(proxy, cluster);
  return [...groupBy(sorted, ({ host }) => host)].map(([name, own]) => ({
    name,
    zone: own.find(({ zone }) => zone !== null)?.zone ?? null,
    proxies: own.map((proxy) => ({
      address: proxy.proxyAddress,
      servers: listServers(proxy),
      isMember: proxy.cluster !== null,
      isFallback: isFallback(proxy),
      weight: proxy.weight,
      release: getReleaseKey(profiles[proxy.proxyAddress]?.filter((each) => each !== null) ?? []),
    })),
  }));
}

/** Lists the hosts of each shard in the store, except for those in `excluded`. */
export function listOtherShards(
  state: StoreState,
  excluded: readonly StoredCluster['shards'][number][],
): string[][] {
  const own = new Set(excluded);
  return [...state.clusters.values()]
    .flatMap(({ shards }) => shards.filter((shard) => !own.has(shard)))
    .map(({ servers }) => servers.map(({ host }) => host));
}

/** Checks whether the masters of a cluster acknowledge a write only once their replicas have it. */
export function waitsForReplicas({ replicas, config }: StoredCluster): boolean {
  return replicas > 0 && config.durability !== 'async';
}

/** The reason that `findPairMisfit` gives while one of the proxies has not reported its servers. */
export const NOT_CHECKED = 'not checked yet';

/** Says why a server cannot replicate a master, or returns `null` if it can or the proxies are too old to tell. */
export function findPairMisfit(
  state: StoreState,
  cluster: StoredCluster,
  [replica, master]: readonly [replica: ShardServer, master: ShardServer],
  profiles: ServerProfiles | undefined,
): string | null {
  if (profiles === undefined) return null;
  if (!profiles[replica.proxy] || !profiles[master.proxy]) return NOT_CHECKED;
  const [own, other] = [replica, master].map((each) => findProfile(state, each, profiles));
  if (own === null) return 'it is down';
  if (own?.asyncOnlyReason !== undefined && waitsForReplicas(cluster))
    return `${own.asyncOnlyReason}, so it needs the durability async`;
  if (!own || !other) return null;
  return findServerMisfit(own, other, cluster.config.redis?.['maxmemory'] !== undefined);
}

/** Returns the profile of a server, `null` if it is down, or `undefined` if it is unknown. */
export function findProfile(
  state: StoreState,
  { address, proxy }: ShardServer,
  profiles: ServerProfiles,
): ServerProfile | null | undefined {
  return profiles[proxy]?.[state.proxies.get(proxy)?.nodeAddresses.indexOf(address) ?? -1];
}

/** In ordered mode, returns the proxies with these indexes, or says which one is missing. */
export function findOrderedProxies(
  candidates: readonly StoredProxy[],
  indexes: readonly number[],
): StoredProxy[] | StoreError {
  const sorted = candidates.toSorted(
    (a, b) =>
      Number(a.cluster === null) - Number(b.cluster === null) ||
      compareText(a.proxyAddress, b.proxyAddress),
  );
  const byIndex = groupBy(sorted, ({ index }) => index);
  const gap = indexes.find((index) => !byIndex.has(index));
  if (gap === undefined) return indexes.flatMap((index) => byIndex.get(index)?.[0] ?? []);
  const message = `no proxy with index ${gap} is available`;
  return { ok: false, code: 'PROXY_RESOURCE_OUT_OF_ORDER', message };
}

/** Says which servers are missing, and where. */
export function describeShortage(shortage: ServerShortage | ReleaseShortage): string {
  if (shortage.kind === 'release') {
    return 'the servers of a shard must run the same product and minor version, and the free ones differ';
  }
  const { missingServers, missingHosts, hostCount, excludedHosts, excludedZones } = shortage;
  const needed = `need ${formatCount(missingServers, 'more server')}`;
  if (missingHosts > 0) {
    return `${needed} and ${formatCount(missingHosts, 'more host')}, because the servers of a shard must be on different hosts; ${formatCount(hostCount, 'host')} can be used`;
  }
  const outside = [
    ...excludedZones.map((zone) => `zone ${zone}`),
    ...excludedHosts.map((host) => `host ${host}`),
  ];
  return outside.length === 0 ? needed : `${needed} outside ${nameSome(outside)}`;
}

/** Explains why spares are not used. It does not name those of other clusters, which the caller may not see. */
export function describeReserved(state: StoreState, cluster: StoredCluster): string {
  const reserved = [...state.proxies.values()].filter(
    (proxy) =>
      isSpare(state, proxy) && !(isAllocatable(state, proxy) && mayServe(proxy, cluster.name)),
  );
  const own = reserved.filter(
    (proxy) => mayServe(proxy, cluster.name) && !isReservedForOthers(state, proxy, cluster),
  );
  const named = own
    .slice(0, 3)
    .map(({ proxyAddress }) => `; ${proxyAddress} is reserved until its replacement is in sync`);
  const others =
    own.length < reserved.length
      ? '; spares are reserved for other clusters (see "undermoon proxy assign --help")'
      : '';
  return named.join('') + others;
}

/** Checks whether a proxy has a former replica of another cluster. */
export function isReservedForOthers(
  state: StoreState,
  proxy: StoredProxy,
  { proxies }: StoredCluster,
): boolean {
  return listFormerShards(state, proxy).some(({ masterProxy }) => !proxies.includes(masterProxy));
}

export function noResource(message: string): StoreError {
  return { ok: false, code: 'NO_AVAILABLE_RESOURCE', message };
}

function formatCount(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
