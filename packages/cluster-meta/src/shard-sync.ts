import type { ClusterConfig } from './cluster-config.ts';
import { type Epoch, EPOCH_ZERO } from './epoch.ts';
import type { NodeAddress } from './node-address.ts';

/**
 * Whether a replica may be promoted. For a shard, it is the state of the replicas in its in-sync set.
 * - `in-sync`: yes. The master serves only while it holds a lease from the replica's proxy.
 * - `lagging`: yes. The master serves under a lease from the broker. With `async`, the replica may lack the writes of
 *   `failover_max_loss` plus one such lease.
 * - `promoting`: yes. The new master has not reported yet. The old one is in the set, so it can be promoted again.
 * - `out-of-sync`: no. The master may be acknowledging writes without it.
 * - `untracked`: no master has reported yet. Shards of undermoon 0.6.2 proxies and coordinators stay in this state.
 */
export type SyncState = 'in-sync' | 'lagging' | 'promoting' | 'out-of-sync' | 'untracked';

/** A member of a shard's in-sync set. */
export interface InSyncReplica {
  readonly node: NodeAddress;
  /** The `run_id` of the Redis process that has every acknowledged write, or `null` if it has lost them. */
  readonly runId: string | null;
}

/** The part of a shard's record that its master proposes. */
export interface SyncProposal {
  /**
   * The `run_id` of the master's process, or `null` if it is unknown or has less data than a replica. After a forced
   * failover, it is the process whose data the administrator has accepted.
   */
  readonly masterRunId: string | null;
  /** The replicas that may be promoted. Without any, the master is solo. */
  readonly inSync: readonly InSyncReplica[];
  /** The duration of the master's lease from the broker, or 0 if it holds none. With one, the replicas are lagging. */
  readonly brokerLeaseMs: number;
  /** True if the master serves only while it holds a lease from the shard's witness, which may then replace it. */
  readonly isWitnessed?: boolean | undefined;
}

/** A free server whose proxy grants leases to a master without replicas, and on which its shard can be recreated. */
export interface Witness {
  readonly node: NodeAddress;
  readonly proxy: NodeAddress;
}

/** A master to which a witness grants leases. */
export interface WitnessedMaster {
  readonly master: NodeAddress;
  /** The term of the master's shard. Requests that name another one are denied. */
  readonly term: Epoch;
}

/** The broker's record of one shard. It is modelled on Kafka's in-sync replica set. */
export interface ShardSync extends SyncProposal {
  /** False until a master has reported. The other fields then mean nothing. */
  readonly isTracked: boolean;
  /** The epoch of the last change. A `SyncRequest` takes effect only if it names the current version. */
  readonly version: Epoch;
  /** The epoch of the last promotion or reset. Leases and replication credentials are valid within one term. */
  readonly term: Epoch;
  /** The ID of the master's last request that took effect, or `null` if there has been none in this term. */
  readonly requestId: string | null;
  /** The servers outside `inSync` that have had the shard's data, and have not left it since. They need no owner mark. */
  readonly formerlyInSync?: readonly NodeAddress[] | undefined;
  /** The witness that the broker has appointed. It counts once the master has confirmed it with `isWitnessed`. */
  readonly witness?: Witness | undefined;
  /** True from the recreation of the shard until its new master has reported. That master must be emptied first. */
  readonly isRecreated?: boolean | undefined;
  /** True if the shard is untracked and cannot have data from undermoon 0.6. Only the metadata of proxies says so. */
  readonly isNew?: boolean | undefined;
  /** True if a replaced replica may have the shard's only other copy. The broker stores its address with the shard. */
  readonly hasFormerReplica?: boolean | undefined;
}

/** A master's request to make its proposal the record of its shard. Coordinators relay it to the broker unchanged. */
export interface SyncRequest extends SyncProposal {
  /** Unique across all proxies and their restarts. */
  readonly id: string;
  readonly proxy: NodeAddress;
  readonly master: NodeAddress;
  /** The version of the record that the request is based on. */
  readonly version: Epoch;
  /** An in-sync replica that is ahead of a new master, and should be promoted instead. The proposal is then ignored. */
  readonly successor?: NodeAddress | undefined;
  /** True if the master's process in the record was shut down cleanly, and the current one has loaded all its data. */
  readonly isCleanRestart?: boolean | undefined;
}

/** The record of a new shard. It is omitted from JSON documents. */
export const UNTRACKED: ShardSync = {
  isTracked: false,
  version: EPOCH_ZERO,
  term: EPOCH_ZERO,
  requestId: null,
  masterRunId: null,
  inSync: [],
  brokerLeaseMs: 0,
};

/** Each renewal is a write to the broker's storage and a push to the cluster, which a shorter lease would not outlast. */
const BROKER_LEASE_MS_MIN = 3000;

/** Returns how long a lease from the broker lasts, in milliseconds: three times `lease_ms`, and at least 3 s. */
export function getBrokerLeaseMs(leaseMs: number): number {
  return Math.max(BROKER_LEASE_MS_MIN, 3 * leaseMs);
}

/**
 * Returns how many seconds of acknowledged writes the promotion of a lagging replica can lose. Without the shard's
 * record, it assumes the default `lease_ms`.
 */
export function getLaggingLossSeconds(
  { durability, failoverMaxLoss }: ClusterConfig,
  { brokerLeaseMs }: ShardSync = UNTRACKED,
): number {
  const leaseSeconds = Math.ceil(Math.max(brokerLeaseMs, BROKER_LEASE_MS_MIN) / 1000);
  return durability === 'async' ? failoverMaxLoss + leaseSeconds : 0;
}

/** Returns the state of a shard, which is `in-sync` if at least one replica is. */
export function getSyncState(sync: ShardSync = UNTRACKED): SyncState {
  if (!sync.isTracked) return 'untracked';
  if (sync.inSync.length === 0) return 'out-of-sync';
  if (sync.requestId === null) return 'promoting';
  return sync.brokerLeaseMs > 0 ? 'lagging' : 'in-sync';
}

/** Returns what the record says about one replica of its shard. */
export function getReplicaState(sync: ShardSync | undefined, replica: NodeAddress): SyncState {
  const isOut = sync?.isTracked === true && !sync.inSync.some(({ node }) => node === replica);
  return isOut ? 'out-of-sync' : getSyncState(sync);
}

/** Returns the process of a replica that the record names as promotable, or `null` if there is none. */
export function getReplicaRunId(sync: ShardSync | undefined, replica: NodeAddress): string | null {
  return sync?.inSync.find(({ node }) => node === replica)?.runId ?? null;
}
