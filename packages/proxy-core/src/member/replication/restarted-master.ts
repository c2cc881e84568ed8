// The rule for a master that has restarted, in every durability mode:
//
// 1. An in-sync replica that has kept its process wins. A lagging one wins if the master came back empty.
// 2. Otherwise the server with the newest data wins, by commit marker (AOF) or replication history (snapshot).
// 3. What cannot be read is unknown, never absent. The shard then waits, except in the cases of `mayResumeAlone` and
//    `hasAllWritesOf`. That includes the data of a replaced replica, if the master and its new replica have none.
//
// `judgeMaster` compares the master with one replica, and `chooseComparison` combines the results.

import {
  compareMarkers,
  getReplicaRunId,
  getReplicaState,
  getSyncState,
  type BackendInfo,
  type BackendStatus,
  type CommitMarker,
  type Epoch,
  type NodeAddress,
  type ShardSync,
} from '@undermoon/cluster-meta';
import { isAheadOf, type ServerContents } from './history.ts';
import type { NodeAssignment } from './replication.ts';

/** A master whose process the broker's record does not name: it has restarted, or the shard is new. */
export interface StartedMaster extends Pick<
  NodeAssignment,
  'nodeAddress' | 'leaseMs' | 'durability'
> {
  /**
   * The broker's record of the shard. It is `untracked` until any master has reported, and `promoting` from a failover
   * until the new master has. `requestId` is `null` until the master's first report in the current term, that is, since
   * the last promotion or reset. Replicas that are `in-sync` or `lagging` may be promoted, but the latter may lack
   * recent writes.
   */
  readonly sync: ShardSync;
  readonly contents: ServerContents;
  /** True if the proxy has neither trusted an earlier process as the master nor rejected this one. */
  readonly isFirstSeen: boolean;
  /** True if Redis runs as a replica: it is being promoted, or has restarted with `replicaof` in its configuration. */
  readonly isReplica: boolean;
  /** True if its replica is already connected, and therefore has the same data. */
  readonly isFollowed: boolean;
  /** True if the replica has won against this process, or was its rival, in an earlier check. */
  readonly isDisputed: boolean;
  /** How long the process had been running when this proxy started. Negative if it started later. */
  readonly ranBeforeMs: number;
  /** When the proxy first saw the process, on its monotonic clock. */
  readonly seenAt: number;
  /** True if it has all data of the process in the shard's record. See `CleanRestart`. */
  readonly isCleanRestart?: boolean;
  /** The replica that it is being compared with. */
  readonly peer?: { readonly address: NodeAddress; readonly cutoff: Cutoff | undefined };
}

/**
 * A master's commit marker at a time when a replica was disconnected and lacked the password to connect again. Until it
 * gets that password, the replica has no later write.
 */
export interface Cutoff {
  readonly marker: CommitMarker;
  /** The epoch of the shard's last promotion or reset. The cutoff is void after the next one. */
  readonly term: Epoch;
}

/** Whether clients may use a restarted master, and if not, why. */
export type Verdict =
  | { readonly kind: 'serve'; readonly reason?: undefined }
  /** `lost`: the replica wins. `unknown`: data cannot be read right now. `rival`: an administrator must decide. */
  | { readonly kind: 'lost' | 'unknown' | 'rival'; readonly reason: string };

/** The result of `judgeMaster` for one replica. */
export interface Comparison {
  readonly verdict: Verdict | null;
  readonly replica: BackendInfo | null;
}

export const SERVE: Verdict = { kind: 'serve' };
const IN_SYNC: Verdict = { kind: 'lost', reason: 'the replica was in sync and has stayed up' };
const AHEAD: Verdict = { kind: 'lost', reason: 'the replica has newer data' };
/** Like `AHEAD`, for a replica that is in the shard's record and has stayed up. */
const KEPT_AHEAD: Verdict = { ...AHEAD };
const RIVAL: Verdict = {
  kind: 'rival',
  reason: 'the replica has data that may be newer, or left from another use',
};
const UNREACHABLE: Verdict = { kind: 'unknown', reason: 'the replica or its proxy is unreachable' };
const UNREADABLE: Verdict = {
  kind: 'unknown',
  reason: 'one of the two servers fails to report its key count or commit marker',
};
export const REPLACED: Verdict = {
  kind: 'unknown',
  reason: 'both servers are empty, and a replica that was replaced may have the data',
};

/** The verdict about a master is the first of these that any of its replicas leads to. */
const PRECEDENCE = [
  IN_SYNC,
  KEPT_AHEAD,
  UNREACHABLE,
  UNREADABLE,
  null,
  RIVAL,
  AHEAD,
  REPLACED,
  SERVE,
];

/** A server that started at least this long before the proxy was not restarted together with it. */
const OLDER_MS_MIN = 60_000;

/** Checks whether a master may serve whatever the state of its replica, which therefore need not be reachable. */
export function isUncontested(master: StartedMaster): boolean {
  const { sync } = master;
  // The broker promoted another process, so nothing is known about the data of this one.
  if (getSyncState(sync) === 'promoting') return false;
  // Without a lease, no coordinator would fail it over.
  if (master.leaseMs === null || master.isFollowed) return true;
  // If an earlier process has been the master, this one has restarted, whatever its role or age.
  const isFirst = master.isFirstSeen && sync.requestId === null && sync.masterRunId === null;
  const isOld = master.ranBeforeMs >= OLDER_MS_MIN && getSyncState(sync) === 'untracked';
  return isFirst && (master.isReplica || isOld);
}

/**
 * Checks whether a trusted master must write a commit marker although its durability is `async`. Data that has a
 * marker from a replicated mode gets one for each version of the shard's record. It shows that the AOF is complete up
 * to the end of that mode, and it outranks the markers of a replica whose data has diverged.
 */
export function isAsyncMarkerDue(
  { nodeAddress, role, durability, sync }: NodeAssignment,
  { hasAof, marker }: ServerContents,
): boolean {
  if (role !== 'master' || durability !== 'async' || !hasAof || marker === null) return false;
  if (getSyncState(sync) === 'promoting' || sync === undefined) return false;
  return !marker.isAsync || marker.master !== nodeAddress || marker.version !== sync.version;
}

/**
 * With `async`, an AOF that has keys does not wait for a replica that is behind, unless it ends in a replicated mode.
 */
function mayResumeAlone({ durability, sync, contents, isDisputed }: StartedMaster): boolean {
  const { hasAof, keyCount, marker } = contents;
  if (durability !== 'async' || isDisputed || (marker !== null && !marker.isAsync)) return false;
  return (
    hasAof &&
    (keyCount ?? 0) > 0 &&
    getSyncState(sync) !== 'in-sync' &&
    getSyncState(sync) !== 'promoting'
  );
}

/** Returns the cutoff for a replica that was locked out before the master's `contents` were read. */
export function findCutoff(
  { sync }: NodeAssignment,
  { marker }: ServerContents,
): Cutoff | undefined {
  // A master that has not reported yet may still be catching up with its predecessor.
  return marker && sync?.requestId ? { marker, term: sync.term } : undefined;
}

/**
 * With `replicated`, checks whether an out-of-sync replica cannot have a write that the master's AOF lacks. A marker
 * from after it left the in-sync set does not prove that, because it may have kept replicating.
 */
function hasAllWritesOf(master: StartedMaster): boolean {
  const {
    durability,
    sync,
    peer,
    contents: { hasAof, marker },
  } = master;
  if (durability !== 'replicated' || master.isDisputed || !hasAof || !marker || !peer) return false;
  if (sync.requestId === null || getReplicaState(sync, peer.address) !== 'out-of-sync')
    return false;
  // After a clean restart, the master has lost nothing. Otherwise its AOF must reach the replica's cutoff.
  if (master.isCleanRestart === true) return true;
  if (peer.cutoff?.term !== sync.term) return false;
  const order = compareMarkers(marker, peer.cutoff.marker);
  // Equal markers stand for the same write only if the same master wrote them.
  return order > 0 || (order === 0 && marker.master === peer.cutoff.marker.master);
}

/**
 * Applies the rule.
 * @param replica The replica's entry in its proxy's reply to UMCTL INFOREPL, or `null` without one.
 * @returns `null` if the replica is about to be sampled again.
 */
export function judgeMaster(
  master: StartedMaster,
  replica: BackendInfo | null,
  at: number,
): Verdict | null {
  const verdict = compareWithReplica(master, replica, at);
  const status = replica?.status;
  // The replica cannot take over now. `not-reset` means that it may still have the keys of an earlier use.
  const isUnusable =
    verdict?.kind === 'unknown' || status?.isLoading || status?.state === 'not-reset';
  if (verdict === UNREACHABLE && hasAllWritesOf(master)) return SERVE;
  return isUnusable && mayResumeAlone(master) ? SERVE : verdict;
}

/** Returns the comparison that decides. If several replicas win against the master, it is that of the newest data. */
export function chooseComparison(comparisons: readonly Comparison[]): Comparison {
  const [first] = comparisons.toSorted(
    (a, b) =>
      PRECEDENCE.indexOf(a.verdict) - PRECEDENCE.indexOf(b.verdict) ||
      compareRecency(b.replica?.status, a.replica?.status),
  );
  return first ?? { verdict: SERVE, replica: null };
}

/**
 * Ranks a master among the replicas that can be read, for a forced failover: `newest` if none has newer data, `rival`
 * if one may have, and `undefined` if one has or is still being compared.
 */
export function rankAmongReadable(comparisons: readonly Comparison[]): BackendStatus['comparison'] {
  const kinds = new Set(comparisons.map(({ verdict }) => verdict?.kind));
  if (kinds.has('lost') || kinds.has(undefined)) return undefined;
  return kinds.has('rival') ? 'rival' : 'newest';
}

/** Positive if `a` has the newer data. Markers go first, because a server that loads an AOF forgets its offset. */
function compareRecency(a?: BackendStatus | null, b?: BackendStatus | null): number {
  if (!a || !b) return 0;
  const byMarker = compareMarkers(a.marker, b.marker);
  const byOffset = (a.history?.offset ?? 0) - (b.history?.offset ?? 0);
  return byMarker || byOffset || (a.keyCount ?? 0) - (b.keyCount ?? 0);
}

/**
 * Applies rules 1 and 2 at the top of this file. Returns `null` if a newer sample of the replica is needed. `at` is the
 * current monotonic time.
 */
function compareWithReplica(
  master: StartedMaster,
  replica: BackendInfo | null,
  at: number,
): Verdict | null {
  const { sync, contents } = master;
  // The other proxy has not replied, or its metadata does not make the server a replica of this master.
  if (replica?.role !== 'replica' || replica.peers[0]?.nodeAddress !== master.nodeAddress)
    return UNREACHABLE;
  const { status } = replica;
  // A proxy of undermoon 0.6.2 does not monitor its servers.
  if (status === null) return SERVE;
  if (status.downForMs > 0) return UNREACHABLE;
  if (status.isLoading) return null;
  const recordedRunId = getReplicaRunId(sync, replica.nodeAddress);
  // The replica still runs the process for which the broker's record vouches.
  const isKept = status.runId !== null && status.runId === recordedRunId;
  if (isKept && getReplicaState(sync, replica.nodeAddress) !== 'lagging') return IN_SYNC;
  if (isKept && isEmpty(contents)) return KEPT_AHEAD;
  if (status.keyCount === null) return UNREADABLE;
  // The replica may have received more writes after a sample that predates the restart.
  if ((status.sampledAgoMs ?? Infinity) >= at - master.seenAt) return null;
  if (isEmpty(status)) {
    if (sync.hasFormerReplica !== true) return SERVE;
    if (contents.keyCount === null) return UNREADABLE;
    return isEmpty(contents) ? REPLACED : SERVE;
  }
  if (contents.keyCount === null) return UNREADABLE;
  const verdict = isEmpty(contents) ? AHEAD : compareData(master, status, recordedRunId !== null);
  // A replica that has yet to be emptied (`not-reset`) may only seem ahead because of keys from an earlier use.
  return verdict === AHEAD && status.state === 'not-reset' ? RIVAL : verdict;
}

function isEmpty({ keyCount, marker }: Pick<ServerContents, 'keyCount' | 'marker'>): boolean {
  return keyCount === 0 && marker === null;
}

/**
 * Compares two servers that both have data: by commit marker if the master has an AOF, and otherwise by replication
 * history. Without `wasInSync`, the replica's data may be from another shard. It then wins only with evidence that the
 * data is from this shard, and is otherwise at most a `RIVAL`.
 */
function compareData(
  { nodeAddress, contents }: StartedMaster,
  replica: BackendStatus,
  wasInSync: boolean,
): Verdict {
  const { marker, history } = replica;
  if (contents.hasAof) {
    const own = contents.marker;
    if (marker === null || compareMarkers(marker, own) <= 0) return SERVE;
    const isSameTerm = marker.master === own?.master && marker.version === own.version;
    return wasInSync || isSameTerm || (own !== null && marker.master === nodeAddress)
      ? AHEAD
      : RIVAL;
  }
  const isAhead = history && contents.history && isAheadOf(history, contents.history);
  if (isAhead !== null) return isAhead ? AHEAD : SERVE;
  // The histories cannot be compared, so a replica that is known to have had this shard's data wins.
  if (wasInSync || replica.hasSynced) return AHEAD;
  // Before Redis 7, snapshots do not record their replication history.
  return history !== null && contents.history?.older ? RIVAL : SERVE;
}
