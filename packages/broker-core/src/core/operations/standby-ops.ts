// A standby is a cluster whose shards are those of an archive. The broker only chooses and reserves their servers. One
// process, its runner, replays the archive into them, and the proxies get them only with the promotion.
import type {
  PlannedShard,
  PromotedShard,
  StandbyShape,
  StoredCluster,
  StoredShard,
  StoredStandby,
} from '@undermoon/broker-api';
import { formatShape } from '@undermoon/broker-api/internal';
import {
  nextEpoch,
  parsePrefixes,
  UNTRACKED,
  type ClusterConfig,
  type ClusterName,
  type Epoch,
} from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import { placeAdditions, placeOrderedShards, placeRepair } from '../placement/place-shards.ts';
import { noResource } from '../placement/proxy-pool.ts';
import {
  done,
  failed,
  rejected,
  type ApplyContext,
  type StoreCommand,
  type StoreCommands,
  type StoreError,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { storeViolations } from '../state/invariants.ts';
import { createEmptyCluster, withBackup, type StoreState } from '../state/model.ts';
import { createShard, storeShards, withoutPlan } from '../state/shape.ts';
import { countServers } from '../state/shard.ts';
import { clusterNotFound } from './cluster-ops.ts';
import { getLastSequence, isRunning } from './role-ops.ts';

const RESHAPING: ReadonlySet<StoreCommand['kind']> = new Set([
  'change-shape',
  'reconcile',
  'balance',
  'add-nodes',
  'add-nodes-up-to',
  'delete-free-nodes',
  'expand',
  'shrink',
  'rebalance',
  'move-slots',
  'scale',
]);

/** Returns the error for a command that would change the shards of a standby, or else `null`. */
export function findStandbyConflict(state: StoreState, command: StoreCommand): StoreError | null {
  if (!RESHAPING.has(command.kind) || !('name' in command)) return null;
  if (state.clusters.get(command.name)?.config.role !== 'standby') return null;
  return mismatch(`cluster ${command.name} is a standby, whose shards follow those of its primary`);
}

/** Creates a standby, turns a cluster that takes no writes into one, or changes the shards of one. */
export function shapeStandby(
  state: StoreState,
  { name, id, shape, receivedAt }: StoreCommands['shape-standby'],
  context: ApplyContext,
): StoreStep {
  const existing = state.clusters.get(name);
  const record = state.backups?.get(name)?.standby;
  const isSameArchive = record?.archiveId === shape.archiveId;
  const refusal =
    (record && checkRunner(name, record, shape.runner, receivedAt)) ??
    (existing && !isSameArchive ? checkReplacement(existing, shape) : null);
  if (refusal !== null) return failed(state, refusal);
  const before = existing ?? createEmptyCluster(name, context.defaultClusterConfig);
  const start = existing && isSameArchive ? existing : toStandby(before, id);
  const cluster = withShards(state, start, shape, context);
  if ('code' in cluster) return failed(state, cluster);
  const { archiveId, location, runner } = shape;
  const kept = isSameArchive && record.runner === runner && record;
  const standby = { report: null, promotion: null, requestedAt: 0, promotionError: null, ...kept };
  const isSame = isSameArchive && formatLayout(cluster) === formatLayout(before);
  const next = withStandby(isSame ? state : storeShards(state, cluster), name, {
    ...standby,
    ...(isSameArchive && getLastSequence(record)),
    archiveId,
    location,
    runner,
    seenAt: receivedAt,
  });
  const event: StoreEvent = existing
    ? { kind: 'config-changed', name, role: 'standby' }
    : { kind: 'cluster-created', name, nodeNumber: countServers(cluster.shards) };
  return unlessInvalid(state, next, isSameArchive ? [] : [event]);
}

/** Records the progress of a standby, which also renews its runner's lease. */
export function reportStandby(
  state: StoreState,
  { name, report, receivedAt }: StoreCommands['report-standby'],
): StoreStep {
  return updateStandby(state, name, (record) => {
    const refusal = checkRunner(name, record, report.runner, receivedAt);
    if (refusal !== null) return failed(state, refusal);
    const failure = report.hasPromotionFailed && { promotion: null, promotionError: report.error };
    const seen = { runner: report.runner, seenAt: receivedAt, report };
    const next = { ...record, ...getLastSequence(record), ...seen, ...failure };
    return done(withStandby(state, name, { ...next, ...getLastSequence(next) }), []);
  });
}

/** Stores a request for the runner, or withdraws it. */
export function requestPromotion(
  state: StoreState,
  { name, mode, receivedAt }: StoreCommands['request-promotion'],
): StoreStep {
  const request = { promotion: mode, requestedAt: receivedAt, promotionError: null };
  return updateStandby(state, name, (record) =>
    done(withStandby(state, name, { ...record, ...request }), []),
  );
}

/** Hands the servers to their proxies, with records that vouch for their data as if each master had reported. */
export function promoteStandby(
  state: StoreState,
  { name, runner, shards: promoted, keyPrefixes }: StoreCommands['promote-standby'],
): StoreStep {
  return updateStandby(state, name, (record, cluster) => {
    if (record.runner !== runner) return failed(state, describeOtherRunner(name));
    const version = nextEpoch(state.globalEpoch);
    const shards = promoted.flatMap((each) => {
      const shard = cluster.shards.find(({ id }) => id === each.id);
      return shard ? toPromoted(shard, each, version) : [];
    });
    const { role: _role, ...config } = withPrefixes(cluster.config, keyPrefixes);
    const next = storeShards(withBackup(state, name, null), { ...cluster, shards, config });
    return unlessInvalid(state, next, [{ kind: 'config-changed', name, role: 'primary' }]);
  });
}

function toPromoted(shard: StoredShard, promoted: PromotedShard, version: Epoch): StoredShard {
  const master = requireDefined(promoted.servers[0]);
  const sync = {
    ...UNTRACKED,
    isTracked: true,
    version,
    term: version,
    requestId: 'standby',
    masterRunId: master.runId,
    inSync: promoted.servers.slice(1).map(({ address, runId }) => ({ node: address, runId })),
  };
  return { ...shard, slots: promoted.slots, master: master.address, sync };
}

/** The new ID keeps the data that the servers have now from passing for that of the standby. */
function toStandby(cluster: StoredCluster, id: string): StoredCluster {
  const { backupArchiveId: _archive, superseded: _superseded, ...config } = cluster.config;
  return {
    ...withoutPlan(cluster),
    id,
    layout: 'shards',
    shards: [],
    migrations: [],
    isPaused: false,
    // The runner copies these from the archive once the shards allow it.
    config: {
      ...config,
      role: 'standby',
      sharding: true,
      recreateLostShards: false,
      durability: 'replicated',
    },
  };
}

function withShards(
  state: StoreState,
  cluster: StoredCluster,
  shape: StandbyShape,
  context: ApplyContext,
): StoredCluster | StoreError {
  const { replicas } = shape;
  const slotsById = new Map(shape.shards.map(({ id, slots }) => [id, slots]));
  const ids = [...slotsById.keys()];
  const nextShardId = Math.max(cluster.nextShardId, ...ids.map((id) => id + 1));
  const base = { ...cluster, replicas, nextShardId };
  const planned = state.enableOrderedProxy
    ? placeByIndex(state, base, ids)
    : placeShards(state, base, ids, shape, context);
  if ('code' in planned) return planned;
  const shards = planned.map((each) => ({
    ...createShard(each),
    slots: slotsById.get(each.id) ?? [],
  }));
  const config = { ...cluster.config, sharding: cluster.config.sharding || shards.length > 1 };
  return { ...base, shards, config: withPrefixes(config, shape.keyPrefixes) };
}

/** The servers get their keys from the archive, so its rules replace any others, and no key has to move. */
function withPrefixes(config: ClusterConfig, text = ''): ClusterConfig {
  const { keyPrefixes: _previous, prefixChange: _change, ...rest } = config;
  const keyPrefixes = requireDefined(parsePrefixes(text) ?? undefined);
  return keyPrefixes.length === 0 ? rest : { ...rest, keyPrefixes };
}

/**
 * In ordered mode, a shard's position decides its servers, and there can be no gaps. So if the primary removes a shard
 * other than the last, as one outside Kubernetes can, the last takes its place and is loaded again.
 */
function placeByIndex(
  state: StoreState,
  cluster: StoredCluster,
  wanted: readonly number[],
): PlannedShard[] | StoreError {
  const current = cluster.shards.slice(0, wanted.length).map(({ id }) => id);
  const unplaced = wanted.filter((id) => !current.includes(id));
  const ids = wanted.map((_, n) => {
    const id = current[n];
    return id !== undefined && wanted.includes(id) ? id : requireDefined(unplaced.shift());
  });
  const planned = placeOrderedShards(state, cluster, ids, cluster.replicas);
  if (!('code' in planned)) return planned;
  const shape = formatShape({ shards: ids.length, replicas: cluster.replicas });
  return noResource(
    `the standby needs ${shape}, but ${planned.message}. On Kubernetes, raise spec.shards`,
  );
}

function placeShards(
  state: StoreState,
  cluster: StoredCluster,
  wanted: readonly number[],
  { replicas, lostServers }: StandbyShape,
  context: ApplyContext,
): PlannedShard[] | StoreError {
  const kept = cluster.shards
    .filter(({ id }) => wanted.includes(id))
    .map(({ id, servers }) => {
      const live = servers.filter(({ address }) => !lostServers.includes(address));
      const isTooMany = servers.length > replicas + 1;
      const best = [...new Set([...live, ...servers])].slice(0, replicas + 1);
      return createShard({ id, servers: isTooMany ? best : servers });
    });
  const base = { ...cluster, shards: kept };
  const ids = wanted.filter((id) => !kept.some((shard) => shard.id === id));
  const departing = new Map(lostServers.map((address) => [address, 'leaving'] as const));
  const isIncomplete = departing.size > 0 || kept.some(({ servers }) => servers.length <= replicas);
  let planned: readonly PlannedShard[] | StoreError = [];
  if (ids.length > 0) planned = placeAdditions(state, base, ids.length, context);
  else if (isIncomplete) planned = placeRepair(state, base, departing, context).shards;
  if ('code' in planned) return planned;
  return [...kept.map(({ id }) => id), ...ids].map((id, i) => ({
    id,
    servers: requireDefined(planned[i] ?? kept[i]).servers,
  }));
}

function formatLayout({ replicas, shards, config }: StoredCluster): string {
  const placed = shards.map(({ id, servers, slots }) => [id, servers, slots]);
  return JSON.stringify([replicas, placed, config.keyPrefixes]);
}

function checkReplacement({ name, config }: StoredCluster, shape: StandbyShape): StoreError | null {
  if (config.role === undefined)
    return mismatch(`cluster ${name} is a primary; to make it a standby, demote it first`);
  return shape.replacesData
    ? null
    : mismatch(`cluster ${name} has data that is not from this archive`);
}

function checkRunner(
  name: ClusterName,
  record: StoredStandby,
  runner: string,
  nowMs: number,
): StoreError | null {
  return record.runner === runner || !isRunning(record, nowMs) ? null : describeOtherRunner(name);
}

function describeOtherRunner(name: ClusterName): StoreError {
  return { ok: false, code: 'IN_USE', message: `another process runs the standby ${name}` };
}

function updateStandby(
  state: StoreState,
  name: ClusterName,
  update: (record: StoredStandby, cluster: StoredCluster) => StoreStep,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  const record = state.backups?.get(name)?.standby;
  return record && cluster.config.role === 'standby'
    ? update(record, cluster)
    : failed(state, mismatch(`cluster ${name} is not a standby`));
}

function withStandby(state: StoreState, name: ClusterName, standby: StoredStandby): StoreState {
  return withBackup(state, name, { report: null, restorableAt: null, standby });
}

function unlessInvalid(state: StoreState, next: StoreState, events: StoreEvent[]): StoreStep {
  const [violation] = storeViolations(next);
  return violation === undefined ? done(next, events) : rejected(state, 'INVALID_SHAPE', violation);
}

function mismatch(message: string): StoreError {
  return { ok: false, code: 'ROLE_MISMATCH', message };
}
