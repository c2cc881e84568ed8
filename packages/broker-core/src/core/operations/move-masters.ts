// A master without a replica can only be relieved by a free server: after a sync if it is drained, and at once and without
// its data if its failover is forced.

import type { PlannedShard, StoredCluster } from '@undermoon/broker-api';
import { getMaster } from '@undermoon/broker-api/internal';
import { nextEpoch, type NodeAddress } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import { placeRepair } from '../placement/place-shards.ts';
import { promote } from '../placement/promotion.ts';
import { noResource } from '../placement/proxy-pool.ts';
import {
  done,
  failed,
  type ApplyContext,
  type StoreError,
  type StoreStep,
} from '../state/command.ts';
import type { StoreState } from '../state/model.ts';
import { hasServer, storeShards, withServers } from '../state/shape.ts';
import { createRecreated } from '../state/shard-record.ts';
import { withRecord, listShards, withShards, type Shard } from '../state/shard.ts';
import { storeRoleChange } from './migration-ops.ts';
import { toPromotionEvent } from './promotion-ops.ts';
import { toRecreationEvent } from './recreate-shards.ts';

/** Plans to move these masters to free servers, unless that is already planned. */
export function moveMasters(
  state: StoreState,
  cluster: StoredCluster,
  shards: readonly Shard[],
  context: ApplyContext,
): StoreStep {
  const unplanned = shards.filter(({ id, master }) => {
    const planned = cluster.plannedShards?.find((each) => each.id === id);
    return planned === undefined || hasServer(planned, master);
  });
  if (unplanned.length === 0) return done(state, []);
  const plannedShards = planNewMasters(state, cluster, unplanned, context, { keepsData: true });
  if ('code' in plannedShards) return failed(state, plannedShards);
  const { name, replicas } = cluster;
  const event = { kind: 'shape-requested', name, shards: plannedShards.length, replicas } as const;
  return done(storeShards(state, { ...cluster, plannedShards }), [event]);
}

/** Replaces these masters with free servers, and so gives up their data. */
export function replaceMasters(
  state: StoreState,
  cluster: StoredCluster,
  shards: readonly Shard[],
  context: ApplyContext,
): StoreStep {
  // Include the shards that are being removed. The plan omits them, but their migrations can neither finish nor be
  // cancelled without a master.
  const isPlanned = ({ id }: PlannedShard): boolean =>
    (cluster.plannedShards ?? cluster.shards).some((each) => each.id === id);
  const plannedShards = cluster.plannedShards?.concat(shards.filter((each) => !isPlanned(each)));
  const planned = planNewMasters(
    state,
    { ...cluster, ...(plannedShards && { plannedShards }) },
    shards,
    context,
    { keepsData: false },
  );
  if ('code' in planned) return failed(state, planned);
  const version = nextEpoch(state.globalEpoch);
  const getServers = (id: number) => requireDefined(planned.find((each) => each.id === id)).servers;
  const promotions = shards.map((old) => {
    const replica = requireDefined(getServers(old.id)[0]);
    return { shard: { ...old, servers: [...old.servers, replica], replicas: [replica] }, replica };
  });
  const promoted = promote(cluster, promotions, [], version);
  const replaced = listShards(promoted)
    .filter(({ id }) => shards.some((old) => old.id === id))
    .map((shard) => withServers(cluster, shard, getServers(shard.id), version))
    // Mark the shard as recreated, so that its new master is emptied: a free server may have outdated keys, or those of
    // another shard. Only the shard's former replica keeps its data.
    .map((shard) =>
      shards.some(({ id, formerReplica }) => id === shard.id && formerReplica === shard.master)
        ? shard
        : withRecord(shard, createRecreated(version)),
    );
  const after = {
    ...withShards(promoted, replaced),
    ...(cluster.plannedShards && { plannedShards: planned.filter(isPlanned) }),
  };
  const stored = storeShards(state, after);
  const next = storeRoleChange(stored, cluster, requireDefined(stored.clusters.get(cluster.name)));
  const events = promotions.map(({ shard, replica }) =>
    replica.address === shard.formerReplica
      ? toPromotionEvent(cluster, { shard, replica })
      : toRecreationEvent(cluster, shard, replica),
  );
  return done(next, events);
}

/** Returns the plan in which free servers take the place of masters without a replica, or says why there is none. */
function planNewMasters(
  state: StoreState,
  cluster: StoredCluster,
  shards: readonly Shard[],
  context: ApplyContext,
  { keepsData }: { readonly keepsData: boolean },
): readonly PlannedShard[] | StoreError {
  const subject = `shard ${shards.map(({ id }) => id).join(', ')} has no replica`;
  if (state.enableOrderedProxy) return noResource(`${subject}, and ordered mode moves no servers`);
  const byId = new Map(shards.map((shard) => [shard.id, shard]));
  const planned = (cluster.plannedShards ?? cluster.shards).map((each) => {
    const shard = byId.get(each.id);
    return { id: each.id, servers: shard ? [getMaster(shard)] : each.servers };
  });
  const leaving = new Map(shards.map(({ master }) => [master, 'leaving'] as const));
  const owners = planned.filter((each) => shards.some(({ master }) => hasServer(each, master)));
  if (owners.length !== shards.length || owners.some(({ id }) => !byId.has(id))) {
    const message = `${subject}, and is needed for the change of shape in progress; wait for it or cancel it`;
    return { ok: false, code: 'NODE_NUMBER_CHANGING', message };
  }
  const repair = placeRepair(
    state,
    { ...cluster, plannedShards: planned },
    leaving,
    context,
    keepsData ? [] : shards,
  );
  const isStuck = (each: PlannedShard): boolean => {
    const master: NodeAddress | undefined = byId.get(each.id)?.master;
    return master !== undefined && hasServer(each, master);
  };
  if (!repair.shards.some(isStuck)) return repair.shards;
  return noResource(`${subject}, and no free server can take over: ${repair.shortage}`);
}
