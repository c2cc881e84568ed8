import type { ClusterConfig } from './cluster-config.ts';
import { type Epoch, EPOCH_ZERO } from './epoch.ts';
import type { NodeAddress } from './node-address.ts';

/**
 * Whether the replica of a shard may be promoted.
 * - `in-sync`: yes. The master serves only while it holds a lease from the replica's proxy.
 * - `lagging`: yes. The master serves under a lease from the broker. With `async`, the replica may lack the writes of
 *   `failover_max_loss` plus one such lease.
 * - `promoting`: the roles were just swapped and the new master has not reported yet. The old master still has
 *   every acknowledged write, so the promotion can be reversed.
 * - `out-of-sync`: no. The master may be serving solo.
 * - `untracked`: no master has reported yet. Shards of undermoon 0.6.2 proxies and coordinators stay in this state.
 */
export type SyncState = 'in-sync' | 'lagging' | 'promoting' | 'out-of-sync' | 'untracked';

/** The broker's record of one shard, which is a master and its replica. It is modelled on Kafka's in-sync replica set. */
export interface ShardSync {
  readonly state: SyncState;
  /** The epoch of the last change. A `SyncRequest` takes effect only if it names the current version. */
  readonly version: Epoch;
  /** The ID of the request that led to this state, or `null`. It is how a master recognizes the broker's confirmation. */
  readonly requestId: string | null;
  /**
   * The `run_id` of the Redis processes that have every acknowledged write, or `null` if unknown. After a forced
   * failover, `masterRunId` is the process whose data the administrator has accepted.
   */
  readonly masterRunId: string | null;
  readonly replicaRunId: string | null;
  /** With `promoting`, true if the shard was lagging, so that a lease from the broker may still be running. */
  readonly wasLagging?: boolean | undefined;
}

/** How long a lease from the broker lasts, in milliseconds. It is fixed, so that both proxies of a shard agree on it. */
export const BROKER_LEASE_MS = 3000;

/** Returns how many seconds of acknowledged writes the promotion of a lagging replica can lose. */
export function getLaggingLossSeconds({ durability, failoverMaxLoss }: ClusterConfig): number {
  return durability === 'async' ? failoverMaxLoss + BROKER_LEASE_MS / 1000 : 0;
}

/** The record of a new shard. It is omitted from JSON documents. */
export const UNTRACKED: ShardSync = {
  state: 'untracked',
  version: EPOCH_ZERO,
  requestId: null,
  masterRunId: null,
  replicaRunId: null,
};

/** Returns the state of a shard, which is `in-sync` if at least one replica is. */
export function getSyncState(sync: ShardSync = UNTRACKED): SyncState {
  return sync.state;
}

/** Returns what the record says about one replica of its shard. */
export function getReplicaState(sync: ShardSync | undefined, _replica: NodeAddress): SyncState {
  return getSyncState(sync);
}

/** Returns the process of a replica that the record names as promotable, or `null` if there is none. */
export function getReplicaRunId(sync: ShardSync | undefined, _replica: NodeAddress): string | null {
  return sync?.replicaRunId ?? null;
}

/** A master's request to change the record of its shard. Coordinators relay it to the broker unchanged. */
export interface SyncRequest {
  /** Unique across all proxies and their restarts. */
  readonly id: string;
  /** `lease` marks the replica as lagging, which grants a broker lease. */
  readonly kind: 'mark-out-of-sync' | 'mark-in-sync' | 'lease';
  readonly proxy: NodeAddress;
  readonly master: NodeAddress;
  readonly replica: NodeAddress;
  /** The version of the record that the request is based on. */
  readonly version: Epoch;
  /** The run IDs to record. The master's is `null` if it has less data than its replica, and the replica's for `mark-out-of-sync`. */
  readonly masterRunId: string | null;
  readonly replicaRunId: string | null;
}
