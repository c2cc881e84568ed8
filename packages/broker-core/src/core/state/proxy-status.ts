import type {
  BackendInfo,
  CommitMarker,
  NodeAddress,
  ServerProfile,
} from '@undermoon/cluster-meta';

/**
 * The status of one Redis server, as reported by its proxy. An undermoon 0.6.2 proxy does not monitor its servers, so
 * they are assumed to be up, synced and linked.
 */
export interface BackendStatus {
  readonly node: NodeAddress;
  /** The master that it is configured to replicate, or `null` if it should be a master itself. */
  readonly master: NodeAddress | null;
  /** False if the proxy does not take part in the lease protocol: it runs 0.6.2, or got its roles without a lease. */
  readonly isManaged: boolean;
  /**
   * False if the server is unreachable or loading, or a master that is not serving. Such a master may have restarted
   * without its data, even if its proxy has not found that out yet.
   */
  readonly isUp: boolean;
  /** Set if the server runs as a master, or its proxy has not read its role yet. */
  readonly mayBeMaster?: true;
  /** Set if the server is unreachable or has lost its data: for how long. */
  readonly downForMs?: number;
  /** Set if the server accepts connections but does not reply, so that it may only be busy. */
  readonly isUnresponsive?: true;
  /** Set if the server replies although it is not up. */
  readonly isWaiting?: true;
  /** Set for a master that replies but is not served since its restart: how it compares with its reachable replicas. */
  readonly restart?: 'newest' | 'rival' | 'behind';
  readonly marker?: CommitMarker;
  /** Set if its proxy does not use the server, because it still has other data. */
  readonly needsReset?: true;
  /** The `run_id` of the Redis process, or `null` if unknown. */
  readonly runId: string | null;
  /** Set if the server reports no `run_id`, as Kvrocks. Its slots cannot migrate. */
  readonly lacksRunId?: true;
  /** Set if the proxy runs undermoon 0.6, with which slots cannot migrate. */
  readonly isLegacy?: true;
  /** True for a replica that has completed a sync from its master, however long ago. */
  readonly hasSynced: boolean;
  /** True for a replica that is connected to its master and accepts commands, so that it can take over from it. */
  readonly isLinked: boolean;
  /** Set for a replica that has not finished its first AOF since it connected to its master. */
  readonly isAofIncomplete?: true;
  /** Set while its proxy refuses the current metadata, and so could not serve it as a new master. */
  readonly needsUpgrade?: true;
  /** The replication offset of a replica whose link is down. While it is up, the last reading is already outdated. */
  readonly finalOffset?: number;
  /** The last known number of keys, or `null` if unknown. */
  readonly keyCount: number | null;
  /** Set while the master has keys of slots that have migrated away: how many it has deleted so far. */
  readonly cleanedKeyCount?: number;
}

/** The status of a proxy's servers, fetched for one decision. */
export interface ProxyStatus {
  readonly proxy: NodeAddress;
  /** `null` if the proxy did not reply, or replied with an error. */
  readonly servers: readonly BackendStatus[] | null;
}

/**
 * The servers of proxies, by proxy address and in the order of its nodes, with `null` for one that is down. The list is empty if the proxy cannot
 * report them, as with undermoon 0.6.2. A proxy that has not reported them yet is missing.
 */
export type ServerProfiles = Readonly<Record<string, readonly (ServerProfile | null)[]>>;

/** Extracts the fields that placement decisions use. */
export function toBackendStatus({ nodeAddress, role, peers, status }: BackendInfo): BackendStatus {
  const master = role === 'replica' ? (peers[0]?.nodeAddress ?? null) : null;
  if (status === null) return { node: nodeAddress, master, ...UNMONITORED };
  const { downForMs, isLoading, isUnresponsive, hasDataLoss } = status;
  const isWaiting = role === 'master' && status.mode === 'waiting';
  const isDisconnected = role === 'replica' && status.link !== 'connected';
  const isUp = downForMs === 0 && !isLoading && !isUnresponsive && !hasDataLoss && !isWaiting;
  // A proxy reports no run ID for a server that it cannot reach.
  const replies = status.runId !== null && !isUnresponsive;
  return {
    node: nodeAddress,
    master,
    isManaged: status.mode !== 'unmanaged',
    isUp,
    ...(['master', 'unknown'].includes(status.observedRole) && { mayBeMaster: true }),
    ...(isUnresponsive && { isUnresponsive }),
    ...(replies && !isUp && { isWaiting: true }),
    ...(replies && hasDataLoss && { restart: status.comparison ?? 'behind' }),
    ...(status.marker && { marker: status.marker }),
    ...(downForMs > 0 && { downForMs }),
    ...(status.state === 'not-reset' && { needsReset: true }),
    runId: status.runId,
    ...(status.lacksRunId && { lacksRunId: true }),
    hasSynced: status.hasSynced,
    isLinked:
      status.state === 'ok' && status.link === 'connected' && status.condition === undefined,
    ...(status.needsUpgrade && { needsUpgrade: true }),
    ...(status.isAofIncomplete && { isAofIncomplete: true }),
    ...(isDisconnected && status.history && { finalOffset: status.history.offset }),
    keyCount: status.keyCount,
    ...(status.cleanedKeyCount !== undefined && { cleanedKeyCount: status.cleanedKeyCount }),
  };
}

const UNMONITORED = {
  isLegacy: true,
  isManaged: false,
  isUp: true,
  runId: null,
  hasSynced: true,
  isLinked: true,
  keyCount: null,
} as const;

/** Returns the status of a server, or `undefined` if its proxy did not report it. */
export function findBackendStatus(
  statuses: readonly ProxyStatus[],
  proxy: NodeAddress,
  node: NodeAddress,
): BackendStatus | undefined {
  return statuses.find((each) => each.proxy === proxy)?.servers?.find((each) => each.node === node);
}

/** Checks whether a server is known to reply, and does not hold the data of another use. */
export function isReachable(status: BackendStatus | undefined): boolean {
  if (status === undefined || status.needsReset || (status.isLegacy && status.master === null))
    return false;
  return status.isUp || status.isWaiting === true;
}
