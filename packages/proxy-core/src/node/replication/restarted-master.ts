import type {
  BackendInfo,
  CommitMarker,
  Durability,
  NodeAddress,
  ShardSync,
} from '@undermoon/cluster-meta';
import { isNewerMarker } from '../../protocol/commit-marker.ts';
import { isAheadOf, type ServerContents } from './history.ts';

/** The state of a master that has restarted, or that this proxy sees for the first time. */
export interface StartedMaster {
  /** True if a coordinator would fail it over when it is not served. */
  readonly isWatched: boolean;
  /** The broker's record of its shard, which does not name this process as the master. */
  readonly sync: ShardSync;
  /** True if the proxy has neither trusted an earlier process as the master nor rejected this one. */
  readonly isFirstSeen: boolean;
  /** True if Redis runs as a replica: it is being promoted, or has restarted with `replicaof` in its configuration. */
  readonly isReplica: boolean;
  /** True if its replica is already connected, and therefore has the same data. */
  readonly isFollowed: boolean;
  /** True if it was running long before this proxy started. */
  readonly isOld: boolean;
  /** `null` until the first routing metadata has arrived. */
  readonly durability: Durability | null;
  /** `synced` is an AOF with `appendfsync always`. Any other can lose its last writes in a crash. */
  readonly aof: 'none' | 'buffered' | 'synced';
  /** `null` while the server is loading. */
  readonly keyCount: number | null;
}

/** The state of the replica, according to its proxy. */
export type ReplicaState =
  /** The replica has everything that the master has, and more. */
  | 'ahead'
  /** The replica has keys and was once in sync. It is unknown whether it has more than the master. */
  | 'copy'
  /** The replica has no more than the master, or is not known to have been in sync. */
  | 'no-copy'
  /**
   * The replica had no more data when last sampled, but that was before the master stopped, or the replica is still
   * loading.
   */
  | 'stale'
  /** The replica is further along in a history that may continue the master's data, or be left from another use. */
  | 'rival'
  /** The proxy is unresponsive, has different roles, or cannot reach the replica. */
  | 'silent'
  /** The proxy runs undermoon 0.6.2, which does not report it. */
  | 'untold';

/** The decision on whether clients may use a restarted master. */
export type RestartDecision =
  | 'serve'
  /** Its replica has more data. */
  | 'lost'
  /** It cannot be determined which of the two has more data. */
  | 'unsure';

/** Decides from local information alone. Returns `null` if the replica's proxy must be asked. */
export function decideLocally(master: StartedMaster): 'serve' | null {
  const { isWatched, sync, isReplica, isFollowed, isOld, durability, aof, keyCount } = master;
  // The broker promoted another process, so nothing is known about the data of this one.
  if (sync.state === 'promoting') return null;
  if (!isWatched || isFollowed) return 'serve';
  // If an earlier process has been the master, this one has restarted, whatever its role or age.
  const isFirstMaster = master.isFirstSeen && sync.requestId === null && sync.masterRunId === null;
  if (isFirstMaster && (isReplica || (isOld && sync.state === 'untracked'))) return 'serve';
  // A persistent master without keys has probably lost its disk.
  if (aof === 'none' || keyCount === 0) return null;
  if (durability === 'async') return 'serve';
  // Even a synced AOF may come from a restored volume, so it gives way to a replica that has every write.
  return aof === 'synced' && sync.state !== 'in-sync' ? 'serve' : null;
}

/**
 * Decides from the replica's state. Returns `null` if it must be sampled again. Even a replica that is out of sync
 * may have much more than an old snapshot, so the master waits for one that is unreachable.
 */
export function decideByReplica(replica: ReplicaState): RestartDecision | null {
  if (replica === 'stale') return null;
  if (replica === 'copy' || replica === 'ahead') return 'lost';
  return replica === 'rival' || replica === 'silent' ? 'unsure' : 'serve';
}

/** A restarted master and the replica that may have its data. */
export interface RestartedPair {
  readonly master: NodeAddress;
  /** The replica's process that the broker has recorded as in sync, or `null`. */
  readonly syncedRunId: string | null;
  /** The master's data set. */
  readonly contents: ServerContents;
  /** Time since the master's new process was first seen. */
  readonly seenMs: number;
}

/** Classifies the replica from its entry in its proxy's reply to UMCTL INFOREPL, which is `null` without one. */
export function classifyReplica(info: BackendInfo | null, pair: RestartedPair): ReplicaState {
  const { master, syncedRunId, contents, seenMs } = pair;
  const { keyCount, history } = contents;
  const follows = info?.peers.some(({ nodeAddress }) => nodeAddress === master);
  if (info?.role !== 'replica' || follows !== true) return 'silent';
  const { status } = info;
  if (status === null) return 'untold';
  if (status.downForMs > 0) return 'silent';
  if (status.isLoading || status.keyCount === null) return 'stale';
  const noCopy = (status.sampledAgoMs ?? Infinity) < seenMs ? 'no-copy' : 'stale';
  const isSyncedRun = syncedRunId !== null && status.runId === syncedRunId;
  // An AOF has no replication history, so the commit markers decide, unless the master has lost its disk.
  if (contents.hasAof && (keyCount !== 0 || contents.marker !== null)) {
    const isSampled = keyCount !== null && status.keyCount !== null;
    const state = isSampled ? compareMarkers(status.marker, pair) : 'silent';
    if (state === 'ahead') return state;
    if (!isSyncedRun) return state ?? noCopy;
  }
  const replicaHistory = status.history;
  const isEmpty = status.keyCount === 0;
  const isAhead =
    replicaHistory === null || history === null ? null : isAheadOf(replicaHistory, history);
  if (!isEmpty && (keyCount === 0 || isAhead === true)) return 'ahead';
  if (isEmpty || isAhead === false) return noCopy;
  if (status.hasSynced || isSyncedRun) return 'copy';
  // Before Redis 7, snapshots do not record their replication history, so the master is served.
  if (replicaHistory === null || !history?.older) return 'no-copy';
  // An earlier process of the replica was in sync, so its data cannot be from another use.
  return syncedRunId === null ? 'rival' : 'ahead';
}

/** Classifies a replica by its commit marker. Returns `null` if that is no newer than the master's. */
function compareMarkers(
  marker: CommitMarker | null,
  { master, syncedRunId, contents: { marker: own } }: RestartedPair,
): 'ahead' | 'rival' | null {
  if (marker === null || (own !== null && !isNewerMarker(marker, own))) return null;
  // A replica that has never synced may have a marker from its time in another shard.
  const isSameShard =
    syncedRunId !== null ||
    (own !== null &&
      (marker.master === master ||
        (marker.master === own.master && marker.version === own.version)));
  return isSameShard ? 'ahead' : 'rival';
}
