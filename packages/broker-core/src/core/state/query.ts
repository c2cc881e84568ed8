import type { ClusterInfo, ClusterMigrations, Page, StoredCluster } from '@undermoon/broker-api';
import {
  EPOCH_ZERO,
  createMemberView,
  type ClusterMeta,
  type DocumentUsers,
  type NodeAddress,
  type NodeMeta,
  type ProxyMeta,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import {
  findVisibleMigrations,
  groupByShard,
  listMigrations,
  removeMigrations,
  toTaggedSlots,
} from './migrations.ts';
import { findProxyCluster, isMigrating, type StoreState } from './model.ts';
import { listAnnouncements } from './replica-list.ts';
import { countServers, findDisplacedServer, listShards } from './shard.ts';
import { getShapeStatus } from './shape.ts';

/** Sorts the names and returns one page of them. */
export function paginate<T extends string>(names: Iterable<T>, page: Page): T[] {
  const sorted = [...names].toSorted();
  return page.limit === null
    ? sorted.slice(page.offset)
    : sorted.slice(page.offset, page.offset + page.limit);
}

/** Builds the API view of a cluster, with at most `migrationLimit` migrations (0 for no limit). */
export function clusterView(
  state: StoreState,
  cluster: StoredCluster,
  migrationLimit: number,
): ClusterMeta {
  const { name, epoch, config } = cluster;
  const shardNodes = listShardNodes(limitMigrations(cluster, migrationLimit));
  const byProxy = groupBy(shardNodes, ({ proxyAddress }) => proxyAddress);
  const witnessed = groupBy(cluster.shards, ({ sync }) => sync.witness?.node);
  const toSpareNode = (node: NodeAddress, proxy: NodeAddress): NodeMeta => {
    const masters = witnessed.get(node)?.map(({ master, sync }) => ({ master, term: sync.term }));
    return { ...toUnusedNode(node, proxy), ...(masters && { witnessed: masters }) };
  };
  const nodes = cluster.proxies.flatMap((proxy) =>
    (state.proxies.get(proxy)?.nodeAddresses ?? []).map(
      (node) =>
        byProxy.get(proxy)?.find(({ address }) => address === node) ?? toSpareNode(node, proxy),
    ),
  );
  return {
    name,
    ...(cluster.id && { id: cluster.id }),
    epoch,
    ...(cluster.layout === 'shards' && { layout: cluster.layout }),
    nodes,
    ...listAnnouncements(state, cluster),
    config: cluster.isPaused ? { ...config, isMigrationPaused: true } : config,
    ...(cluster.users === undefined ? {} : { users: cluster.users }),
  };
}

/** Summarizes a cluster after applying the migration limit. */
export function clusterInfo(
  state: StoreState,
  cluster: StoredCluster,
  migrationLimit: number,
): ClusterInfo {
  const { shards } = limitMigrations(cluster, migrationLimit);
  return {
    name: cluster.name,
    nodeNumber: countServers(shards),
    nodeNumberWithSlots: countServers(shards.filter(({ slots }) => slots.length > 0)),
    isMigrating: isMigrating(cluster),
    ...(cluster.layout === 'shards' && { shape: getShapeStatus(state, cluster) }),
  };
}

/** Builds the metadata for a free proxy: standalone masters at the global epoch. */
export function freeProxyView(state: StoreState, address: NodeAddress): ProxyMeta | null {
  const proxy = state.proxies.get(address);
  if (proxy === undefined) return null;
  const nodes = proxy.nodeAddresses.map((node) => toUnusedNode(node, address));
  return {
    address,
    replicaAddress: proxy.replicaAddress,
    clusterName: null,
    ...(proxy.assignedTo && { assignedTo: proxy.assignedTo }),
    epoch: state.globalEpoch,
    nodes,
    peers: [],
    replicas: null,
    clusterConfig: null,
  };
}

/** Hides the ACL users of a cluster or proxy, in a way that cannot be mistaken for having none. */
export function redactUsers<T extends { readonly users?: DocumentUsers }>(document: T): T {
  const { users } = document;
  // A cluster without users has a version too once a client has run CONFIG SET.
  const isEmpty = users === undefined || (users !== 'redacted' && users.users.length === 0);
  return isEmpty ? document : { ...document, users: 'redacted' };
}

/** Builds the metadata for any proxy, or returns `null` if it is not registered. */
export function proxyView(
  state: StoreState,
  address: NodeAddress,
  migrationLimit: number,
): ProxyMeta | null {
  const cluster = findProxyCluster(state, address);
  return cluster === null
    ? freeProxyView(state, address)
    : createMemberView(clusterView(state, cluster, migrationLimit))(address);
}

/** Hides the migrations that are not visible under `limit` (0 for no limit), as if they had never been planned. */
export function limitMigrations(cluster: StoredCluster, limit: number): StoredCluster {
  if (!isMigrating(cluster)) return cluster;
  const shown = findVisibleMigrations(cluster, limit);
  return removeMigrations(
    cluster,
    cluster.migrations.filter((each) => !shown.has(each)),
    'from',
  );
}

/** Lists all migrations of a cluster and marks those that run under the limit. */
export function clusterMigrations(cluster: StoredCluster, limit: number): ClusterMigrations {
  const shown = findVisibleMigrations(cluster, limit);
  const migrations = listMigrations(cluster).map((migration) => ({
    task: { clusterName: cluster.name, slots: toTaggedSlots(cluster, migration, 'migrating') },
    isRunning: shown.has(migration),
  }));
  return { clusterName: cluster.name, isPaused: cluster.isPaused, migrations };
}

function listShardNodes(cluster: StoredCluster): NodeMeta[] {
  const migrations = groupByShard(cluster.migrations);
  return listShards(cluster).flatMap((shard): NodeMeta[] => {
    const { id, master, masterProxy, replicas, formerReplica } = shard;
    const sync =
      formerReplica && shard.hasSlots ? { ...shard.sync, hasFormerReplica: true } : shard.sync;
    const common = { shard: id, ...(sync.version === EPOCH_ZERO ? {} : { sync }) };
    const slots = (migrations.get(id) ?? []).map((migration) =>
      toTaggedSlots(cluster, migration, migration.from === id ? 'migrating' : 'importing'),
    );
    if (shard.slots.length > 0) slots.unshift({ ranges: shard.slots, tag: { kind: 'none' } });
    return [
      {
        address: master,
        proxyAddress: masterProxy,
        slots,
        role: 'master',
        peers: replicas.map(({ address, proxy }) => ({
          nodeAddress: address,
          proxyAddress: proxy,
        })),
        ...common,
        ...(findDisplacedServer(shard) && { isDisplaced: true }),
      },
      ...replicas.map(({ address, proxy }): NodeMeta => ({
        address,
        proxyAddress: proxy,
        slots: [],
        role: 'replica',
        peers: [{ nodeAddress: master, proxyAddress: masterProxy }],
        ...common,
      })),
    ];
  });
}

function toUnusedNode(address: NodeAddress, proxyAddress: NodeAddress): NodeMeta {
  return { address, proxyAddress, slots: [], role: 'master', peers: [] };
}
