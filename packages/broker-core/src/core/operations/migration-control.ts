// Migration scheduling. A migration runs once it is visible to proxies, which it is unless it is queued or exceeds
// the cluster's migration limit.
//
// - With a per-host limit, new migrations are queued and released when both of their hosts have capacity.
// - A migration stays queued while its destination has slots to give up, so no master imports and exports at once.
// - Pause queues the migrations that are not visible yet and suspends the running ones.
// - Resume releases the queued migrations and continues the suspended ones.
// - Cancel drops the migrations that are not visible yet, and the running ones whose source has confirmed that it
//   will not hand over the slots. Their slots stay at the source.
// - A new shard of a cache that is lost without a witness has its migrations cancelled in the same way, but stays planned.
//
// Without that confirmation a running migration cannot be cancelled, because its destination may already own the
// slots.

import type { StoredCluster, StoredMigration } from '@undermoon/broker-api';
import type { ClusterName, MigrationTask, TaggedSlots } from '@undermoon/cluster-meta';
import { clusterNotFound } from './cluster-ops.ts';
import {
  done,
  rejected,
  type ApplyContext,
  type StoreCommand,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import { markBlocked } from '../state/failure-reports.ts';
import {
  findVisibleMigrations,
  getMigrationEnds,
  listMigrations,
  removeMigrations,
  toTaggedSlots,
} from '../state/migrations.ts';
import { isMigrating, type StoreState } from '../state/model.ts';
import { listShards, type Shard } from '../state/shard.ts';
import { cancelShapeChange } from './shape-ops.ts';

/** Suspends running migrations and starts no new ones. undermoon 0.6 proxies finish their running migrations. */
export function pauseMigrations(
  state: StoreState,
  name: ClusterName,
  context: ApplyContext,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (!isMigrating(cluster)) return nothingToMigrate(state, name);
  if (cluster.isPaused) return done(state, []);
  const shown = findVisibleMigrations(cluster, context.migrationLimit);
  const enqueue = (entry: StoredMigration): StoredMigration =>
    shown.has(entry) ? entry : { ...entry, isQueued: true };
  const paused = { ...mapMigrations(cluster, enqueue), isPaused: true };
  return done(bumpCluster(state, paused), [{ kind: 'migrations-paused', name }]);
}

/** Resumes paused migrations. */
export function resumeMigrations(state: StoreState, name: ClusterName): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (!cluster.isPaused) return done(state, []);
  const resumed = bumpCluster(state, { ...cluster, isPaused: false });
  return done(resumed, [{ kind: 'migrations-resumed', name }]);
}

/** Drops the migrations that have not started, and those whose source agreed to cancel. The rest keep running. */
export function cancelMigrations(
  state: StoreState,
  { name, agreed = [] }: Extract<StoreCommand, { kind: 'cancel-migrations' }>,
  context: ApplyContext,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (!isMigrating(cluster)) {
    return cluster.plannedShards
      ? cancelShapeChange(state, cluster)
      : nothingToMigrate(state, name);
  }
  const dropped = listCancellable(cluster, agreed, context);
  const taskCount = dropped.length;
  if (taskCount === 0) {
    const message = `all migrations of cluster ${name} are already running, and no source agreed to cancel`;
    return rejected(state, 'MIGRATION_RUNNING', message);
  }
  const rest = { ...removeMigrations(cluster, dropped, 'from'), isPaused: false };
  const step = rest.plannedShards
    ? cancelShapeChange(state, rest)
    : done(bumpCluster(state, rest), []);
  return done(step.state, [{ kind: 'migrations-cancelled', name, taskCount }, ...step.events]);
}

/** Lists the running migrations whose sources must be asked to cancel before a `reconcile` command. */
export function listStrandedTasks(
  state: StoreState,
  cluster: StoredCluster,
  { migrationLimit }: ApplyContext,
): MigrationTask[] {
  const stranded = new Set(listStrandedShards(state, cluster).map(({ id }) => id));
  return [...findVisibleMigrations(cluster, migrationLimit)]
    .filter(({ to }) => stranded.has(to))
    .map((entry) => ({
      clusterName: cluster.name,
      slots: toTaggedSlots(cluster, entry, 'migrating'),
    }));
}

/**
 * Leaves the slots that were meant for a stranded shard at their sources. Without migrations, it is replaced like any
 * new shard that fails, and they are planned again.
 */
export function cancelStrandedMigrations(
  state: StoreState,
  cluster: StoredCluster,
  agreed: readonly MigrationTask[],
  context: ApplyContext,
): StoreStep {
  const stranded = listStrandedShards(state, cluster);
  if (stranded.length + agreed.length === 0) return done(state, []);
  const cancellable = listCancellable(cluster, agreed, context);
  const emptied = stranded.filter(({ id }) =>
    cluster.migrations.every((entry) => entry.to !== id || cancellable.includes(entry)),
  );
  // A source that has agreed never continues, even if its destination is back by now.
  const shown = findVisibleMigrations(cluster, context.migrationLimit);
  const dropped = cancellable.filter(
    (entry) => shown.has(entry) || emptied.some(({ id }) => id === entry.to),
  );
  if (dropped.length === 0) return done(state, []);
  const rest = removeMigrations(cluster, dropped, 'from');
  const unblocked = emptied.reduce(
    (next, { masterProxy, master }) => markBlocked(next, masterProxy, master, null),
    state,
  );
  const next = bumpCluster(unblocked, { ...rest, isPaused: rest.isPaused && isMigrating(rest) });
  const { name } = cluster;
  return done(next, [{ kind: 'migrations-cancelled', name, taskCount: dropped.length }]);
}

/** Lists the new shards of a cache that own no slots yet, are down, and cannot be recreated. */
function listStrandedShards(state: StoreState, cluster: StoredCluster): Shard[] {
  if (!cluster.config.recreateLostShards || !cluster.plannedShards) return [];
  return listShards(cluster).filter(
    ({ slots, master, masterProxy }) =>
      slots.length === 0 &&
      state.failures
        .get(masterProxy)
        ?.blocked.some(({ node, reason }) => node === master && reason === 'NO_WITNESS'),
  );
}

/** Lists the migrations that have not started, and those whose source agreed to cancel. */
function listCancellable(
  cluster: StoredCluster,
  agreed: readonly MigrationTask[],
  context: ApplyContext,
): StoredMigration[] {
  const shown = findVisibleMigrations(cluster, context.migrationLimit);
  // A confirmation is valid only for the same addresses and epoch, so it does not cover a task restarted by a
  // failover.
  const confirmed = new Set(
    agreed
      .filter(({ clusterName }) => clusterName === cluster.name)
      .map(({ slots }) => taskIdentity(slots)),
  );
  return cluster.migrations.filter(
    (entry) =>
      !shown.has(entry) || confirmed.has(taskIdentity(toTaggedSlots(cluster, entry, 'migrating'))),
  );
}

/**
 * Releases the queued migrations of all unpaused clusters. With a per-host limit, clusters take turns releasing one
 * at a time while the hosts of both masters have capacity.
 */
export function releaseMigrations(state: StoreState, context: ApplyContext): StoreStep {
  const waiting = [...state.clusters.values()].filter(
    (cluster) => !cluster.isPaused && cluster.migrations.some(({ isQueued }) => isQueued),
  );
  if (waiting.length === 0) return done(state, []);
  const released = waiting.map(() => new Set<StoredMigration>());
  const capacity = new HostCapacity(state, context.hostMigrationLimit);
  for (let isProgress = true; isProgress;) {
    isProgress = false;
    for (const [index, cluster] of waiting.entries()) {
      const next = nextToRelease(cluster, released[index] ?? new Set(), context, capacity);
      if (next === null) continue;
      released[index]?.add(next);
      capacity.take(cluster, next);
      isProgress = true;
    }
  }
  let after = state;
  const events: StoreEvent[] = [];
  for (const [index, cluster] of waiting.entries()) {
    const started = released[index] ?? new Set();
    if (started.size === 0) continue;
    const release = (entry: StoredMigration): StoredMigration =>
      started.has(entry) ? { ...entry, isQueued: false } : entry;
    after = bumpCluster(after, mapMigrations(cluster, release));
    events.push({ kind: 'migrations-released', name: cluster.name, taskCount: started.size });
  }
  return done(after, events);
}

/** Counts the migrations running on each host, as source or destination, against the per-host limit. */
class HostCapacity {
  readonly #counts = new Map<string, number>();
  readonly #limit: number;

  constructor(state: StoreState, limit: number) {
    this.#limit = limit;
    if (limit === 0) return;
    for (const cluster of state.clusters.values()) {
      for (const entry of cluster.migrations) {
        if (!entry.isQueued) this.take(cluster, entry);
      }
    }
  }

  has(cluster: StoredCluster, entry: StoredMigration): boolean {
    if (this.#limit === 0) return true;
    return getHosts(cluster, entry).every((host) => (this.#counts.get(host) ?? 0) < this.#limit);
  }

  take(cluster: StoredCluster, entry: StoredMigration): void {
    for (const host of getHosts(cluster, entry)) {
      this.#counts.set(host, (this.#counts.get(host) ?? 0) + 1);
    }
  }
}

// With a per-host limit, release only migrations that will be visible. A hidden one would use capacity without
// running.
function nextToRelease(
  cluster: StoredCluster,
  released: ReadonlySet<StoredMigration>,
  context: ApplyContext,
  capacity: HostCapacity,
): StoredMigration | null {
  const entries = listMigrations(cluster);
  const isReleased = (entry: StoredMigration): boolean => !entry.isQueued || released.has(entry);
  const sources = new Set(entries.map(({ from }) => from));
  const isReady = (entry: StoredMigration): boolean => !isReleased(entry) && !sources.has(entry.to);
  if (context.hostMigrationLimit === 0) return entries.find(isReady) ?? null;
  const running = entries.filter(isReleased);
  const { migrationLimit } = context;
  if (migrationLimit > 0 && running.length >= migrationLimit) return null;
  const busy = new Set(migrationLimit > 0 ? running.map(({ from }) => from) : []);
  const isNext = (entry: StoredMigration): boolean =>
    isReady(entry) && !busy.has(entry.from) && capacity.has(cluster, entry);
  return entries.find(isNext) ?? null;
}

// Returns the distinct hosts of the source and destination masters.
function getHosts(cluster: StoredCluster, entry: StoredMigration): readonly string[] {
  return [...new Set(getMigrationEnds(cluster, entry).map(({ host }) => host))];
}

function mapMigrations(
  cluster: StoredCluster,
  map: (entry: StoredMigration) => StoredMigration,
): StoredCluster {
  return { ...cluster, migrations: cluster.migrations.map(map) };
}

function taskIdentity({ ranges, tag }: TaggedSlots): string {
  if (tag.kind === 'none') return '';
  const { epoch, srcProxyAddress, srcNodeAddress, dstProxyAddress, dstNodeAddress } = tag.meta;
  const ends = [srcProxyAddress, srcNodeAddress, dstProxyAddress, dstNodeAddress];
  return JSON.stringify([ranges, epoch, ends]);
}

function nothingToMigrate(state: StoreState, name: ClusterName): StoreStep {
  const message = `cluster ${name} has no slot migration in progress`;
  return rejected(state, 'MIGRATION_TASK_NOT_FOUND', message);
}
