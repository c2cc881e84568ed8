// A chunk is placed like one shard whose two servers are whole proxies.

import type { StoredCluster, StoredProxy } from '@undermoon/broker-api';
import { getMaster } from '@undermoon/broker-api/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { nameSome, requireDefined } from '@undermoon/runtime';
import {
  countChunks,
  fitsChunk,
  listChunkServers,
  PROXIES_PER_CHUNK,
  type ProxyPair,
} from '../state/chunks.ts';
import type { ApplyContext, StoreError } from '../state/command.ts';
import { listFormerShards } from '../state/former-replica.ts';
import type { StoreState } from '../state/model.ts';
import type { ServerProfiles } from '../state/proxy-status.ts';
import { createShard } from '../state/shape.ts';
import type { Member } from '../state/shard.ts';
import { isAnyOccupied, NOT_EMPTY } from './occupied-servers.ts';
import { place } from './place.ts';
import {
  describeReserved,
  findOrderedProxies,
  findPairMisfit,
  isAllocatable,
  listMembers,
  listOtherShards,
  listSpares,
  noResource,
  toHosts,
  toShardServer,
} from './proxy-pool.ts';

/**
 * Appends chunks without slots to a cluster, or says what is missing. Their shards get the next IDs. As in undermoon 0.6.2,
 * whose tools cannot release a proxy, this takes spares of other clusters if it must, unless the request's token is
 * limited to some clusters. The caller reassigns those spares.
 */
export function addChunks(
  state: StoreState,
  cluster: StoredCluster,
  count: number,
  context: ApplyContext,
): StoredCluster | StoreError {
  const choose = (candidates: readonly StoredProxy[]): StoredProxy[] | StoreError => {
    const free = candidates.filter((proxy) => isAllocatable(state, proxy) && fitsChunk(proxy));
    if (state.enableOrderedProxy) return chooseOrdered(free, cluster, count * PROXIES_PER_CHUNK);
    return avoidImpaired(
      free.filter(({ nodeAddresses }) => !isAnyOccupied(nodeAddresses, context)),
      context,
      (usable) => choosePairs(state, cluster, { count, free: usable }, context.servers),
      (result) => 'code' in result,
    );
  };
  const preferred = choose(listSpares(state, cluster));
  const mayTakeOthers = 'code' in preferred && context.callerClusters === undefined;
  const proxies = mayTakeOthers ? choose([...state.proxies.values()]) : preferred;
  if ('code' in proxies) return proxies;
  const added = toPairs(proxies)
    .flatMap(listChunkServers)
    .map((servers, index) => createShard({ id: cluster.nextShardId + index, servers }));
  return {
    ...cluster,
    proxies: [...cluster.proxies, ...proxies.map(({ proxyAddress }) => proxyAddress)],
    shards: [...cluster.shards, ...added],
    nextShardId: cluster.nextShardId + added.length,
  };
}

/**
 * Chooses the free proxy that takes the place of a member without masters, or says why there is none. The last resort is
 * the proxy with the former replicas of the same masters. That overwrites its copy, so none of their failovers may be blocked.
 */
export function chooseReplacement(
  state: StoreState,
  { address, cluster, shards }: Member,
  context: ApplyContext,
): StoredProxy | string {
  const profiles = context.servers;
  const survivor = getMaster(requireDefined(shards[0]));
  const pair = [survivor.proxy, address].flatMap((proxy) => state.proxies.get(proxy) ?? []);
  const misfits = new Set<string>();
  const isSuitable = (spare: StoredProxy): boolean =>
    shards.every((shard) => {
      const index = requireDefined(pair[1]).nodeAddresses.indexOf(
        requireDefined(shard.replicas[0]).address,
      );
      const replica = toShardServer(spare, requireDefined(spare.nodeAddresses[index]));
      const misfit = isAnyOccupied([replica.address], context)
        ? NOT_EMPTY
        : findPairMisfit(state, cluster, [replica, getMaster(shard)], profiles);
      if (misfit !== null) misfits.add(`${spare.proxyAddress} (${misfit})`);
      return misfit === null;
    });
  const spares = listSpares(state, cluster).filter(
    (proxy) => fitsChunk(proxy) && proxy.host !== survivor.host,
  );
  const choose = (candidates: readonly StoredProxy[]): StoredProxy | undefined => {
    if (candidates.length === 0) return undefined;
    const result = place({
      layout: 'chunks',
      hosts: toHosts([...pair, ...candidates], listItself, cluster, profiles),
      shards: [{ id: 0, servers: [survivor.proxy, address], master: survivor.proxy }],
      shardCount: 1,
      replicas: 1,
      nextShardId: 1,
      restrictions: new Map([[address, 'failed']]),
      isRepair: true,
      otherShards: listOtherShards(state, []),
    });
    const chosen = result.ok ? result.shards[0]?.servers : [];
    return candidates.find(({ proxyAddress }) => chosen?.includes(proxyAddress));
  };
  const suitable = spares.filter((proxy) => isAllocatable(state, proxy) && isSuitable(proxy));
  const best = avoidImpaired(suitable, context, choose, (result) => result === undefined);
  if (best !== undefined) return best;
  const isOwn = (proxy: StoredProxy): boolean =>
    listFormerShards(state, proxy).every(({ masterProxy }) => masterProxy === survivor.proxy);
  const isBlocked = Boolean(state.failures.get(survivor.proxy)?.blocked.length);
  const former = spares.find((proxy) => !isBlocked && isOwn(proxy) && isSuitable(proxy));
  const except = misfits.size === 0 ? '' : `, except ${nameSome(misfits)}`;
  return (
    former ?? `no free proxy outside host ${survivor.host}, where ${survivor.proxy} runs${except}`
  );
}

/** Chooses among the proxies without impaired servers, and among all only if that fails. */
function avoidImpaired<Result>(
  proxies: readonly StoredProxy[],
  { impairedServers = [] }: ApplyContext,
  choose: (proxies: readonly StoredProxy[]) => Result,
  isFailure: (result: Result) => boolean,
): Result {
  const working = proxies.filter(({ nodeAddresses }) =>
    nodeAddresses.every((address) => !impairedServers.includes(address)),
  );
  const result = choose(working);
  return working.length < proxies.length && isFailure(result) ? choose(proxies) : result;
}

function choosePairs(
  state: StoreState,
  cluster: StoredCluster,
  { count, free }: { readonly count: number; readonly free: readonly StoredProxy[] },
  profiles: ServerProfiles | undefined,
): StoredProxy[] | StoreError {
  const members = listMembers(state, cluster);
  const existing = countChunks(cluster);
  const needed = count * PROXIES_PER_CHUNK;
  const shortage = noResource(
    `need ${needed} proxies on at least two hosts (and two zones, if zones are set); ${free.length} are free${describeReserved(state, cluster)}`,
  );
  if (free.length < needed) return shortage;
  const result = place({
    layout: 'chunks',
    hosts: toHosts([...members, ...free], listItself, cluster, profiles),
    shards: toPairs(members).map((pair, id) => ({
      id,
      servers: pair.map(({ proxyAddress }) => proxyAddress),
      master: pair[0].proxyAddress,
    })),
    shardCount: existing + count,
    replicas: 1,
    nextShardId: existing,
    canMove: false,
    otherShards: listOtherShards(state, cluster.shards),
  });
  if (result.ok) {
    const byAddress = new Map<string, StoredProxy>(free.map((each) => [each.proxyAddress, each]));
    const chosen = result.shards.slice(existing).flatMap(({ servers }) => servers);
    return chosen.flatMap((address) => byAddress.get(address) ?? []);
  }
  if (result.shortage.kind === 'servers') return shortage;
  return noResource(
    `need ${needed} proxies whose servers run the same product and minor version, since they replicate each other; the free ones differ`,
  );
}

/** Takes the proxies with the next indexes. Hosts are ignored. */
function chooseOrdered(
  free: readonly StoredProxy[],
  { proxies }: StoredCluster,
  length: number,
): StoredProxy[] | StoreError {
  if (free.length < length) {
    return noResource(`need ${length} proxies; ${free.length} are available`);
  }
  return findOrderedProxies(
    free,
    Array.from({ length }, (_, index) => proxies.length + index),
  );
}

function listItself({ proxyAddress }: StoredProxy): NodeAddress[] {
  return [proxyAddress];
}

function toPairs(proxies: readonly StoredProxy[]): ProxyPair[] {
  return proxies.flatMap((first, index) =>
    index % 2 === 0 ? [[first, requireDefined(proxies[index + 1])]] : [],
  );
}
