import type { BackendInfo, NodeAddress } from '@undermoon/cluster-meta';

/** What a proxy says about one Redis server beside it. */
export interface ServerSight {
  readonly node: NodeAddress;
  /** The master that it should replicate; null: it should be a master itself. */
  readonly master: NodeAddress | null;
  /** How long it has been out of reach; 0: it answers. */
  readonly missedMs: number;
  /**
   * For a master: how long ago its replica surely had everything. For a replica: how long ago it was up to date.
   * Null: never since the proxy last reached it, or gave it this role.
   */
  readonly copiedMs: number | null;
  /** Whether it accepts connections although it does not answer, so that it hangs or is very busy. */
  readonly isSilent: boolean;
  /** Whether it is a master that was restarted without its data. */
  readonly hasLostMemory: boolean;
}

/** Leaves out servers without a status, such as those of undermoon 0.6.2. */
export function toServerSights(backends: readonly BackendInfo[]): readonly ServerSight[] {
  return backends.flatMap(({ nodeAddress, role, peers, status }) => {
    if (status === null) return [];
    return {
      node: nodeAddress,
      master: role === 'replica' ? (peers[0]?.nodeAddress ?? null) : null,
      missedMs: status.downForMs,
      copiedMs: status.lastInSyncAgoMs,
      isSilent: status.isUnresponsive,
      hasLostMemory: status.hasDataLoss,
    };
  });
}
