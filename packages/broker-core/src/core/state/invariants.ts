import type { Chunk, ChunkPart, StoredCluster, StoredMigration } from '@undermoon/broker-api';
import { EPOCH_ZERO, proxyToJson, type NodeAddress } from '@undermoon/cluster-meta';
import { countSlots, equalRanges, SLOT_COUNT, type SlotRange } from '@undermoon/slots';
import { CHUNK_PARTS, type StoreState } from './model.ts';
import { findProxyCluster, proxyView } from './query.ts';
import { listShards } from './shard.ts';

/**
 * Returns the invariants that a state violates, as sentences. Such a state is never loaded, because proxies would
 * receive contradictory metadata.
 */
export function storeViolations(state: StoreState): string[] {
  return [
    ...epochViolations(state),
    ...membershipViolations(state),
    ...[...state.clusters.values()].flatMap((cluster) => [
      ...slotViolations(cluster),
      ...migrationViolations(cluster),
      ...shardViolations(cluster),
      ...(cluster.users === 'redacted'
        ? [`${cluster.name}: its users are redacted; take the dump with an admin token`]
        : []),
    ]),
  ];
}

/** Lists chunks with both halves on one host. They are valid, but this broker never creates them. */
export function placementViolations(state: StoreState): string[] {
  return [...state.clusters.values()].flatMap((cluster) =>
    cluster.chunks
      .filter((chunk) => chunk.hosts[0] === chunk.hosts[1])
      .map((chunk) => `${cluster.name}: both halves of a chunk are on host ${chunk.hosts[0]}`),
  );
}

/** Checks a state transition: epochs never decrease, and they increase whenever a proxy's metadata changes. */
export function transitionViolations(
  before: StoreState,
  after: StoreState,
  migrationLimit: number,
): string[] {
  const violations: string[] = [];
  if (after.globalEpoch < before.globalEpoch) violations.push('the global epoch decreased');
  for (const [name, cluster] of after.clusters) {
    if (cluster.epoch < (before.clusters.get(name)?.epoch ?? 0)) {
      violations.push(`${name}: the cluster's epoch decreased`);
    }
  }
  for (const address of before.proxies.keys()) {
    if (!after.proxies.has(address)) continue;
    if (documentEpoch(after, address) > documentEpoch(before, address)) continue;
    if (hasSameSource(before, after, address)) continue;
    const old = proxyView(before, address, migrationLimit);
    const now = proxyView(after, address, migrationLimit);
    if (old === null || now === null) continue;
    const oldText = JSON.stringify(proxyToJson({ ...old, epoch: now.epoch }));
    if (oldText !== JSON.stringify(proxyToJson(now))) {
      violations.push(`${address}: its document changed without a higher epoch`);
    }
  }
  return violations;
}

function documentEpoch(state: StoreState, address: NodeAddress): number {
  return findProxyCluster(state, address)?.epoch ?? state.globalEpoch;
}

// A proxy's metadata is derived only from these immutable values.
function hasSameSource(before: StoreState, after: StoreState, address: NodeAddress): boolean {
  return (
    before.proxies === after.proxies &&
    before.failedProxies === after.failedProxies &&
    findProxyCluster(before, address) === findProxyCluster(after, address)
  );
}

function epochViolations(state: StoreState): string[] {
  return [...state.clusters]
    .filter(([, cluster]) => cluster.epoch > state.globalEpoch)
    .map(([name]) => `${name}: the cluster's epoch is above the global one`);
}

function membershipViolations(state: StoreState): string[] {
  const violations: string[] = [];
  const homes = new Map<NodeAddress, string>();
  for (const [name, cluster] of state.clusters) {
    if (cluster.name !== name) violations.push(`${name}: stored as ${cluster.name}`);
    for (const [index, chunk] of cluster.chunks.entries()) {
      const where = `${name}: chunk ${index}`;
      for (const half of CHUNK_PARTS) {
        const address = chunk.proxyAddresses[half];
        if (homes.has(address))
          violations.push(`${where}: ${address} appears in more than one chunk half`);
        homes.set(address, name);
        const problems = recordViolations(state, cluster, chunk, half);
        violations.push(...problems.map((problem) => `${where}: ${address} ${problem}`));
      }
    }
  }
  for (const [address, proxy] of state.proxies) {
    if (proxy.proxyAddress !== address) violations.push(`${address}: stored under another address`);
    if (proxy.cluster !== null && homes.get(address) !== proxy.cluster) {
      violations.push(`${address}: not in any chunk of its cluster ${proxy.cluster}`);
    }
  }
  return violations;
}

function recordViolations(
  state: StoreState,
  cluster: StoredCluster,
  chunk: Chunk,
  half: ChunkPart,
): string[] {
  const proxy = state.proxies.get(chunk.proxyAddresses[half]);
  if (proxy === undefined) return ['is not registered'];
  const problems: string[] = [];
  if (proxy.cluster !== cluster.name) problems.push('is not registered as a member');
  const nodes = chunk.nodeAddresses.slice(2 * half, 2 * half + 2);
  if (proxy.nodeAddresses.some((node, i) => node !== nodes[i])) {
    problems.push('is registered with different nodes');
  }
  return problems;
}

// Every slot is either stable in exactly one part or at the source of exactly one migration.
function slotViolations(cluster: StoredCluster): string[] {
  const owned: SlotRange[] = [];
  for (const chunk of cluster.chunks) {
    for (const part of CHUNK_PARTS) {
      owned.push(...(chunk.stableSlots[part] ?? []));
      for (const entry of chunk.migratingSlots[part]) {
        if (entry.isMigrating) owned.push(...entry.ranges);
      }
    }
  }
  owned.sort(([left], [right]) => left - right);
  let next = 0;
  for (const [start, end] of owned) {
    if (start > next) break;
    next = Math.max(next, end + 1);
  }
  if (next < SLOT_COUNT) return [`${cluster.name}: slot ${next} has no owner`];
  const total = countSlots(owned);
  return total > SLOT_COUNT ? [`${cluster.name}: ${total - SLOT_COUNT} slots have two owners`] : [];
}

function shardViolations({ name, epoch, chunks }: StoredCluster): string[] {
  return chunks.flatMap(listShards).flatMap(({ master, sync }) => {
    const where = `${name}: the shard of ${master}`;
    if (sync.version > epoch) return [`${where} has a version above the cluster's epoch`];
    const isValid = sync.state === 'untracked' || sync.version > EPOCH_ZERO;
    return isValid ? [] : [`${where} is ${sync.state} but has no version`];
  });
}

function migrationViolations(cluster: StoredCluster): string[] {
  const violations: string[] = [];
  for (const [index, chunk] of cluster.chunks.entries()) {
    for (const part of CHUNK_PARTS) {
      for (const entry of chunk.migratingSlots[part]) {
        const where = `${cluster.name}: a migration of chunk ${index} part ${part}`;
        const { srcChunkIndex, srcChunkPart, dstChunkIndex, dstChunkPart } = entry.meta;
        const home = entry.isMigrating
          ? srcChunkIndex === index && srcChunkPart === part
          : dstChunkIndex === index && dstChunkPart === part;
        if (!home) violations.push(`${where} belongs to another part`);
        if (countCounterparts(cluster, entry) !== 1)
          violations.push(`${where} does not have exactly one counterpart`);
        if (entry.meta.epoch > cluster.epoch) violations.push(`${where} has a later epoch`);
      }
    }
  }
  return violations;
}

function countCounterparts(cluster: StoredCluster, entry: StoredMigration): number {
  const { meta } = entry;
  const [index, part] = entry.isMigrating
    ? [meta.dstChunkIndex, meta.dstChunkPart]
    : [meta.srcChunkIndex, meta.srcChunkPart];
  const others = cluster.chunks[index]?.migratingSlots[part] ?? [];
  return others.filter(
    (other) =>
      other.isMigrating !== entry.isMigrating &&
      other.isQueued === entry.isQueued &&
      other.meta.epoch === meta.epoch &&
      other.meta.srcChunkIndex === meta.srcChunkIndex &&
      other.meta.srcChunkPart === meta.srcChunkPart &&
      other.meta.dstChunkIndex === meta.dstChunkIndex &&
      other.meta.dstChunkPart === meta.dstChunkPart &&
      equalRanges(other.ranges, entry.ranges),
  ).length;
}
