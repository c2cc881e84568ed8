// Planned switchovers: draining a proxy and balancing a cluster.

import type { Chunk } from '@undermoon/broker-api';
import { findMisfit, nextEpoch, type ClusterName, type NodeAddress } from '@undermoon/cluster-meta';
import { canHostMasters, canSwitchOver, promote } from '../placement/promotion.ts';
import {
  done,
  rejected,
  type ApplyContext,
  type StoreCommand,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { bumpGlobal } from '../state/epoch.ts';
import {
  findMember,
  getPartner,
  hostsMaster,
  withChunk,
  withKey,
  type StoreState,
} from '../state/model.ts';
import { listMasterShards, listShards, type Shard } from '../state/shard.ts';
import { clusterNotFound } from './cluster-ops.ts';
import { storeRoleChange } from './migration-ops.ts';

/**
 * Drains a proxy so that it can be stopped: moves its masters to its partner and excludes it from new chunks.
 * Changes nothing unless the partner's replicas are in sync.
 */
export function drain(
  state: StoreState,
  { address, statuses }: Extract<StoreCommand, { kind: 'drain' }>,
): StoreStep {
  if (!state.proxies.has(address)) return unknownProxy(state, address);
  const member = findMember(state, address);
  if (member === null || !hostsMaster(member)) return setDrained(state, address, true);
  const { cluster, chunk, chunkIndex } = member;
  const partner = getPartner(member);
  if (!canHostMasters(state, partner)) {
    const message = `partner proxy ${partner} is drained or down`;
    return rejected(state, 'NO_AVAILABLE_RESOURCE', message);
  }
  const shards = listMasterShards(member);
  const behind = shards.find((shard) => !canSwitchOver(shard, statuses));
  if (behind !== undefined) {
    const message = `the replica ${behind.replica} is not in sync with ${behind.master}`;
    return rejected(state, 'PROXY_NOT_SYNC', message);
  }
  const changed = promote(chunk, shards, statuses, nextEpoch(state.globalEpoch));
  const moved = storeRoleChange(state, cluster, withChunk(cluster, chunkIndex, changed));
  const events = shards.map(({ master, replica }): StoreEvent => {
    return { kind: 'replica-promoted', name: cluster.name, address, master, replica };
  });
  return setDrained(moved, address, true, events);
}

/**
 * Moves the masters of every healthy chunk back to their original nodes. Chunks with a replica that is not in sync,
 * or whose master could not follow it, are skipped and named in the returned error; the others are still balanced.
 */
export function balance(
  state: StoreState,
  { name, statuses, isForced }: Extract<StoreCommand, { kind: 'balance' }>,
  { servers = {} }: ApplyContext,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  const behind: NodeAddress[] = [];
  const misfits: string[] = [];
  const chunks = cluster.chunks.map((chunk): Chunk => {
    const shards = listShardsToBalance(state, chunk);
    const blocked = isForced ? [] : shards.filter((shard) => !canSwitchOver(shard, statuses));
    behind.push(...blocked.map(({ replica }) => replica));
    // Moving only one of two swapped masters would put both on the same host.
    if (shards.length === 0 || blocked.length > 0) return chunk;
    for (const { masterProxy, replicaProxy } of isForced ? [] : shards) {
      const misfit = findMisfit(servers[masterProxy] ?? [], servers[replicaProxy] ?? [], true);
      if (misfit === null) continue;
      misfits.push(`${masterProxy} (${misfit})`);
      return chunk;
    }
    return promote(chunk, shards, statuses, nextEpoch(state.globalEpoch));
  });
  const isSame = chunks.every((chunk, index) => chunk === cluster.chunks[index]);
  const next = isSame ? state : storeRoleChange(state, cluster, { ...cluster, chunks });
  const events: StoreEvent[] = isSame ? [] : [{ kind: 'cluster-balanced', name }];
  if (behind.length === 0 && misfits.length > 0) {
    const message = `masters not moved because their servers could not sync as replicas; upgrade them first: ${misfits.slice(0, 5).join(', ')}`;
    return rejected(next, 'VERSIONS_DIFFER', message, events);
  }
  if (behind.length === 0) return done(next, events);
  const message = `replicas not promoted because they are not in sync: ${behind.slice(0, 5).join(', ')}`;
  return rejected(next, 'PROXY_NOT_SYNC', message, events);
}

/** Returns the proxies whose status must be fetched before a cluster is balanced. */
export function listProxiesToCheckForBalance(state: StoreState, name: ClusterName): NodeAddress[] {
  const chunks = state.clusters.get(name)?.chunks ?? [];
  const shards = chunks.flatMap((chunk) => listShardsToBalance(state, chunk));
  return shards.map(({ replicaProxy }) => replicaProxy);
}

function listShardsToBalance(state: StoreState, chunk: Chunk): Shard[] {
  if (!chunk.proxyAddresses.every((address) => canHostMasters(state, address))) return [];
  return listShards(chunk).filter(
    ({ part, masterProxy }) => masterProxy !== chunk.proxyAddresses[part],
  );
}

/** Returns the proxies whose status must be fetched before `address` is drained. */
export function listProxiesToCheckForDrain(
  state: StoreState,
  address: NodeAddress,
): readonly NodeAddress[] {
  const member = findMember(state, address);
  return member !== null && hostsMaster(member) ? [getPartner(member)] : [];
}

/** Allows a proxy to host masters again. It gets them back when its cluster is balanced. */
export function undrain(state: StoreState, address: NodeAddress): StoreStep {
  return state.proxies.has(address)
    ? setDrained(state, address, false)
    : unknownProxy(state, address);
}

export function drainedProxies(state: StoreState): NodeAddress[] {
  return [...state.proxies.values()]
    .filter(({ isDrained }) => isDrained)
    .map(({ proxyAddress }) => proxyAddress)
    .toSorted();
}

function setDrained(
  state: StoreState,
  address: NodeAddress,
  isDrained: boolean,
  events: readonly StoreEvent[] = [],
): StoreStep {
  const proxy = state.proxies.get(address);
  if (proxy === undefined || proxy.isDrained === isDrained) return done(state, events);
  const proxies = withKey(state.proxies, address, { ...proxy, isDrained });
  const kind = isDrained ? 'proxy-drained' : 'proxy-undrained';
  return done(bumpGlobal({ ...state, proxies }), [...events, { kind, address }]);
}

function unknownProxy(state: StoreState, address: NodeAddress): StoreStep {
  return rejected(state, 'PROXY_NOT_FOUND', `proxy ${address} is not registered`);
}
