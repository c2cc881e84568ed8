import assert from 'node:assert/strict';
import type { MetaStore, StoredBackup, StoredCluster, StoredProxy } from '@undermoon/broker-api';
import { getOwner, mayServe } from '@undermoon/broker-api/internal';
import {
  EPOCH_ZERO,
  type ClusterConfig,
  type ClusterName,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { withKeys } from './split-map.ts';

/**
 * The state of a broker. It uses the types of the HTTP contract, because clients read it through `GET /topology`. States are
 * immutable: operations return a new one that shares the unchanged parts.
 */
export type StoreState = MetaStore;

/** Creates the initial state, without proxies or clusters. */
export function emptyStore(enableOrderedProxy: boolean): StoreState {
  return {
    globalEpoch: EPOCH_ZERO,
    clusters: new Map(),
    proxies: new Map(),
    failedProxies: new Set(),
    failures: new Map(),
    enableOrderedProxy,
    tokens: new Map(),
  };
}

/** Creates a cluster without proxies. It must get shards with all slots before it is stored. */
export function createEmptyCluster(name: ClusterName, config: ClusterConfig): StoredCluster {
  return {
    epoch: EPOCH_ZERO,
    name,
    layout: 'chunks',
    replicas: 1,
    proxies: [],
    shards: [],
    nextShardId: 1,
    migrations: [],
    config,
    isPaused: false,
  };
}

/** Returns a copy of the map with one entry set, or removed if `value` is `null`. */
export function withKey<K extends string, V>(
  map: ReadonlyMap<K, V>,
  key: K,
  value: V | null,
): ReadonlyMap<K, V> {
  return withKeys(map, [[key, value]]);
}

/** Returns a state with the cluster stored, or removed if it is `null`. */
export function withCluster(
  state: StoreState,
  name: ClusterName,
  cluster: StoredCluster | null,
): StoreState {
  return { ...state, clusters: withKey(state.clusters, name, cluster) };
}

/** Returns a state with the backup record of a cluster stored, or removed if it is `null`. */
export function withBackup(
  state: StoreState,
  name: ClusterName,
  backup: StoredBackup | null,
): StoreState {
  const backups = withKey(state.backups ?? new Map<ClusterName, StoredBackup>(), name, backup);
  return { ...state, backups: backups.size === 0 ? undefined : backups };
}

/**
 * Returns a state in which the proxies are members of `cluster`, or with `null`, spares of the cluster that they leave.
 * Every change of membership passes here, so no placement can take a proxy of another cluster.
 */
export function withMembership(
  state: StoreState,
  addresses: Iterable<NodeAddress>,
  cluster: ClusterName | null,
): StoreState {
  return mapProxies(state, addresses, (proxy) => {
    if (cluster === null) return toSpare(proxy, getOwner(proxy));
    assert(mayServe(proxy, cluster), `${proxy.proxyAddress} belongs to another cluster`);
    return { ...toSpare(proxy, null), cluster };
  });
}

/** Returns a state in which the proxies are spares of `cluster`, or unassigned if it is `null`. */
export function withAssignment(
  state: StoreState,
  addresses: Iterable<NodeAddress>,
  cluster: ClusterName | null,
): StoreState {
  return mapProxies(state, addresses, (proxy) => toSpare(proxy, cluster));
}

/** Returns a state without the cluster, in which its members and spares are unassigned. */
export function withoutCluster(state: StoreState, name: ClusterName): StoreState {
  const own = [...state.proxies].flatMap(([address, proxy]) =>
    getOwner(proxy) === name ? address : [],
  );
  return withCluster(withAssignment(state, own, null), name, null);
}

function toSpare(
  { assignedTo: _previous, ...proxy }: StoredProxy,
  assignedTo: ClusterName | null,
): StoredProxy {
  return { ...proxy, cluster: null, ...(assignedTo !== null && { assignedTo }) };
}

function mapProxies(
  state: StoreState,
  addresses: Iterable<NodeAddress>,
  change: (proxy: StoredProxy) => StoredProxy,
): StoreState {
  const changed = [...addresses].flatMap((address) => {
    const proxy = state.proxies.get(address);
    return proxy === undefined ? [] : [[address, change(proxy)] as const];
  });
  return { ...state, proxies: withKeys(state.proxies, changed) };
}

/** Returns the cluster that a proxy belongs to, or `null` if it is free or unknown. */
export function findProxyCluster(state: StoreState, address: NodeAddress): StoredCluster | null {
  const name = state.proxies.get(address)?.cluster ?? null;
  return name === null ? null : (state.clusters.get(name) ?? null);
}

/** Checks whether a master of this proxy is down, and its failover was refused. */
export function isFailoverBlocked(
  { failures }: Pick<StoreState, 'failures'>,
  proxy: NodeAddress,
  master: NodeAddress,
): boolean {
  return failures.get(proxy)?.blocked.some(({ node }) => node === master) === true;
}

/** Checks whether the cluster has any queued or running migration. */
export function isMigrating(cluster: StoredCluster): boolean {
  return cluster.migrations.length > 0;
}

/** Compares strings by code unit. All listings and tie-breaks use this order. */
export function compareText(left: string, right: string): number {
  if (left === right) return 0;
  return left < right ? -1 : 1;
}
