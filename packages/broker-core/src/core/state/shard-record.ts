// Reads and resets the replication record of a shard. Only promotions and the masters' requests change it otherwise.
// The record describes one replica, so any further one counts as out of sync.

import type { ShardRecord, ShardServer, StoredCluster, StoredShard } from '@undermoon/broker-api';
import { UNTRACKED, type Epoch, type NodeAddress, type SyncState } from '@undermoon/cluster-meta';
import { listShards, withShards, type Shard } from './shard.ts';

/** Returns the replica that the record describes, which is the master's first peer, or `null` if there is none. */
export function getRecordedReplica({ replicas }: Shard): ShardServer | null {
  return replicas[0] ?? null;
}

/** Returns what the record says about one replica of a shard. */
export function getReplicaState(shard: Shard, replica: ShardServer): SyncState {
  const isRecorded = replica.proxy === getRecordedReplica(shard)?.proxy;
  return isRecorded || !isTracked(shard) ? shard.sync.state : 'out-of-sync';
}

/** Until a new master has reported, the old one may have the only copy, and the promotion can be reversed. */
export function isPromoting({ sync, hasSlots }: Shard): boolean {
  return hasSlots && sync.state === 'promoting';
}

/** Checks whether a master has reported on the shard. */
export function isTracked({ sync }: ShardRecord): boolean {
  return sync.state !== 'untracked';
}

/** Creates the record of a shard whose replicas may lack any amount of data. */
export function createOutOfSync(version: Epoch, masterRunId: string | null = null): ShardRecord {
  return { sync: { ...UNTRACKED, state: 'out-of-sync', version, masterRunId }, leftSyncAt: null };
}

/** Returns the shard with its entire record replaced. */
export function withRecord(
  { id, servers, master, slots }: StoredShard,
  { sync, leftSyncAt, formerReplica }: ShardRecord,
): StoredShard {
  return { id, servers, master, slots, sync, leftSyncAt, ...(formerReplica && { formerReplica }) };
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
    .filter(({ id, sync }) => sync.state === 'lagging' && id === (shardId ?? id))
    .map((shard) => {
      const { sync, leftSyncAt } = shard;
      return withRecord(shard, { ...createOutOfSync(version, sync.masterRunId), leftSyncAt });
    });
  return withShards(cluster, ended);
}

/** Lists the replicas that are in sync with a master that has reported, and are not lagging. */
export function listInSyncReplicas(shard: Shard): ShardServer[] {
  return shard.replicas.filter((replica) => getReplicaState(shard, replica) === 'in-sync');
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
  const isRecorded = isTracked(shard) && address === getRecordedReplica(shard)?.address;
  return withRecord(removed, isRecorded ? createOutOfSync(version, shard.sync.masterRunId) : shard);
}

/** Puts an empty server in the place of a replica. `version` is the epoch with which the shard will be stored. */
export function replaceReplica(
  shard: Shard,
  replica: ShardServer,
  successor: ShardServer,
  version: Epoch,
): StoredShard {
  const servers = shard.servers.map((each) => (each.proxy === replica.proxy ? successor : each));
  const replaced = { ...shard, servers };
  if (!isTracked(shard) || replica.proxy !== getRecordedReplica(shard)?.proxy) return replaced;
  const { sync, formerReplica } = shard;
  return withRecord(replaced, {
    // The master may not have seen the confirmation of its mark-out-of-sync request yet, so that request ID is kept.
    ...(sync.state === 'out-of-sync'
      ? { sync: { ...sync, version }, leftSyncAt: null }
      : createOutOfSync(version, sync.masterRunId)),
    // A replacement that fails before it has synced has less data than the replica that it replaced.
    formerReplica: formerReplica ?? replica.address,
  });
}
