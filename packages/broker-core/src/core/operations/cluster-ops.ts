import type { ConfigChanges, StoredCluster } from '@undermoon/broker-api';
import {
  applyConfigField,
  CLUSTER_DEFAULTS,
  clusterConfigFields,
  findConfigField,
  nextEpoch,
  REDIS_FIELD_PREFIX,
  REDIS_UNSET_FIELD,
  type ClusterName,
} from '@undermoon/cluster-meta';
import { err } from '@undermoon/runtime';
import { addChunks } from '../placement/place-chunks.ts';
import {
  done,
  failed,
  rejected,
  type ApplyContext,
  type StoreCommand,
  type StoreError,
  type StoreStep,
} from '../state/command.ts';
import { bumpCluster, bumpGlobal } from '../state/epoch.ts';
import { endLagging } from '../state/shard-record.ts';
import { countServers, getShardWeight } from '../state/shard.ts';
import {
  createEmptyCluster,
  isMigrating,
  withAssignment,
  withBackup,
  withoutCluster,
  type StoreState,
} from '../state/model.ts';
import { toChunkCount, invalidNodeNumber, NODE_NUMBER_MAX } from '../state/chunks.ts';
import { computeSlotQuotas } from '../placement/plan-slots.ts';
import { createShard, findSettingConflict, getShapeStatus, storeShards } from '../state/shape.ts';
import { planShape } from './shape-ops.ts';
import { beginPrefixChange } from './prefix-ops.ts';

/** Creates a cluster from free proxies and distributes all slots across its masters by weight. */
export function createCluster(
  state: StoreState,
  command: Extract<StoreCommand, { kind: 'create-cluster' }>,
  context: ApplyContext,
): StoreStep {
  const { name, durability, keyPrefixes = [] } = command;
  if (state.enableOrderedProxy && state.clusters.size > 0) {
    const message = 'ordered mode supports only one cluster';
    return rejected(state, 'ONE_CLUSTER_ALREADY_EXISTED', message);
  }
  if (state.clusters.has(name)) {
    return rejected(state, 'ALREADY_EXISTED', `cluster ${name} already exists`);
  }
  const defaults = context.defaultClusterConfig;
  const config = {
    ...defaults,
    durability: durability ?? CLUSTER_DEFAULTS.durability,
    sharding: command.sharding ?? defaults.sharding,
    recreateLostShards: command.recreateLostShards ?? defaults.recreateLostShards,
    ...(keyPrefixes.length > 0 && { keyPrefixes }),
  };
  const empty = { ...createEmptyCluster(name, config), ...(command.id && { id: command.id }) };
  let cluster: StoredCluster | StoreError;
  if ('shards' in command) cluster = addShards(state, empty, command, context);
  else {
    const number = { nodeNumber: command.nodeNumber, most: NODE_NUMBER_MAX };
    const chunkCount = toChunkCount(number);
    if (chunkCount === null) return invalidNodeNumber(state, number);
    // Even one chunk has two shards.
    cluster = findSettingConflict(state, empty, 2) ?? addChunks(state, empty, chunkCount, context);
  }
  if ('code' in cluster) return failed(state, cluster);
  const assigned = 'shards' in command ? state : withAssignment(state, cluster.proxies, name);
  const next = storeShards(assigned, { ...assignSlots(state, cluster), proxies: [] });
  return done(next, [{ kind: 'cluster-created', name, nodeNumber: countServers(cluster.shards) }]);
}

function addShards(
  state: StoreState,
  empty: StoredCluster,
  { shards, replicas }: { readonly shards: number; readonly replicas: number },
  context: ApplyContext,
): StoredCluster | StoreError {
  const cluster = { ...empty, layout: 'shards', replicas } as const;
  const planned = planShape(state, cluster, { shards, replicas, vacate: [] }, context);
  if ('code' in planned) return planned;
  return { ...cluster, shards: planned.map(createShard), nextShardId: shards + 1 };
}

/** Deletes a cluster and releases its members and spares. */
export function deleteCluster(state: StoreState, name: ClusterName): StoreStep {
  if (!state.clusters.has(name)) return clusterNotFound(state, name);
  const next = bumpGlobal(withoutCluster(withBackup(state, name, null), name));
  return done(next, [{ kind: 'cluster-deleted', name }]);
}

/** Proxies receive these as config fields, but only their own commands may change them. `key_prefixes` comes alone. */
const MANAGED_FIELDS: readonly string[] = [
  'migration_paused',
  'role',
  'key_prefixes',
  'key_prefix_change',
];

/** Redis settings can always change, because a migration may be waiting for a higher `maxmemory`. */
function canChangeDuringMigration(key: string): boolean {
  return (
    findConfigField(key)?.canChangeDuringMigration === true ||
    key === REDIS_UNSET_FIELD ||
    key.startsWith(REDIS_FIELD_PREFIX)
  );
}

/** Changes configuration fields atomically. The epoch is bumped only if a value changed. */
export function changeConfig(
  state: StoreState,
  name: ClusterName,
  changes: ConfigChanges,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  const [first] = changes;
  if (changes.length === 1 && first?.[0].toLowerCase() === 'key_prefixes')
    return beginPrefixChange(state, cluster, first[1]);
  if (
    isMigrating(cluster) &&
    changes.some(([key]) => !canChangeDuringMigration(key.toLowerCase()))
  ) {
    return rejected(state, 'MIGRATION_RUNNING', `cluster ${name} has a slot migration in progress`);
  }
  let config = cluster.config;
  for (const [key, value] of changes) {
    const isSettable = !MANAGED_FIELDS.includes(key.toLowerCase());
    const changed = isSettable ? applyConfigField(config, key, value) : err('FIELD_NOT_FOUND', '');
    if (!changed.ok) {
      // undermoon 0.6.2 has the other two codes, and sends them as the message.
      const message = changed.code === 'LOCKED' ? changed.message : changed.code;
      const outcome = { ok: false, code: 'INVALID_CONFIG', message, key, value } as const;
      return { state, events: [], outcome };
    }
    config = changed.value;
  }
  if (isSameConfig(config, cluster.config)) return done(state, []);
  const replicas = Math.min(cluster.replicas, getShapeStatus(state, cluster).replicas);
  const isNewMode = config.durability !== cluster.config.durability;
  const conflict =
    findSettingConflict(state, { ...cluster, config }) ??
    (isNewMode ? findSettingConflict(state, { ...cluster, config, replicas }) : null);
  if (conflict !== null) return failed(state, conflict);
  // A replica that fell behind under the old settings may lack more than the new ones allow.
  const isStricter = isNewMode || config.failoverMaxLoss < cluster.config.failoverMaxLoss;
  const version = nextEpoch(state.globalEpoch);
  const updated = isStricter ? endLagging(cluster, version) : cluster;
  const isSameArchive = config.backupArchiveId === cluster.config.backupArchiveId;
  const obstacle = isSameArchive ? null : findArchiveObstacle(cluster);
  if (obstacle !== null) return rejected(state, 'ROLE_MISMATCH', obstacle);
  const next = isSameArchive ? state : withBackup(state, name, null);
  return done(bumpCluster(next, { ...updated, config }), [{ kind: 'config-changed', name }]);
}

/**
 * Says why a cluster cannot change its archive. After a demotion, only that archive can tell a standby that the cluster
 * takes writes again, or tell the cluster that the standby does.
 */
function findArchiveObstacle({ name, config }: StoredCluster): string | null {
  const { role, backupArchiveId } = config;
  if (role === 'standby') return `cluster ${name} is a standby; promote it before you back it up`;
  if (role === undefined || backupArchiveId === undefined) return null;
  return `cluster ${name} is ${role}, so it keeps the archive that its standby follows; run "undermoon standby demote ${name} --undo" first`;
}

export function clusterNotFound(state: StoreState, name: ClusterName): StoreStep {
  return rejected(state, 'CLUSTER_NOT_FOUND', `cluster ${name} does not exist`);
}

// Each shard gets one contiguous range.
function assignSlots(state: StoreState, cluster: StoredCluster): StoredCluster {
  const quotas = computeSlotQuotas(
    [],
    cluster.shards.map((shard) => getShardWeight(state, shard)),
  );
  let end = 0;
  const shards = cluster.shards.map((shard, index) => {
    const start = end;
    end += quotas[index] ?? 0;
    return { ...shard, slots: [[start, end - 1]] as const };
  });
  return { ...cluster, shards };
}

function isSameConfig(left: StoredCluster['config'], right: StoredCluster['config']): boolean {
  return JSON.stringify(clusterConfigFields(left)) === JSON.stringify(clusterConfigFields(right));
}
