import type { ShardServer, StoredCluster, StoredMigration } from '@undermoon/broker-api';
import { getMaster } from '@undermoon/broker-api/internal';
import type { TaggedSlots } from '@undermoon/cluster-meta';
import { getOrCreate, groupBy } from '@undermoon/runtime';
import { subtractRanges, unionRanges } from '@undermoon/slots';

/** Lists the migrations by their source, in the order of the shards. That is the order in which they start. */
export function listMigrations({ shards, migrations }: StoredCluster): StoredMigration[] {
  const bySource = groupBy(migrations, ({ from }) => from);
  return shards.flatMap(({ id }) => bySource.get(id) ?? []);
}

/** Returns the migrations that proxies see: those that are not queued, and with a limit, at most one per source. */
export function findVisibleMigrations(
  cluster: StoredCluster,
  limit: number,
): ReadonlySet<StoredMigration> {
  const ready = listMigrations(cluster).filter(({ isQueued }) => !isQueued);
  if (limit === 0) return new Set(ready);
  return new Set(
    ready.filter(({ from }, index) => from !== ready[index - 1]?.from).slice(0, limit),
  );
}

/** Adds migrations. Their slots then belong to neither of their shards. */
export function addMigrations(
  cluster: StoredCluster,
  added: readonly StoredMigration[],
): StoredCluster {
  const byShard = groupByShard(added);
  const shards = cluster.shards.map((shard) => {
    const own = byShard.get(shard.id) ?? [];
    const slots = own.reduce((rest, { ranges }) => subtractRanges(rest, ranges), shard.slots);
    return own.length === 0 ? shard : { ...shard, slots };
  });
  return { ...cluster, shards, migrations: [...cluster.migrations, ...added] };
}

/** Removes migrations, and gives their slots to their source (`from`) or their destination (`to`). */
export function removeMigrations(
  cluster: StoredCluster,
  removed: readonly StoredMigration[],
  owner: 'from' | 'to',
): StoredCluster {
  if (removed.length === 0) return cluster;
  const byOwner = groupBy(removed, (migration) => migration[owner]);
  const shards = cluster.shards.map((shard) => {
    const own = byOwner.get(shard.id);
    const slots = own?.reduce((all, { ranges }) => unionRanges(all, ranges), shard.slots);
    return slots === undefined ? shard : { ...shard, slots };
  });
  const gone = new Set(removed);
  return { ...cluster, shards, migrations: cluster.migrations.filter((each) => !gone.has(each)) };
}

/** Lists each migration under the IDs of both its shards. */
export function groupByShard(
  migrations: readonly StoredMigration[],
): ReadonlyMap<number, readonly StoredMigration[]> {
  const groups = new Map<number, StoredMigration[]>();
  for (const migration of migrations) {
    for (const id of [migration.from, migration.to])
      getOrCreate(groups, id, () => []).push(migration);
  }
  return groups;
}

const mastersByShards = new WeakMap<StoredCluster['shards'], ReadonlyMap<number, ShardServer>>();

/** Returns the current masters of a migration's shards, so a failover redirects a running migration. */
export function getMigrationEnds(
  { shards }: StoredCluster,
  { from, to }: StoredMigration,
): readonly [source: ShardServer, destination: ShardServer] {
  const masters = getOrCreate(
    mastersByShards,
    shards,
    () => new Map(shards.map((shard) => [shard.id, getMaster(shard)])),
  );
  const [source, destination] = [masters.get(from), masters.get(to)];
  if (source === undefined || destination === undefined) {
    throw new Error('a migration refers to a shard that does not exist');
  }
  return [source, destination];
}

/** Converts a migration to the form that is sent to proxies, for its source or for its destination. */
export function toTaggedSlots(
  cluster: StoredCluster,
  migration: StoredMigration,
  kind: 'migrating' | 'importing',
): TaggedSlots {
  const [source, destination] = getMigrationEnds(cluster, migration);
  const meta = {
    epoch: migration.epoch,
    srcProxyAddress: source.proxy,
    srcNodeAddress: source.address,
    dstProxyAddress: destination.proxy,
    dstNodeAddress: destination.address,
  };
  return { ranges: migration.ranges, tag: { kind, meta } };
}
