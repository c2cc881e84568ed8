import type { BackendInfo, NodeAddress } from '@undermoon/cluster-meta';

/** The status of one Redis server, as reported by its proxy. */
export interface BackendStatus {
  readonly node: NodeAddress;
  /** The master that it is configured to replicate, or `null` if it should be a master itself. */
  readonly master: NodeAddress | null;
  /** False for an undermoon 0.6.2 proxy, which does not report the fields below and is assumed to be healthy. */
  readonly reportsHealth: boolean;
  /** Time for which the server has been unreachable, or 0 if it is up. */
  readonly downForMs: number;
  /**
   * For a replica, the time since it was last confirmed in sync. `null` if that has not happened since it was
   * assigned this master or became reachable again.
   */
  readonly lastInSyncAgoMs: number | null;
  /**
   * For a replica, the time since its master's proxy last responded. `null` if unknown or superseded by the
   * coordinators.
   */
  readonly lastContactAgoMs: number | null;
  /** The last known number of keys, or `null` if unknown. */
  readonly keyCount: number | null;
  /** True if it has the expected role and is connected to its master. */
  readonly isFollowing: boolean;
  /** True for a master that restarted without its data. */
  readonly restartedEmpty: boolean;
  /** True for a restarted master whose replica has all of its data and more. */
  readonly isBehindReplica: boolean;
}

/** The status of a proxy's servers, fetched for one decision. */
export interface ProxyStatus {
  readonly proxy: NodeAddress;
  /** `null` if the proxy did not respond. */
  readonly servers: readonly BackendStatus[] | null;
}

/** Extracts the fields that placement decisions use and that the command log stores. */
export function toBackendStatus({ nodeAddress, role, peers, status }: BackendInfo): BackendStatus {
  return {
    node: nodeAddress,
    master: role === 'replica' ? (peers[0]?.nodeAddress ?? null) : null,
    reportsHealth: status !== null,
    downForMs: status?.downForMs ?? 0,
    lastInSyncAgoMs: status?.lastInSyncAgoMs ?? null,
    lastContactAgoMs: status?.lastContactAgoMs ?? null,
    keyCount: status?.keyCount ?? null,
    isFollowing: status === null || (status.state === 'ok' && status.link === 'connected'),
    restartedEmpty: status?.hasDataLoss ?? false,
    isBehindReplica: status?.isBehindReplica ?? false,
  };
}
