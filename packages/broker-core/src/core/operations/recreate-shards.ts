// With `recreate_lost_shards`, a lost master without replicas is replaced by its witness. As with an in-sync replica, the
// record that the command meets decides: of a request to drop the witness and its promotion, exactly one wins.

import type { ShardServer, StoredCluster } from '@undermoon/broker-api';
import { nextEpoch } from '@undermoon/cluster-meta';
import type { PromotionBlocker } from '../placement/promotion.ts';
import { listFreeServers } from '../placement/proxy-pool.ts';
import {
  done,
  type ApplyContext,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { isDown, markBlocked } from '../state/failure-reports.ts';
import type { StoreState } from '../state/model.ts';
import { findBackendStatus } from '../state/proxy-status.ts';
import { createRecreated } from '../state/shard-record.ts';
import { withRecord, withShards, type Shard } from '../state/shard.ts';
import { storeRoleChange } from './migration-ops.ts';

/** Says why a shard without replicas is not recreated. Returns `null` if it can be, if it is not lost, or if its cluster never does that. */
export function findRecreationBlocker(
  ...args: Parameters<typeof findRecreationTarget>
): PromotionBlocker | null {
  const [, { cluster }] = args;
  const target = cluster.config.recreateLostShards ? findRecreationTarget(...args) : null;
  return target !== null && 'reason' in target ? target : null;
}

function findRecreationTarget(
  state: StoreState,
  { cluster, shard }: { readonly cluster: StoredCluster; readonly shard: Shard },
  { statuses, isForced }: StoreCommands['failover'],
  context: ApplyContext,
): ShardServer | PromotionBlocker | null {
  const { id, master, masterProxy, sync } = shard;
  // Keep a master that is up. A failure report names only the proxy, so it may be about another server, or be wrong.
  if (!isForced && findBackendStatus(statuses, masterProxy, master)?.isUp === true) return null;
  const loss = `all data of ${master}`;
  const refuse = (cause: string): PromotionBlocker => ({
    reason: 'NO_WITNESS',
    message: `shard ${id} cannot be recreated, because ${cause}`,
    loss,
  });
  const server = listFreeServers(state, [cluster]).find(
    ({ address }) => address === sync.witness?.node,
  );
  if (server === undefined || !sync.isWitnessed)
    return refuse(`it has no witness that could stop ${master} from serving outdated data`);
  if (findBackendStatus(statuses, server.proxy, server.address)?.isUp !== true)
    return refuse(`its witness ${server.address} is down too`);
  if (isForced || isDown(state, masterProxy, context)) return server;
  const message = `shard ${id} has no replica, and the coordinators have not reported ${master} as down`;
  return { reason: 'ONLY_COPY', message, loss };
}

/** Recreates those of the lost shards that have a witness. */
export function recreateShards(
  state: StoreState,
  { cluster, shards }: { readonly cluster: StoredCluster; readonly shards: readonly Shard[] },
  command: StoreCommands['failover'],
  context: ApplyContext,
): StoreStep {
  if (!cluster.config.recreateLostShards) return done(state, []);
  const record = createRecreated(nextEpoch(state.globalEpoch));
  const events: StoreEvent[] = [];
  let [next, changed] = [state, cluster];
  for (const shard of shards) {
    const server = findRecreationTarget(state, { cluster: changed, shard }, command, context);
    if (server === null || 'reason' in server) continue;
    const { id, master, masterProxy: address } = shard;
    const servers = [server];
    const plannedShards = changed.plannedShards?.map((each) =>
      each.id === id ? { id, servers } : each,
    );
    const recreated = withRecord({ ...shard, servers, master: server.address }, record);
    changed = { ...withShards(changed, [recreated]), ...(plannedShards && { plannedShards }) };
    next = markBlocked(next, address, master, null);
    events.push(toRecreationEvent(cluster, shard, server));
  }
  return done(changed === cluster ? state : storeRoleChange(next, cluster, changed), events);
}

export function toRecreationEvent(
  { name }: StoredCluster,
  { id, masterProxy: address, master }: Shard,
  server: ShardServer,
): StoreEvent {
  return { kind: 'shard-recreated', name, shard: id, address, master, server: server.address };
}
