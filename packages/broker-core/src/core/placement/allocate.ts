// Allocation of free proxies to chunks.
//
// The halves of a chunk are never in the same zone; a proxy without a zone counts as being in a zone of its own
// host. A pool of T proxies whose largest zone has m therefore yields min(T / 2, T - m) chunks, and the greedy
// algorithm always reaches that bound:
//
// - With n chunks left to form, a zone with T - n proxies is critical: if the next chunk skipped it, too few
//   partners would remain. Each step takes one half from every critical zone (at most two, since T >= 2n).
// - After such a step T - 2 proxies remain, and no zone has more than (T - 2) - (n - 1).
//
// To spread masters evenly, each host is capped at L masters of the cluster, using the smallest L that still yields
// all chunks. The first half comes from the host with the most proxies left. The second comes from the host that
// shares the fewest chunks with it, so that the load of a failed host is spread over many others.

import { UNTRACKED_RECORD, type StoredCluster, type StoredProxy } from '@undermoon/broker-api';
import { getReleaseKey } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import type { StoreError } from '../state/command.ts';
import { HostPool, isInZones, type FreeHost } from './host-pool.ts';
import { LinkTable } from './link-table.ts';
import type { ServerProfiles } from '../state/proxy-status.ts';
import { fitsChunk, listChunkServers, PROXIES_PER_CHUNK, type ProxyPair } from '../state/chunks.ts';
import { compareText, type StoreState } from '../state/model.ts';
import { listFormerShards } from '../state/former-replica.ts';

/** The pairs for the new chunks, or an error if there are not enough suitable proxies. */
export type Allocation = { readonly ok: true; readonly pairs: readonly ProxyPair[] } | StoreError;

/**
 * Chooses proxies for `chunkCount` additional chunks. Pass `null` as `cluster` for a new cluster. Each half replicates
 * the other, so two proxies are not paired if their `servers` are known to run different releases.
 */
export function allocateChunks(
  state: StoreState,
  chunkCount: number,
  cluster: StoredCluster | null = null,
  servers: ServerProfiles = {},
): Allocation {
  const getRelease = (proxy: StoredProxy): string =>
    getReleaseKey(servers[proxy.proxyAddress] ?? []);
  const free = [...state.proxies.values()].filter((proxy) => isAllocatable(state, proxy));
  const allocation = allocateFrom(state, freeHosts(free, cluster), chunkCount);
  const isMixed = (pair: ProxyPair): boolean =>
    new Set(pair.map(getRelease).filter(Boolean)).size > 1;
  if (!allocation.ok || !allocation.pairs.some(isMixed)) return allocation;
  for (const release of new Set(free.map(getRelease).toSorted().toReversed())) {
    const alike = free.filter((proxy) => [release, ''].includes(getRelease(proxy)));
    const uniform = allocateFrom(state, freeHosts(alike, cluster), chunkCount);
    if (uniform.ok) return uniform;
  }
  return noResource(
    `need ${chunkCount * PROXIES_PER_CHUNK} proxies whose servers run the same product and minor version, since they replicate each other; the free ones differ`,
  );
}

function allocateFrom(state: StoreState, hosts: FreeHost[], chunkCount: number): Allocation {
  const cap = findLowestCap(hosts, chunkCount);
  if (cap === null) {
    const total = hosts.reduce((sum, host) => sum + host.proxies.length, 0);
    const needed = chunkCount * PROXIES_PER_CHUNK;
    const reserved = [...state.proxies.values()]
      .filter((proxy) => isSpare(state, proxy) && listFormerShards(state, proxy).length > 0)
      .map(({ proxyAddress }) => `; ${proxyAddress} is reserved until its replacement is in sync`);
    return noResource(
      `need ${needed} proxies on at least two hosts (and two zones, if zones are set); ${total} are free${reserved.slice(0, 3).join('')}`,
    );
  }
  for (const host of hosts) host.unused = host.proxies.splice(usableAt(host, cap)).length;
  const pool = new HostPool(hosts);
  const links = LinkTable.of(state);
  const pairs: ProxyPair[] = [];
  while (pairs.length < chunkCount) {
    const pair = takePair(pool, links, chunkCount - pairs.length);
    if (pair === null) return noResource('the free proxies cannot be paired across two hosts');
    pairs.push(pair);
  }
  return { ok: true, pairs };
}

/**
 * Chooses proxies in ordered mode: those with the lowest indexes, which must be consecutive from `firstIndex`.
 * Hosts are ignored.
 */
export function allocateOrdered(
  state: StoreState,
  chunkCount: number,
  firstIndex: number,
): Allocation {
  const proxyCount = chunkCount * PROXIES_PER_CHUNK;
  const free = [...state.proxies.values()]
    .filter((proxy) => isAllocatable(state, proxy))
    .toSorted(
      (left, right) =>
        left.index - right.index || compareText(left.proxyAddress, right.proxyAddress),
    )
    .slice(0, proxyCount);
  if (free.length < proxyCount) {
    return noResource(`need ${proxyCount} proxies; ${free.length} are available`);
  }
  const gap = free.findIndex((proxy, position) => proxy.index !== firstIndex + position);
  if (gap !== -1) {
    const message = `no proxy with index ${firstIndex + gap} is available`;
    return { ok: false, code: 'PROXY_RESOURCE_OUT_OF_ORDER', message };
  }
  const pairs: ProxyPair[] = [];
  for (let i = 0; i < free.length; i += PROXIES_PER_CHUNK) {
    const [first, second] = free.slice(i, i + PROXIES_PER_CHUNK);
    if (first !== undefined && second !== undefined) pairs.push([first, second]);
  }
  return { ok: true, pairs };
}

/** Appends chunks without slots to a cluster. Their shards get the next IDs. */
export function addChunks(cluster: StoredCluster, pairs: readonly ProxyPair[]): StoredCluster {
  const added = pairs.flatMap(listChunkServers).map((servers, index) => ({
    id: cluster.nextShardId + index,
    servers,
    master: requireDefined(servers[0]).address,
    slots: [],
    ...UNTRACKED_RECORD,
  }));
  return {
    ...cluster,
    proxies: [...cluster.proxies, ...pairs.flat().map(({ proxyAddress }) => proxyAddress)],
    shards: [...cluster.shards, ...added],
    nextShardId: cluster.nextShardId + added.length,
  };
}

/** Checks whether a proxy can join any chunk: it must be a spare with two servers that is safe to empty. */
export function isAllocatable(state: StoreState, proxy: StoredProxy): boolean {
  return isSpare(state, proxy) && fitsChunk(proxy) && listFormerShards(state, proxy).length === 0;
}

/** Checks whether a proxy is free and not failed, drained or reported. It may still have a former replica. */
export function isSpare(state: StoreState, proxy: StoredProxy): boolean {
  return (
    proxy.cluster === null &&
    !proxy.isDrained &&
    !state.failedProxies.has(proxy.proxyAddress) &&
    !state.failures.has(proxy.proxyAddress)
  );
}

function freeHosts(free: readonly StoredProxy[], cluster: StoredCluster | null): FreeHost[] {
  const masters = new Map<string, number>();
  for (const { host } of cluster?.shards.flatMap(({ servers }) => servers.slice(0, 1)) ?? []) {
    masters.set(host, (masters.get(host) ?? 0) + 1);
  }
  const hosts = new Map<string, FreeHost>();
  for (const proxy of free) {
    const { host: name } = proxy;
    const existing = hosts.get(name);
    if (existing === undefined) {
      const masterCount = masters.get(name) ?? 0;
      hosts.set(name, { name, zone: zoneKey(proxy), masterCount, proxies: [proxy], unused: 0 });
    } else existing.proxies.push(proxy);
  }
  for (const { proxies } of hosts.values()) {
    proxies.sort(
      (left, right) =>
        right.weight - left.weight || compareText(left.proxyAddress, right.proxyAddress),
    );
  }
  return [...hosts.values()].toSorted((left, right) => compareText(left.name, right.name));
}

// The prefixes keep zone names and host names from colliding.
function zoneKey(proxy: StoredProxy): string {
  return proxy.zone === null ? `host ${proxy.host}` : `zone ${proxy.zone}`;
}

function usableAt(host: FreeHost, cap: number): number {
  return Math.max(0, Math.min(host.proxies.length, cap - host.masterCount));
}

/** Finds the lowest per-host master cap that yields `chunkCount` chunks, or `null` if no cap does. */
function findLowestCap(hosts: readonly FreeHost[], chunkCount: number): number | null {
  let high = Math.max(0, ...hosts.map((host) => host.masterCount + host.proxies.length));
  if (chunksAt(hosts, high) < chunkCount) return null;
  let low = 0;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (chunksAt(hosts, middle) >= chunkCount) high = middle;
    else low = middle + 1;
  }
  return low;
}

function chunksAt(hosts: readonly FreeHost[], cap: number): number {
  let total = 0;
  const zones = new Map<string, number>();
  for (const host of hosts) {
    const usable = usableAt(host, cap);
    total += usable;
    zones.set(host.zone, (zones.get(host.zone) ?? 0) + usable);
  }
  return Math.min(Math.floor(total / 2), total - Math.max(0, ...zones.values()));
}

function takePair(pool: HostPool, links: LinkTable, chunksLeft: number): ProxyPair | null {
  const critical = pool.criticalZones(chunksLeft);
  const first = pool.first(critical);
  const firstProxy = first?.proxies[0];
  if (first === null || firstProxy === undefined) return null;
  const zones = critical.filter((zone) => zone !== first.zone);
  const second = chooseSecondHalf(pool, { host: first, proxy: firstProxy, zones }, links);
  if (second === null) return null;
  pool.take(first, firstProxy);
  pool.take(second.host, second.proxy);
  links.add(first.name, second.host.name);
  return [firstProxy, second.proxy];
}

interface Candidate {
  readonly host: FreeHost;
  readonly proxy: StoredProxy;
}

/** Chooses the second half by closest weight, then fewest shared chunks, then most proxies left on the host. */
function chooseSecondHalf(
  pool: HostPool,
  first: Candidate & { readonly zones: readonly string[] },
  links: LinkTable,
): Candidate | null {
  let best: Candidate | null = null;
  let bestDifference = 0;
  let bestLinks = 0;
  for (const host of pool.hosts()) {
    if (host.zone === first.host.zone || host === first.host || !isInZones(host, first.zones))
      continue;
    const proxy = closestInWeight(host.proxies, first.proxy.weight);
    if (proxy === null) continue;
    const difference = Math.abs(proxy.weight - first.proxy.weight);
    const linkCount = links.get(first.host.name, host.name);
    const isBetter =
      best === null ||
      difference < bestDifference ||
      (difference === bestDifference && linkCount < bestLinks);
    if (!isBetter) continue;
    best = { host, proxy };
    bestDifference = difference;
    bestLinks = linkCount;
    // No later host can be better, because hosts are ordered by proxies left.
    if (difference === 0 && linkCount === 0) break;
  }
  return best;
}

function closestInWeight(proxies: readonly StoredProxy[], weight: number): StoredProxy | null {
  let closest: StoredProxy | null = null;
  for (const proxy of proxies) {
    const isCloser =
      closest === null || Math.abs(proxy.weight - weight) < Math.abs(closest.weight - weight);
    if (isCloser) closest = proxy;
    if (proxy.weight <= weight) break;
  }
  return closest;
}

function noResource(message: string): StoreError {
  return { ok: false, code: 'NO_AVAILABLE_RESOURCE', message };
}
