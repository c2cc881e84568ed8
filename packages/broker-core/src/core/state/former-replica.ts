// A replica that was replaced is the only other copy of its shard until the new replica is in sync. Joining a chunk
// empties a server, so its proxy is reserved for that time.

import type { Chunk, StoredProxy } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { withCluster, type StoreState } from './model.ts';
import { listShards, mapTrackedShards, type Shard } from './shard.ts';

// Placement asks once per free proxy.
const shardsByFormerReplica = new WeakMap<StoreState['clusters'], Map<NodeAddress, Shard>>();

/** Lists the shards with data whose former replica is on the given proxy. */
export function listFormerShards(state: StoreState, { nodeAddresses }: StoredProxy): Shard[] {
  let shards = shardsByFormerReplica.get(state.clusters);
  if (shards === undefined) {
    shards = new Map();
    for (const shard of listChunks(state).filter(hasFormerReplica).flatMap(listShards)) {
      if (shard.hasSlots && shard.formerReplica) shards.set(shard.formerReplica, shard);
    }
    shardsByFormerReplica.set(state.clusters, shards);
  }
  return nodeAddresses.flatMap((node) => shards.get(node) ?? []);
}

/** Forgets the former replicas that are in a chunk again. */
export function forgetReusedReplicas(state: StoreState): StoreState {
  const chunks = listChunks(state);
  if (!chunks.some(hasFormerReplica)) return state;
  const used = new Set(chunks.flatMap(({ nodeAddresses }) => nodeAddresses));
  return mapFormerReplicas(state, ({ formerReplica }) =>
    formerReplica && used.has(formerReplica) ? undefined : formerReplica,
  );
}

/** Updates the former replicas for the replacements and promotions that must have led from `before` to `after`. */
export function inferFormerReplicas(before: StoreState, after: StoreState): StoreState {
  const oldShards = new Map<NodeAddress, Shard>();
  for (const shard of listChunks(before).flatMap(listShards)) {
    oldShards.set(shard.master, shard).set(shard.replica, shard);
  }
  const inferred = mapFormerReplicas(after, ({ master, masterProxy, formerReplica }) => {
    const old = oldShards.get(master);
    const hasMoved =
      before.proxies.get(masterProxy)?.cluster !== after.proxies.get(masterProxy)?.cluster;
    if (old === undefined || hasMoved) return undefined;
    // If the old peer has not been replaced, it is still in use and is forgotten below.
    return old.master === master ? (formerReplica ?? old.replica) : old.master;
  });
  return forgetReusedReplicas(inferred);
}

function mapFormerReplicas(
  state: StoreState,
  choose: (shard: Shard) => NodeAddress | undefined,
): StoreState {
  const update = (chunk: Chunk): Chunk =>
    mapTrackedShards(chunk, (shard) => {
      const { formerReplica: _old, ...record } = chunk.shards[shard.part];
      const formerReplica = choose(shard);
      return { ...record, ...(formerReplica && { formerReplica }) };
    });
  let next = state;
  for (const cluster of state.clusters.values()) {
    const { name, chunks } = cluster;
    if (chunks.flatMap(listShards).every((each) => choose(each) === each.formerReplica)) continue;
    next = withCluster(next, name, { ...cluster, chunks: chunks.map(update) });
  }
  return next;
}

function listChunks({ clusters }: StoreState): Chunk[] {
  return [...clusters.values()].flatMap(({ chunks }) => chunks);
}

function hasFormerReplica({ shards }: Chunk): boolean {
  return shards.some(({ formerReplica }) => formerReplica !== undefined);
}
