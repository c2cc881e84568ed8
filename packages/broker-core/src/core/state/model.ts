import type {
  Chunk,
  ChunkPart,
  MetaStore,
  RolePosition,
  StoredBackup,
  StoredCluster,
} from '@undermoon/broker-api';
import { EPOCH_ZERO, type ClusterName, type NodeAddress } from '@undermoon/cluster-meta';
import { withKeys } from './split-map.ts';

/**
 * The state of a broker. It uses the types of the HTTP contract, because the stored form is the dump. States are
 * immutable: operations return a new one that shares the unchanged parts.
 */
export type StoreState = MetaStore;

/** Index of a node in its chunk. */
export type NodeIndex = 0 | 1 | 2 | 3;

export const NODES_PER_CHUNK = 4;
export const MASTERS_PER_CHUNK = 2;
export const PROXIES_PER_CHUNK = 2;
export const CHUNK_PARTS: readonly ChunkPart[] = [0, 1];
export const NODE_INDEXES: readonly NodeIndex[] = [0, 1, 2, 3];

/** The position of a proxy in its cluster. */
export interface MemberPosition {
  readonly cluster: StoredCluster;
  readonly chunkIndex: number;
  readonly chunk: Chunk;
  readonly half: ChunkPart;
}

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

// Slots belong to parts. The role position determines which node is the master of each part.
const MASTERS: Readonly<Record<RolePosition, readonly [NodeIndex, NodeIndex]>> = {
  Normal: [0, 2],
  FirstChunkMaster: [0, 1],
  SecondChunkMaster: [3, 2],
  Swapped: [3, 1],
};

/** Returns the index of the node that is master of a part. */
export function getMasterIndex(position: RolePosition, part: ChunkPart): NodeIndex {
  return MASTERS[position][part];
}

/** Returns the part that a node is master of, or `null` for a replica. */
export function partMasteredBy(position: RolePosition, node: NodeIndex): ChunkPart | null {
  return CHUNK_PARTS.find((part) => MASTERS[position][part] === node) ?? null;
}

/** Returns the other node of a replication pair. The pairs are 0-3 and 1-2. */
export function getPeerIndex(node: NodeIndex): NodeIndex {
  return PEER_NODES[node];
}

const PEER_NODES = [3, 2, 1, 0] as const;

/** Returns the chunk half that a node belongs to. */
export function getHalf(node: NodeIndex): ChunkPart {
  return node < 2 ? 0 : 1;
}

export function otherHalf(half: ChunkPart): ChunkPart {
  return half === 0 ? 1 : 0;
}

/** Returns the role position in which the masters of parts 0 and 1 are on the given halves. */
export function toRolePosition([first, second]: readonly [ChunkPart, ChunkPart]): RolePosition {
  if (first === second) return first === 0 ? 'FirstChunkMaster' : 'SecondChunkMaster';
  return first === 0 ? 'Normal' : 'Swapped';
}

/** Returns the halves that host the masters of parts 0 and 1. */
export function getMasterHalves({ rolePosition }: Chunk): readonly [ChunkPart, ChunkPart] {
  const [first, second] = MASTERS[rolePosition];
  return [getHalf(first), getHalf(second)];
}

/** Checks whether a chunk half hosts at least one master. */
export function hostsMaster({ chunk, half }: Pick<MemberPosition, 'chunk' | 'half'>): boolean {
  return getMasterHalves(chunk).includes(half);
}

/** Returns the proxy of the other chunk half. */
export function getPartner({ chunk, half }: MemberPosition): NodeAddress {
  return chunk.proxyAddresses[otherHalf(half)];
}

/** Checks whether a part has no slots and no incoming migrations. */
export function isIdle(chunk: Chunk, part: ChunkPart): boolean {
  return chunk.stableSlots[part] === null && chunk.migratingSlots[part].length === 0;
}

/** Returns a copy of the pair with one entry replaced. */
export function withEntry<T>(pair: readonly [T, T], index: ChunkPart, value: T): readonly [T, T] {
  return index === 0 ? [value, pair[1]] : [pair[0], value];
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

/** Returns a state in which the proxies belong to `cluster`, or are free if it is `null`. */
export function withMembership(
  state: StoreState,
  addresses: Iterable<NodeAddress>,
  cluster: ClusterName | null,
): StoreState {
  const changed = [...addresses].flatMap((address) => {
    const proxy = state.proxies.get(address);
    return proxy === undefined ? [] : [[address, { ...proxy, cluster }] as const];
  });
  return { ...state, proxies: withKeys(state.proxies, changed) };
}

/** Returns a copy of the cluster with one chunk replaced. */
export function withChunk(cluster: StoredCluster, index: number, chunk: Chunk): StoredCluster {
  return { ...cluster, chunks: cluster.chunks.with(index, chunk) };
}

/** Locates a proxy in its cluster. Returns `null` if it is unknown, free, or missing from that cluster. */
export function findMember(state: StoreState, address: NodeAddress): MemberPosition | null {
  const name = state.proxies.get(address)?.cluster ?? null;
  const cluster = name === null ? undefined : state.clusters.get(name);
  if (cluster === undefined) return null;
  for (const [chunkIndex, chunk] of cluster.chunks.entries()) {
    for (const half of CHUNK_PARTS) {
      if (chunk.proxyAddresses[half] === address) return { cluster, chunkIndex, chunk, half };
    }
  }
  return null;
}

/** Checks whether the cluster has any queued or running migration. */
export function isMigrating(cluster: StoredCluster): boolean {
  return cluster.chunks.some((chunk) => chunk.migratingSlots.some((entries) => entries.length > 0));
}

/** Compares strings by code unit. All listings and tie-breaks use this order. */
export function compareText(left: string, right: string): number {
  if (left === right) return 0;
  return left < right ? -1 : 1;
}
