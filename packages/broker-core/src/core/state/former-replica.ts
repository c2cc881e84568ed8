// A replica that was replaced is the only other copy of its shard until the new replica is in sync. Joining a shard
// empties a server, so its proxy is reserved for that time.

import type { StoredCluster, StoredProxy } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { withCluster, type StoreState } from './model.ts';
import { mapTrackedShards } from './shard-record.ts';
import { listShards, type Shard } from './shard.ts';

// Placement asks once per free proxy.
const shardsByFormerReplica = new WeakMap<StoreState['clusters'], Map<NodeAddress, Shard>>();

/** Lists the shards with data whose former replica is on the given proxy. */
export function listFormerShards(state: StoreState, { nodeAddresses }: StoredProxy): Shard[] {
  let shards = shardsByFormerReplica.get(state.clusters);
  if (shards === undefined) {
    shards = new Map();
    for (const shard of [...state.clusters.values()].filter(hasFormerReplica).flatMap(listShards)) {
      if (shard.hasSlots && shard.formerReplica) shards.set(shard.formerReplica, shard);
    }
    shardsByFormerReplica.set(state.clusters, shards);
  }
  return nodeAddresses.flatMap((node) => shards.get(node) ?? []);
}

/** Forgets the former replicas that are in a shard again. */
export function forgetReusedReplicas(state: StoreState): StoreState {
  const clusters = [...state.clusters.values()];
  if (!clusters.some(hasFormerReplica)) return state;
  const servers = clusters.flatMap(({ shards }) => shards.flatMap((shard) => shard.servers));
  const used = new Set(servers.map(({ address }) => address));
  return mapFormerReplicas(state, ({ formerReplica }) =>
    formerReplica && used.has(formerReplica) ? undefined : formerReplica,
  );
}

/** Updates the former replicas for the replacements and promotions that must have led from `before` to `after`. */
export function inferFormerReplicas(before: StoreState, after: StoreState): StoreState {
  const oldShards = new Map<NodeAddress, Shard>();
  for (const shard of [...before.clusters.values()].flatMap(listShards)) {
    for (const { address } of shard.servers) oldShards.set(address, shard);
  }
  const inferred = mapFormerReplicas(after, ({ master, masterProxy, servers, formerReplica }) => {
    const old = oldShards.get(master);
    const hasMoved =
      before.proxies.get(masterProxy)?.cluster !== after.proxies.get(masterProxy)?.cluster;
    if (old === undefined || hasMoved) return undefined;
    // If the old master has not been replaced, it is still in use and is forgotten below.
    if (old.master !== master) return old.master;
    const left = old.replicas.find(
      (each) => !servers.some(({ address }) => address === each.address),
    );
    return formerReplica ?? left?.address;
  });
  return forgetReusedReplicas(inferred);
}

function mapFormerReplicas(
  state: StoreState,
  choose: (shard: Shard) => NodeAddress | undefined,
): StoreState {
  let next = state;
  for (const cluster of state.clusters.values()) {
    if (listShards(cluster).every((each) => choose(each) === each.formerReplica)) continue;
    const updated = mapTrackedShards(cluster, (each) => ({ ...each, formerReplica: choose(each) }));
    next = withCluster(next, cluster.name, updated);
  }
  return next;
}

function hasFormerReplica({ shards }: StoredCluster): boolean {
  return shards.some(({ formerReplica }) => formerReplica !== undefined);
}
