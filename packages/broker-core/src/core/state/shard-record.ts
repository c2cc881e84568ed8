// Reads and shrinks the record of a shard. Only its master adds replicas to the in-sync set, and only a promotion adds
// the old master.

import type { ShardRecord, ShardServer, StoredCluster, StoredShard } from '@undermoon/broker-api';
import {
  getReplicaState,
  getSyncState,
  UNTRACKED,
  type Epoch,
  type NodeAddress,
  type ShardSync,
} from '@undermoon/cluster-meta';
import { withRecord, listShards, withShards, type Shard } from './shard.ts';

/**
 * Checks whether a new master has yet to report. Until then, the old one may have the only copy, and the promotion can
 * be reversed.
 */
export function isPromoting({ sync, hasSlots }: Shard): boolean {
  return hasSlots && getSyncState(sync) === 'promoting';
}

/** Checks whether a master has reported on the shard. */
export function isTracked({ sync }: ShardRecord): boolean {
  return sync.isTracked;
}

/** Creates the record of a shard whose replicas may lack any amount of data. It starts a new term. */
export function createOutOfSync(version: Epoch, masterRunId: string | null = null): ShardRecord {
  const sync = { ...UNTRACKED, isTracked: true, version, term: version, masterRunId };
  return { sync, leftSyncAt: null };
}

/** Creates the record of a shard that starts again without data. It starts a new term. */
export function createRecreated(version: Epoch): ShardRecord {
  return { sync: { ...createOutOfSync(version).sync, isRecreated: true }, leftSyncAt: null };
}

/** Completes a shard's next record with `formerlyInSync`. `master` is one that has had the data, although `next` does not show that. */
export function trackFormerlyInSync(
  { servers, sync }: StoredShard,
  { formerlyInSync: _outdated, ...next }: ShardSync,
  master?: NodeAddress,
): ShardSync {
  const known = [master, ...(sync.formerlyInSync ?? []), ...sync.inSync.map(({ node }) => node)];
  const formerlyInSync = servers
    .map(({ address }) => address)
    .filter(
      (address) => known.includes(address) && !next.inSync.some(({ node }) => node === address),
    );
  return formerlyInSync.length === 0 ? next : { ...next, formerlyInSync };
}

/** Returns the cluster with the record of each tracked shard replaced. */
export function mapTrackedShards(
  cluster: StoredCluster,
  change: (shard: Shard) => ShardRecord,
): StoredCluster {
  const tracked = listShards(cluster).filter(isTracked);
  return withShards(
    cluster,
    tracked.map((shard) => withRecord(shard, change(shard))),
  );
}

/** Marks lagging replicas as out of sync, which makes their masters go solo. With `shardId`, only in that shard. */
export function endLagging(
  cluster: StoredCluster,
  version: Epoch,
  shardId?: number,
): StoredCluster {
  const ended = cluster.shards
    .filter(({ id, sync }) => getSyncState(sync) === 'lagging' && id === (shardId ?? id))
    .map((shard) => ({
      ...shard,
      sync: trackFormerlyInSync(shard, { ...shard.sync, version, inSync: [] }),
    }));
  return withShards(cluster, ended);
}

/** Lists the replicas that are in sync with a master that has reported, and are not lagging. */
export function listInSyncReplicas(shard: Shard): ShardServer[] {
  return shard.replicas.filter(({ address }) => getReplicaState(shard.sync, address) === 'in-sync');
}

/** Checks whether a healthy server may leave its shard. Until a new master has reported, any may have the only copy. */
export function mayRemoveServer(shard: Shard, address: NodeAddress): boolean {
  return address !== shard.master && !isPromoting(shard);
}

/** Checks whether a failed server may leave its shard. The master must have noticed the failure, and so outlived it. */
export function mayReplaceServer(shard: Shard, address: NodeAddress): boolean {
  const isInSync = listInSyncReplicas(shard).some((replica) => replica.address === address);
  return mayRemoveServer(shard, address) && !isInSync;
}

/** Takes a replica out of its shard and the record. `version` is the epoch with which the shard will be stored. */
export function removeServer(shard: Shard, address: NodeAddress, version: Epoch): StoredShard {
  const removed = { ...shard, servers: shard.servers.filter((each) => each.address !== address) };
  if (!isTracked(shard)) return withRecord(removed, shard);
  // The version changes even if the replica is out of sync, because a request to add it may be in flight. The broker
  // lease stays, because only the master knows when it has given that up.
  const inSync = shard.sync.inSync.filter(({ node }) => node !== address);
  const sync = trackFormerlyInSync(removed, { ...shard.sync, version, inSync });
  return withRecord(removed, { ...shard, sync });
}

/** Puts an empty server in the place of a replica. `version` is the epoch with which the shard will be stored. */
export function replaceReplica(
  shard: Shard,
  replica: ShardServer,
  successor: ShardServer,
  version: Epoch,
): StoredShard {
  const servers = shard.servers.map((each) => (each.proxy === replica.proxy ? successor : each));
  const replaced = { ...removeServer(shard, replica.address, version), servers };
  if (!isTracked(shard) || replaced.sync.inSync.length > 0) return replaced;
  // Keep the first former replica. A replacement that fails before it has synced has less data than that one.
  return { ...replaced, leftSyncAt: null, formerReplica: shard.formerReplica ?? replica.address };
}
