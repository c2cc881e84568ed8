// Requests for a shape. Each one plans all shards at once and stores that plan, which `reconcile.ts` then carries out.

import type { PlannedShard, StoredCluster } from '@undermoon/broker-api';
import { getMaster } from '@undermoon/broker-api/internal';
import { SHARD_ID_MAX } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import { placeShape, type Shape } from '../placement/place-shards.ts';
import {
  done,
  failed,
  rejected,
  type ApplyContext,
  type StoreCommands,
  type StoreError,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { storeViolations } from '../state/invariants.ts';
import { isMigrating, type StoreState } from '../state/model.ts';
import {
  endShapeChange,
  findSettingConflict,
  hasSameServers,
  storeShards,
  withPlan,
} from '../state/shape.ts';
import { listInSyncReplicas } from '../state/shard-record.ts';
import { listShards } from '../state/shard.ts';

/** Plans the shards of a shape, or says why the cluster cannot have it. */
export function planShape(
  state: StoreState,
  cluster: StoredCluster,
  shape: Shape,
  context: ApplyContext,
): PlannedShard[] | StoreError {
  const conflict =
    findSettingConflict(state, { ...cluster, replicas: shape.replicas }, shape.shards) ??
    findLegacyComponent(cluster, context);
  if (conflict !== null) return conflict;
  if (cluster.nextShardId + shape.shards - cluster.shards.length > SHARD_ID_MAX + 1) {
    const message = `cluster ${cluster.name} has used up its shard IDs`;
    return { ok: false, code: 'INVALID_SHAPE', message };
  }
  return placeShape(state, cluster, shape, context);
}

/** Stores the plan for a new shape, in place of any earlier one. While slots migrate, only the same shape is accepted. */
export function changeShape(
  state: StoreState,
  command: StoreCommands['change-shape'],
  context: ApplyContext,
): StoreStep {
  const { name } = command;
  const cluster = state.clusters.get(name);
  if (cluster === undefined) {
    return rejected(state, 'CLUSTER_NOT_FOUND', `cluster ${name} does not exist`);
  }
  if (cluster.layout === 'chunks') return convert(state, cluster, command, context);
  const stranger = command.vacate?.find((proxy) => !cluster.proxies.includes(proxy));
  if (stranger !== undefined) {
    return rejected(state, 'PROXY_NOT_FOUND', `proxy ${stranger} is not in cluster ${name}`);
  }
  const desired = cluster.plannedShards ?? cluster.shards;
  const { vacatedProxies = [] } = cluster;
  const { shards = desired.length, replicas = cluster.replicas, vacate = vacatedProxies } = command;
  const isSame =
    shards === desired.length &&
    replicas === cluster.replicas &&
    !desired.some(({ servers }) => servers.some(({ proxy }) => vacate.includes(proxy)));
  const isReached = listShards(cluster).every(
    (shard) => shard.hasSlots && shard.replicas.length === replicas,
  );
  if (isSame && cluster.plannedShards) {
    const all = [...new Set([...vacatedProxies, ...vacate])];
    const isKnown = all.length === vacatedProxies.length;
    return done(isKnown ? state : storeShards(state, withPlan(cluster, desired, all)), []);
  }
  if (isSame && isReached && vacate.length === 0) return done(state, []);
  if (isMigrating(cluster)) {
    const message = `cluster ${name} has a slot migration in progress; wait for it or cancel it`;
    return rejected(state, 'MIGRATION_RUNNING', message);
  }
  const plannedShards = planShape(state, cluster, { shards, replicas, vacate }, context);
  if ('code' in plannedShards) return failed(state, plannedShards);
  const previous = replicas !== cluster.replicas && { previousReplicas: cluster.replicas };
  const next = storeShards(
    state,
    withPlan({ ...previous, ...cluster, replicas }, plannedShards, [...new Set(vacate)]),
  );
  return done(next, [{ kind: 'shape-requested', name, shards, replicas }]);
}

/**
 * Makes the current shards the plan, so that no further slots or servers move. Shards that end up without slots are
 * still removed. The previous number of replicas is restored unless a setting now excludes it, so replicas that were
 * added are removed, and missing ones are repaired. With nothing to remove, the change ends at once.
 */
export function cancelShapeChange(state: StoreState, changing: StoredCluster): StoreStep {
  const restored = { ...changing, replicas: changing.previousReplicas ?? changing.replicas };
  const cluster = findSettingConflict(state, restored) === null ? restored : changing;
  const receivers = new Set(cluster.migrations.map(({ to }) => to));
  const plannedShards = listShards(cluster)
    .filter(({ id, slots }) => slots.length > 0 || receivers.has(id))
    .map((shard) => {
      const best = new Set([getMaster(shard), ...listInSyncReplicas(shard), ...shard.replicas]);
      const kept = [...best].slice(0, cluster.replicas + 1);
      return { id: shard.id, servers: shard.servers.filter((each) => kept.includes(each)) };
    });
  const isOver =
    !isMigrating(cluster) &&
    cluster.shards.every((shard, index) => hasSameServers(shard, plannedShards[index]));
  const next = isOver
    ? endShapeChange(state, cluster)
    : storeShards(state, withPlan(cluster, plannedShards, []));
  return done(next, [{ kind: 'shape-cancelled', name: cluster.name }]);
}

function convert(
  state: StoreState,
  cluster: StoredCluster,
  command: StoreCommands['change-shape'],
  context: ApplyContext,
): StoreStep {
  const { name, layout, ...shape } = command;
  if (layout === undefined) {
    const fix = state.enableOrderedProxy
      ? `change chunkNumber of its Undermoon resource, or without the operator, POST to /api/v3/clusters/migrations/auto/${name}/<nodes>`
      : `convert it first with "undermoon cluster convert ${name}", which moves no data`;
    const message = `cluster ${name} consists of chunks; ${fix}`;
    return rejected(state, 'LAYOUT_MISMATCH', message);
  }
  if (state.enableOrderedProxy) {
    const message = `cluster ${name} cannot be converted, because chunks and shards use different indexes in ordered mode`;
    return rejected(state, 'ORDERED_PROXY_ENABLED', message);
  }
  const legacy = findLegacyComponent(cluster, context);
  if (legacy !== null) return failed(state, legacy);
  const shards = cluster.shards.map((shard) => ({
    ...shard,
    // Without a version, a shard from undermoon 0.6 would pass for a new one, and its keys for foreign ones.
    sync: { ...shard.sync, version: shard.sync.version || cluster.epoch },
    servers: shard.servers.map((each) => ({
      ...each,
      host: requireDefined(state.proxies.get(each.proxy)).host,
    })),
  }));
  const next = storeShards(state, { ...cluster, layout, shards });
  const [violation] = storeViolations(next);
  if (violation !== undefined) {
    return rejected(state, 'INVALID_SHAPE', `cannot convert cluster ${violation}`);
  }
  const converted: StoreEvent = { kind: 'cluster-converted', name };
  if ((shape.shards ?? shape.replicas ?? shape.vacate) === undefined)
    return done(next, [converted]);
  const { outcome, ...step } = changeShape(next, command, context);
  return outcome.ok ? done(step.state, [converted, ...step.events]) : failed(state, outcome);
}

function findLegacyComponent(
  { proxies }: StoredCluster,
  { legacyProxies = [], legacyCoordinators = [] }: ApplyContext,
): StoreError | null {
  const [component] = [
    ...legacyProxies.filter((each) => proxies.includes(each)).map((each) => `proxy ${each}`),
    ...legacyCoordinators.map((each) => `coordinator ${each}`),
  ];
  if (component === undefined) return null;
  const message = `${component} runs undermoon 0.6, which supports only chunks; upgrade it first`;
  return { ok: false, code: 'VERSIONS_DIFFER', message };
}
