// Drives a cluster to its planned shards. Each step follows from the stored state and from what the proxies have just
// reported, so any broker can continue after any interruption. A step is taken only when all proxies have the metadata
// of the previous one:
//
// - A shard gets a planned server once that is free, and has at most one more than it should.
// - It loses another server once the remaining ones are in sync. One that is not in sync goes sooner only if it is down
//   or in the way. A master hands over first, once the planned replicas are in sync.
// - Slots migrate once all planned shards exist, and the replicas of the new ones are in sync.
// - A shard that is not planned is removed once it has deleted its keys.
// - Once every replica is in sync and the migrated keys are deleted, masters move to their preferred servers, and unused
//   proxies are freed.

import { type PlannedShard, type ShardServer, type StoredCluster } from '@undermoon/broker-api';
import { getReplicaState, nextEpoch, type NodeAddress } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import { canHostMasters, promote } from '../placement/promotion.ts';
import {
  done,
  type ApplyContext,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { isDown } from '../state/failure-reports.ts';
import { isMigrating, type StoreState } from '../state/model.ts';
import { findBackendStatus } from '../state/proxy-status.ts';
import {
  createShard,
  endShapeChange,
  hasSameServers,
  hasServer,
  needsMigration,
  storeShards,
  withServers,
} from '../state/shape.ts';
import { isPromoting, listInSyncReplicas, mayReplaceServer } from '../state/shard-record.ts';
import { listShards, withShards, type Shard } from '../state/shard.ts';
import { balance } from './drain-ops.ts';
import { cancelStrandedMigrations } from './migration-control.ts';
import { storeRoleChange } from './migration-ops.ts';
import { toPromotionEvent } from './promotion-ops.ts';
import { findOutdatedProxy, isInSync, isServing } from './readiness.ts';
import { listServerEvents, repairServers } from './repair-servers.ts';
import { planSlots } from './scale-ops.ts';
import { appointWitnesses, listWitnessProxies } from './witnesses.ts';

type Observation = StoreCommands['reconcile'];

/** Lists the proxies to query for a `reconcile` command. There are none if the cluster does not need one. */
export function listProxiesToCheckForReconcile(
  state: StoreState,
  cluster: StoredCluster,
): NodeAddress[] {
  if (cluster.layout !== 'shards' || cluster.config.role === 'standby') return [];
  // A new master's clients are waiting, and its shard cannot be repaired before it has reported.
  const isDegraded = (shard: Shard): boolean =>
    !isPromoting(shard) &&
    listInSyncReplicas(shard).length < Math.max(cluster.replicas, shard.replicas.length);
  const degraded = state.enableOrderedProxy ? [] : listShards(cluster).filter(isDegraded);
  const proxies = cluster.plannedShards
    ? cluster.proxies
    : degraded.flatMap(({ servers }) => servers.map(({ proxy }) => proxy));
  const all = new Set([...proxies, ...listWitnessProxies(state, cluster)]);
  return [...all].filter((proxy) => !state.failedProxies.has(proxy));
}

/** Repairs a cluster or appoints its witnesses, or else takes the next step towards its planned shards. */
export function reconcile(
  state: StoreState,
  observation: Observation,
  context: ApplyContext,
): StoreStep {
  const { name, statuses, epochs, agreed = [] } = observation;
  const cluster = state.clusters.get(name);
  if (cluster?.layout !== 'shards') return done(state, []);
  // Do nothing while a proxy has a newer epoch. The broker's metadata is then outdated, and raising its epoch could
  // overwrite the proxies' before it has been recovered from them.
  if (Object.values(epochs).some((epoch) => (epoch ?? 0) > state.globalEpoch))
    return done(state, []);
  const cancelled = cancelStrandedMigrations(state, cluster, agreed, context);
  if (cancelled.state !== state) return cancelled;
  const repair = repairServers(state, cluster, statuses, context);
  if (repair.state !== state) return done(repair.state, repair.events);
  const witnessed = appointWitnesses(state, cluster, statuses, context);
  if (witnessed !== state || cluster.plannedShards === undefined) return done(witnessed, []);
  // A proxy counts as drained only once its last master has left. Until then the plan would move them back.
  if (observation.isSwitching === true) return done(state, []);
  if (findOutdatedProxy(state, cluster, epochs, context) !== undefined) return done(state, []);
  const change = new Change(state, cluster, observation, context);
  return (
    change.changeServers() ??
    change.switchOver() ??
    change.migrateSlots() ??
    change.finish() ??
    done(state, [])
  );
}

/** The possible steps of one cluster. Each returns `null` if it has nothing to do now. */
class Change {
  readonly #state: StoreState;
  readonly #cluster: StoredCluster;
  readonly #observation: Observation;
  readonly #context: ApplyContext;
  readonly #shards: readonly Shard[];
  readonly #planned: ReadonlyMap<number, PlannedShard>;
  /** The ID of the shard whose data each server has. */
  readonly #owners = new Map<NodeAddress, number>();
  /** The servers of all planned shards. Another shard may be waiting for them. */
  readonly #awaited: ReadonlySet<NodeAddress>;

  constructor(
    state: StoreState,
    cluster: StoredCluster,
    observation: Observation,
    context: ApplyContext,
  ) {
    this.#state = state;
    this.#cluster = cluster;
    this.#observation = observation;
    this.#context = context;
    this.#shards = listShards(cluster);
    this.#planned = new Map(cluster.plannedShards?.map((shard) => [shard.id, shard]));
    const planned = [...this.#planned.values()].flatMap(({ servers }) => servers);
    this.#awaited = new Set(planned.map(({ address }) => address));
    for (const { id, servers, formerReplica, hasSlots } of this.#shards) {
      if (formerReplica && hasSlots) this.#owners.set(formerReplica, id);
      for (const { address } of servers) this.#owners.set(address, id);
    }
  }

  /** Adds and removes shards and servers. */
  changeServers(): StoreStep | null {
    const cluster = this.#cluster;
    const { name } = cluster;
    const version = nextEpoch(this.#state.globalEpoch);
    const events: StoreEvent[] = [];
    const removed = new Set<number>();
    const changed = this.#shards.flatMap((shard) => {
      const planned = this.#planned.get(shard.id);
      if (planned === undefined && this.#isEmpty(shard)) removed.add(shard.id);
      const servers = planned ? this.#chooseServers(shard, planned) : shard.servers;
      if (hasSameServers(shard, { ...shard, servers })) return [];
      events.push(...listServerEvents(cluster, shard, { ...shard, servers }));
      return withServers(cluster, shard, servers, version);
    });
    const existing = new Set(cluster.shards.map(({ id }) => id));
    const added = [...this.#planned.values()].filter(
      ({ id, servers }) => !existing.has(id) && servers.every((each) => this.#isFree(each, id)),
    );
    if (changed.length + removed.size + added.length === 0) return null;
    for (const shard of removed) events.push({ kind: 'shard-removed', name, shard });
    for (const { id } of added) events.push({ kind: 'shard-added', name, shard: id });
    const kept = withShards(cluster, changed).shards.filter(({ id }) => !removed.has(id));
    const shards = [...kept, ...added.map(createShard)].toSorted((a, b) => a.id - b.id);
    const nextShardId = Math.max(cluster.nextShardId, requireDefined(shards.at(-1)).id + 1);
    return done(storeShards(this.#state, { ...cluster, shards, nextShardId }), events);
  }

  /** Promotes a planned server in one shard whose master is not one. That would restart migrations, so it waits for them. */
  switchOver(): StoreStep | null {
    const [state, cluster] = [this.#state, this.#cluster];
    if (isMigrating(cluster)) return null;
    const promotions = this.#shards.flatMap((shard) => {
      const planned = this.#planned.get(shard.id);
      if (!planned || hasServer(planned, shard.master) || !this.#isServing(shard)) return [];
      // Wait until the planned replicas are in sync. A switchover would restart their full sync, and takes the old
      // master out of the in-sync set if it is the only member.
      const joined = planned.servers.filter(({ address }) => hasServer(shard, address));
      if (!this.#haveSynced(shard, joined)) return [];
      const replica = joined.find(
        (each) => canHostMasters(state, each.proxy) && this.#isInSync(shard, each),
      );
      return replica ? [{ shard, replica }] : [];
    });
    const [promotion] = promotions;
    if (promotion === undefined) return null;
    const version = nextEpoch(state.globalEpoch);
    const promoted = promote(cluster, [promotion], this.#observation.statuses, version);
    const events = [toPromotionEvent(cluster, promotion)];
    return done(storeRoleChange(state, cluster, promoted), events);
  }

  migrateSlots(): StoreStep | null {
    if (isMigrating(this.#cluster) || !needsMigration(this.#cluster)) return null;
    const ready = this.#shards.filter(
      (shard) =>
        this.#planned.has(shard.id) &&
        this.#isServing(shard) &&
        (shard.hasSlots || shard.replicas.every((replica) => this.#isInSync(shard, replica))),
    );
    if (ready.length < this.#planned.size) return null;
    return planSlots(this.#state, { ...this.#cluster, needsCleanup: true }, this.#context);
  }

  finish(): StoreStep | null {
    const [state, cluster] = [this.#state, this.#cluster];
    const isSettled = (shard: Shard): boolean =>
      hasSameServers(shard, this.#planned.get(shard.id)) &&
      !isPromoting(shard) &&
      !this.#isCleaning(shard) &&
      shard.replicas.every((replica) => this.#isInSync(shard, replica));
    if (isMigrating(cluster) || needsMigration(cluster)) return null;
    if (!this.#shards.every(isSettled)) return null;
    const command = { ...this.#observation, isForced: false, isStepwise: true };
    const balanced = balance(state, command, this.#context);
    if (balanced.state !== state) return done(balanced.state, balanced.events);
    const { name, shards, replicas } = cluster;
    const event = { kind: 'shape-reached', name, shards: shards.length, replicas } as const;
    return done(endShapeChange(state, cluster), [event]);
  }

  /** Returns the next servers of a shard. They get the planned order once they are the planned ones. */
  #chooseServers(shard: Shard, planned: PlannedShard): readonly ShardServer[] {
    const copies = planned.servers.length;
    let servers = shard.servers;
    const surplus = shard.replicas
      .filter(({ address }) => !hasServer(planned, address))
      .toSorted(
        (a, b) => Number(this.#awaited.has(b.address)) - Number(this.#awaited.has(a.address)),
      );
    for (const server of this.#isServing(shard) ? surplus : []) {
      const rest = servers.filter((each) => each !== server);
      const isInTheWay = planned.servers.some(
        (each) =>
          !hasServer(shard, each.address) &&
          this.#isFree(each, shard.id) &&
          (servers.length > copies || each.proxy === server.proxy),
      );
      const isUseless =
        mayReplaceServer(shard, server.address) &&
        ((isInTheWay && getReplicaState(shard.sync, server.address) === 'out-of-sync') ||
          this.#isDown(server.proxy));
      const synced = rest.filter(
        (each) => each.address === shard.master || this.#isInSync(shard, each),
      );
      if (isUseless || synced.length >= copies) servers = rest;
    }
    for (const server of planned.servers) {
      const hasProxy = servers.some(({ proxy }) => proxy === server.proxy);
      if (servers.length > copies || hasProxy || !this.#isFree(server, shard.id)) continue;
      servers = [...servers, server];
    }
    const isPlanned =
      servers.length === copies && servers.every(({ address }) => hasServer(planned, address));
    return isPlanned ? planned.servers : servers;
  }

  #isFree({ address, proxy }: ShardServer, id: number): boolean {
    return (this.#owners.get(address) ?? id) === id && !this.#isDown(proxy);
  }

  /** Checks whether a shard has deleted its migrated keys, or given up. Once it is removed, nothing would delete them. */
  #isEmpty({ hasSlots, master, masterProxy }: Shard): boolean {
    const { statuses, isCleanupStalled } = this.#observation;
    const keyCount = findBackendStatus(statuses, masterProxy, master)?.keyCount ?? 0;
    return !hasSlots && (keyCount === 0 || isCleanupStalled === true);
  }

  #isCleaning({ master, masterProxy }: Shard): boolean {
    const { statuses, isCleanupStalled } = this.#observation;
    if (!this.#cluster.needsCleanup || isCleanupStalled === true) return false;
    return findBackendStatus(statuses, masterProxy, master)?.cleanedKeyCount !== undefined;
  }

  #isServing(shard: Shard): boolean {
    return isServing(shard, this.#observation.statuses);
  }

  /** Checks whether these replicas are in sync, except for those whose proxy is down. */
  #haveSynced(shard: Shard, replicas: readonly ShardServer[]): boolean {
    return replicas.every((each) => this.#isDown(each.proxy) || this.#isInSync(shard, each));
  }

  #isInSync(shard: Shard, replica: ShardServer): boolean {
    return isInSync(shard, replica, this.#observation.statuses);
  }

  /** Checks whether a proxy is both reported and unreachable. A report alone may be about one of its servers. */
  #isDown(proxy: NodeAddress): boolean {
    const isUnreachable = (this.#observation.epochs[proxy] ?? null) === null;
    return isUnreachable && isDown(this.#state, proxy, this.#context);
  }
}
