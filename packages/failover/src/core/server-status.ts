import type { BackendInfo, NodeAddress } from '@undermoon/cluster-meta';

/** The status of one Redis server, as reported by its proxy. */
export interface ServerStatus {
  readonly node: NodeAddress;
  /** The master it should replicate, or `null` if it should be a master. */
  readonly master: NodeAddress | null;
  /** How long it has been unreachable; 0 if it is up. */
  readonly downForMs: number;
  /**
   * How long ago the replica of the pair was last confirmed in sync, or `null` if that has not happened since the
   * proxy last connected to the server or changed its role.
   */
  readonly lastInSyncAgoMs: number | null;
  /** The server accepts connections but does not reply, so it is hung or very busy. */
  readonly isUnresponsive: boolean;
  /** The server is a master that restarted without its data. */
  readonly hasDataLoss: boolean;
}

/** Leaves out servers without a status, such as those of undermoon 0.6.2. */
export function toServerStatuses(backends: readonly BackendInfo[]): readonly ServerStatus[] {
  return backends.flatMap(({ nodeAddress, role, peers, status }) => {
    if (status === null) return [];
    return {
      node: nodeAddress,
      master: role === 'replica' ? (peers[0]?.nodeAddress ?? null) : null,
      downForMs: status.downForMs,
      lastInSyncAgoMs: status.lastInSyncAgoMs,
      isUnresponsive: status.isUnresponsive,
      hasDataLoss: status.hasDataLoss,
    };
  });
}
