import type { StoredCluster, StoredMigration } from '@undermoon/broker-api';
import { nextEpoch, type Epoch, type MigrationTask } from '@undermoon/cluster-meta';
import { equalRanges } from '@undermoon/slots';
import { clusterNotFound } from './cluster-ops.ts';
import { done, rejected, type StoreStep } from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import { removeMigrations } from '../state/migrations.ts';
import { isMigrating, type StoreState } from '../state/model.ts';
import { endLagging } from '../state/shard-record.ts';

/**
 * Commits a migration: its slots become those of the destination. A task is identified by its slots and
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
  const migration = cluster.migrations.find(
    (each) => each.epoch === tag.meta.epoch && equalRanges(each.ranges, ranges),
  );
  if (migration === undefined) {
    const message = `cluster ${cluster.name} has no such migration at epoch ${tag.meta.epoch}`;
    return rejected(state, 'MIGRATION_TASK_NOT_FOUND', message);
  }
  const committed = removeMigrations(cluster, [migration], 'to');
  // A lagging replica of the source may not know of the handover, and would never delete the keys.
  const after = endLagging(committed, nextEpoch(state.globalEpoch), migration.from);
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
  const masters = new Map(before.shards.map(({ id, master }) => [id, master]));
  const changed = after.shards.filter(({ id, master }) => masters.get(id) !== master);
  const ids = new Set(changed.map(({ id }) => id));
  const moved = after.migrations.filter(({ from, to }) => ids.has(from) || ids.has(to));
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
  const touched = new Set(migrations.flatMap(({ from, to }) => [from, to]));
  const renew = (each: StoredMigration): StoredMigration =>
    touched.has(each.from) || touched.has(each.to) ? { ...each, epoch } : each;
  return { ...cluster, migrations: cluster.migrations.map(renew) };
}
