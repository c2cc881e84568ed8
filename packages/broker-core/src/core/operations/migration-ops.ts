import type { Chunk, RolePosition, StoredCluster, StoredMigration } from '@undermoon/broker-api';
import { nextEpoch, type Epoch, type MigrationTask } from '@undermoon/cluster-meta';
import { equalRanges, unionRanges } from '@undermoon/slots';
import { clusterNotFound } from './cluster-ops.ts';
import { done, rejected, type StoreStep } from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import {
  CHUNK_PARTS,
  isMigrating,
  getMasterIndex,
  withEntry,
  type StoreState,
} from '../state/model.ts';
import { endLagging } from '../state/shard.ts';

/**
 * Commits a migration: its slots become stable slots of the destination. A task is identified by its slots and
 * epoch. A duplicate commit, or one for a task that a failover restarted, fails with MIGRATION_TASK_NOT_FOUND.
 */
export function commitMigration(state: StoreState, task: MigrationTask): StoreStep {
  const cluster = state.clusters.get(task.clusterName);
  if (cluster === undefined) return clusterNotFound(state, task.clusterName);
  const { tag, ranges } = task.slots;
  if (tag.kind === 'none') {
    return rejected(
      state,
      'INVALID_MIGRATION_TASK',
      'slot_range.tag: expected Migrating or Importing',
    );
  }
  const isTask = (entry: StoredMigration): boolean =>
    entry.meta.epoch === tag.meta.epoch && equalRanges(entry.ranges, ranges);
  const source = findEntry(cluster, (entry) => entry.isMigrating && isTask(entry));
  const destination = findEntry(cluster, (entry) => !entry.isMigrating && isTask(entry));
  if (source === null || destination === null) {
    const message = `cluster ${cluster.name} has no such migration at epoch ${tag.meta.epoch}`;
    return rejected(state, 'MIGRATION_TASK_NOT_FOUND', message);
  }
  const { srcChunkIndex, srcChunkPart, dstChunkIndex, dstChunkPart } = destination.meta;
  const isOther = (entry: StoredMigration): boolean => entry !== source && entry !== destination;
  const chunks = cluster.chunks.map((chunk, index): Chunk => {
    const [first, second] = chunk.migratingSlots;
    const rest: Chunk = {
      // A lagging replica of the source may not know of the handover, and would never delete the keys.
      ...(index === srcChunkIndex
        ? endLagging(chunk, nextEpoch(state.globalEpoch), [srcChunkPart])
        : chunk),
      migratingSlots: [first.filter(isOther), second.filter(isOther)],
    };
    if (index !== dstChunkIndex) return rest;
    const stable = unionRanges(chunk.stableSlots[dstChunkPart] ?? [], ranges);
    return { ...rest, stableSlots: withEntry(chunk.stableSlots, dstChunkPart, stable) };
  });
  const after = { ...cluster, chunks };
  const isPaused = cluster.isPaused && isMigrating(after);
  const next = bumpCluster(state, { ...after, isPaused });
  return done(next, [{ kind: 'migration-committed', name: cluster.name }]);
}

/** Stores a cluster whose masters have changed with the next epoch, and restarts the affected migrations. */
export function storeRoleChange(
  state: StoreState,
  before: StoredCluster,
  after: StoredCluster,
): StoreState {
  const moved = before.chunks.flatMap((chunk, index) =>
    entriesOfMovedParts(chunk, after.chunks[index]?.rolePosition ?? chunk.rolePosition),
  );
  return bumpCluster(state, renewMigrations(after, moved, nextEpoch(state.globalEpoch)));
}

/**
 * Gives a new epoch to these migrations, and to those that share a source or destination with them. Proxies then
 * restart them, and earlier commits no longer match.
 */
export function renewMigrations(
  cluster: StoredCluster,
  migrations: readonly StoredMigration[],
  epoch: Epoch,
): StoredCluster {
  if (migrations.length === 0) return cluster;
  const touched = new Set(migrations.flatMap((entry) => [sourceKey(entry), destinationKey(entry)]));
  const renew = (entry: StoredMigration): StoredMigration =>
    touched.has(sourceKey(entry)) || touched.has(destinationKey(entry))
      ? { ...entry, meta: { ...entry.meta, epoch } }
      : entry;
  const chunks = cluster.chunks.map((chunk): Chunk => {
    const [first, second] = chunk.migratingSlots;
    return { ...chunk, migratingSlots: [first.map(renew), second.map(renew)] };
  });
  return { ...cluster, chunks };
}

// Returns the migrations of the chunk parts whose master differs in the new position.
function entriesOfMovedParts(chunk: Chunk, position: RolePosition): StoredMigration[] {
  return CHUNK_PARTS.filter(
    (part) => getMasterIndex(chunk.rolePosition, part) !== getMasterIndex(position, part),
  ).flatMap((part) => chunk.migratingSlots[part]);
}

function findEntry(
  cluster: StoredCluster,
  matches: (entry: StoredMigration) => boolean,
): StoredMigration | null {
  for (const chunk of cluster.chunks) {
    const entry = chunk.migratingSlots.flat().find(matches);
    if (entry !== undefined) return entry;
  }
  return null;
}

/** Identifies the shard that a migration takes its slots from. */
export function sourceKey({ meta }: StoredMigration): string {
  return `${meta.srcChunkIndex}.${meta.srcChunkPart}`;
}

function destinationKey({ meta }: StoredMigration): string {
  return `${meta.dstChunkIndex}.${meta.dstChunkPart}`;
}
