import type {
  Chunk,
  ClusterInfo,
  ClusterMigrations,
  Page,
  StoredCluster,
  StoredMigration,
} from '@undermoon/broker-api';
import {
  EPOCH_ZERO,
  type ClusterMeta,
  type DocumentUsers,
  type MigrationMeta,
  type NodeAddress,
  type NodeMeta,
  type PeerMeta,
  type ProxyMeta,
  type TaggedSlots,
} from '@undermoon/cluster-meta';
import { unionRanges } from '@undermoon/slots';
import {
  CHUNK_PARTS,
  getHalf,
  isMigrating,
  getMasterIndex,
  NODE_INDEXES,
  NODES_PER_CHUNK,
  partMasteredBy,
  getPeerIndex,
  withEntry,
  type NodeIndex,
  type StoreState,
} from './model.ts';
import { listedReplicas, listReplicaAddresses } from './replica-list.ts';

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
  const { name, epoch, config, chunks } = limitMigrations(cluster, migrationLimit);
  const nodes = chunks.flatMap((chunk) =>
    NODE_INDEXES.map((node) => nodeView(chunks, chunk, node)),
  );
  const replicas = listedReplicas(state, cluster);
  return {
    name,
    epoch,
    nodes,
    replicas,
    replicaAddresses: listReplicaAddresses(state, cluster),
    config: cluster.isPaused ? { ...config, isMigrationPaused: true } : config,
    ...(cluster.users === undefined ? {} : { users: cluster.users }),
  };
}

/** Summarizes a cluster after applying the migration limit. */
export function clusterInfo(cluster: StoredCluster, migrationLimit: number): ClusterInfo {
  const limited = limitMigrations(cluster, migrationLimit);
  const halvesWithSlots = limited.chunks.flatMap((chunk) =>
    chunk.stableSlots.filter((ranges) => ranges !== null),
  );
  return {
    name: cluster.name,
    nodeNumber: cluster.chunks.length * NODES_PER_CHUNK,
    nodeNumberWithSlots: halvesWithSlots.length * 2,
    isMigrating: isMigrating(cluster),
  };
}

/** Builds the metadata for a proxy that is a member of the cluster. */
export function memberView(cluster: ClusterMeta, address: NodeAddress): ProxyMeta {
  const peers = new Map<NodeAddress, TaggedSlots[]>();
  for (const node of cluster.nodes) {
    if (node.role !== 'master' || node.proxyAddress === address) continue;
    const slots = peers.get(node.proxyAddress);
    if (slots === undefined) peers.set(node.proxyAddress, [...node.slots]);
    else slots.push(...node.slots);
  }
  const replicaAddress =
    cluster.replicaAddresses.find(({ proxyAddress }) => proxyAddress === address)?.replicaAddress ??
    null;
  return {
    address,
    replicaAddress,
    clusterName: cluster.name,
    epoch: cluster.epoch,
    nodes: cluster.nodes.filter((node) => node.proxyAddress === address),
    peers: [...peers].map(([proxyAddress, slots]): PeerMeta => ({ proxyAddress, slots })),
    // A proxy without a replica address may be an older version that rejects unknown fields.
    replicas: replicaAddress === null ? null : cluster.replicas,
    clusterConfig: cluster.config,
    ...(cluster.users === undefined ? {} : { users: cluster.users }),
  };
}

/** Builds the metadata for a free proxy: two standalone masters at the global epoch. */
export function freeProxyView(state: StoreState, address: NodeAddress): ProxyMeta | null {
  const proxy = state.proxies.get(address);
  if (proxy === undefined) return null;
  const nodes = proxy.nodeAddresses.map((node): NodeMeta => ({
    address: node,
    proxyAddress: address,
    slots: [],
    role: 'master',
    peers: [],
  }));
  return {
    address,
    replicaAddress: proxy.replicaAddress,
    clusterName: null,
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

/** Returns the cluster that a proxy belongs to, or `null` if it is free or unknown. */
export function findProxyCluster(state: StoreState, address: NodeAddress): StoredCluster | null {
  const name = state.proxies.get(address)?.cluster ?? null;
  return name === null ? null : (state.clusters.get(name) ?? null);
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
    : memberView(clusterView(state, cluster, migrationLimit), address);
}

/**
 * Hides queued migrations and those beyond `limit` (0 for no limit). Migrations are taken in chunk, part and stored
 * order, with at most one per source if there is a limit. A hidden migration appears as if it had never been
 * planned.
 */
export function limitMigrations(cluster: StoredCluster, limit: number): StoredCluster {
  if (!isMigrating(cluster)) return cluster;
  const shown = findVisibleMigrations(cluster.chunks, limit);
  const isShown = (entry: StoredMigration): boolean => shown.has(taskKey(entry));
  const chunks = cluster.chunks.map((chunk): Chunk => {
    let limited = chunk;
    for (const part of CHUNK_PARTS) {
      const entries = chunk.migratingSlots[part];
      const hidden = entries.filter((entry) => entry.isMigrating && !isShown(entry));
      const migrating = withEntry(limited.migratingSlots, part, entries.filter(isShown));
      limited = { ...limited, migratingSlots: migrating };
      if (hidden.length === 0) continue;
      const stable = hidden.reduce(
        (ranges, entry) => unionRanges(ranges, entry.ranges),
        chunk.stableSlots[part] ?? [],
      );
      limited = { ...limited, stableSlots: withEntry(limited.stableSlots, part, stable) };
    }
    return limited;
  });
  return { ...cluster, chunks };
}

/** Returns the keys of the migrations that are visible to proxies. */
export function findVisibleMigrations(
  chunks: readonly Chunk[],
  limit: number,
): ReadonlySet<string> {
  const shown = new Set<string>();
  for (const chunk of chunks) {
    for (const part of CHUNK_PARTS) {
      if (limit > 0 && shown.size >= limit) return shown;
      const ready = chunk.migratingSlots[part].filter(
        (entry) => entry.isMigrating && !entry.isQueued,
      );
      for (const entry of limit === 0 ? ready : ready.slice(0, 1)) shown.add(taskKey(entry));
    }
  }
  return shown;
}

/** Identifies a migration within its cluster. The source and destination entries have the same key. */
export function taskKey({ ranges, meta }: StoredMigration): string {
  const ends = [meta.srcChunkIndex, meta.srcChunkPart, meta.dstChunkIndex, meta.dstChunkPart];
  return `${meta.epoch} ${ends.join('.')} ${ranges.join(' ')}`;
}

/** Lists all migrations of a cluster and marks those that run under the limit. */
export function clusterMigrations(cluster: StoredCluster, limit: number): ClusterMigrations {
  const shown = findVisibleMigrations(cluster.chunks, limit);
  const migrations = cluster.chunks.flatMap((chunk) =>
    chunk.migratingSlots.flatMap((entries) =>
      entries
        .filter((entry) => entry.isMigrating)
        .map((entry) => ({
          task: { clusterName: cluster.name, slots: taggedSlots(cluster.chunks, entry) },
          isRunning: shown.has(taskKey(entry)),
        })),
    ),
  );
  return { clusterName: cluster.name, isPaused: cluster.isPaused, migrations };
}

function nodeView(chunks: readonly Chunk[], chunk: Chunk, node: NodeIndex): NodeMeta {
  const part = partMasteredBy(chunk.rolePosition, node);
  const peer = getPeerIndex(node);
  const { sync } = chunk.shards[node === 0 || peer === 0 ? 0 : 1];
  const slots: TaggedSlots[] = [];
  if (part !== null) {
    const stable = chunk.stableSlots[part];
    if (stable !== null) slots.push({ ranges: stable, tag: { kind: 'none' } });
    slots.push(...chunk.migratingSlots[part].map((entry) => taggedSlots(chunks, entry)));
  }
  return {
    address: chunk.nodeAddresses[node],
    proxyAddress: chunk.proxyAddresses[getHalf(node)],
    slots,
    role: part === null ? 'replica' : 'master',
    peers: [
      {
        nodeAddress: chunk.nodeAddresses[peer],
        proxyAddress: chunk.proxyAddresses[getHalf(peer)],
      },
    ],
    ...(sync.version === EPOCH_ZERO ? {} : { sync }),
  };
}

/** Converts a stored migration to the form that is sent to proxies. */
export function taggedSlots(chunks: readonly Chunk[], entry: StoredMigration): TaggedSlots {
  const kind = entry.isMigrating ? 'migrating' : 'importing';
  return { ranges: entry.ranges, tag: { kind, meta: migrationMeta(chunks, entry) } };
}

// Positions resolve to the current masters, so a failover redirects a running migration.
function migrationMeta(chunks: readonly Chunk[], { meta }: StoredMigration): MigrationMeta {
  const source = chunks[meta.srcChunkIndex];
  const destination = chunks[meta.dstChunkIndex];
  if (source === undefined || destination === undefined) {
    throw new Error('a migration refers to a chunk that does not exist');
  }
  const from = getMasterIndex(source.rolePosition, meta.srcChunkPart);
  const to = getMasterIndex(destination.rolePosition, meta.dstChunkPart);
  return {
    epoch: meta.epoch,
    srcProxyAddress: source.proxyAddresses[getHalf(from)],
    srcNodeAddress: source.nodeAddresses[from],
    dstProxyAddress: destination.proxyAddresses[getHalf(to)],
    dstNodeAddress: destination.nodeAddresses[to],
  };
}
