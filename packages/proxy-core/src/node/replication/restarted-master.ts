// The rule for a master that has restarted, in every durability mode:
//
// 1. An in-sync replica that has kept its process wins. A lagging one wins if the master came back empty.
// 2. Otherwise the server with the newer data wins, by commit marker (AOF) or replication history (snapshot).
// 3. What cannot be read is unknown, never absent. The shard then waits.

import type { BackendInfo, BackendStatus, ShardSync } from '@undermoon/cluster-meta';
import { isNewerMarker } from '../../protocol/commit-marker.ts';
import { isAheadOf, type ServerContents } from './history.ts';
import type { NodeAssignment } from './replication.ts';

/** A master whose process the broker's record does not name: it has restarted, or the shard is new. */
export interface StartedMaster extends Pick<
  NodeAssignment,
  'nodeAddress' | 'leaseMs' | 'durability'
> {
  readonly sync: ShardSync;
  readonly contents: ServerContents;
  /** True if the proxy has neither trusted an earlier process as the master nor rejected this one. */
  readonly isFirstSeen: boolean;
  /** True if Redis runs as a replica: it is being promoted, or has restarted with `replicaof` in its configuration. */
  readonly isReplica: boolean;
  /** True if its replica is already connected, and therefore has the same data. */
  readonly isFollowed: boolean;
  /** How long the process had been running when this proxy started. Negative if it started later. */
  readonly ranBeforeMs: number;
  /** When the proxy first saw the process, on its monotonic clock. */
  readonly seenAt: number;
}

/** Whether clients may use a restarted master, and if not, why. */
export type Verdict =
  | { readonly kind: 'serve'; readonly reason?: undefined }
  /** `lost`: the replica wins. `unknown`: data cannot be read right now. `rival`: an administrator must decide. */
  | { readonly kind: 'lost' | 'unknown' | 'rival'; readonly reason: string };

export const SERVE: Verdict = { kind: 'serve' };
const IN_SYNC: Verdict = { kind: 'lost', reason: 'the replica was in sync and has stayed up' };
const AHEAD: Verdict = { kind: 'lost', reason: 'the replica has newer data' };
const RIVAL: Verdict = {
  kind: 'rival',
  reason: 'the replica has data that may be newer, or left from another use',
};
const UNREACHABLE: Verdict = { kind: 'unknown', reason: 'the replica or its proxy is unreachable' };
const UNREADABLE: Verdict = {
  kind: 'unknown',
  reason: 'one of the two servers fails to report its key count or commit marker',
};

/** A server that started at least this long before the proxy was not restarted together with it. */
const OLDER_MS_MIN = 60_000;

/** Checks whether a master may serve whatever the state of its replica, which therefore need not be reachable. */
export function isUncontested(master: StartedMaster): boolean {
  const { sync, contents } = master;
  // The broker promoted another process, so nothing is known about the data of this one.
  if (sync.state === 'promoting') return false;
  // Without a lease, no coordinator would fail it over.
  if (master.leaseMs === null || master.isFollowed) return true;
  // If an earlier process has been the master, this one has restarted, whatever its role or age.
  const isFirst = master.isFirstSeen && sync.requestId === null && sync.masterRunId === null;
  const isOld = master.ranBeforeMs >= OLDER_MS_MIN && sync.state === 'untracked';
  if (isFirst && (master.isReplica || isOld)) return true;
  // With `async` there are no markers, so only an in-sync replica can win against an AOF that has keys.
  const hasData = contents.hasAof && (contents.keyCount ?? 0) > 0;
  return master.durability === 'async' && hasData && sync.state !== 'in-sync';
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
  const { sync, contents } = master;
  if (replica?.role !== 'replica' || replica.peers[0]?.nodeAddress !== master.nodeAddress)
    return UNREACHABLE;
  const { status } = replica;
  // A proxy of undermoon 0.6.2 does not monitor its servers.
  if (status === null) return SERVE;
  if (status.downForMs > 0) return UNREACHABLE;
  if (status.isLoading) return null;
  const isKept = status.runId !== null && status.runId === sync.replicaRunId;
  if (isKept && sync.state !== 'lagging') return IN_SYNC;
  if (isKept && isEmpty(contents)) return AHEAD;
  if (status.keyCount === null) return UNREADABLE;
  // The replica may have received more writes after a sample that predates the restart.
  if ((status.sampledAgoMs ?? Infinity) >= at - master.seenAt) return null;
  if (isEmpty(status)) return SERVE;
  if (contents.keyCount === null) return UNREADABLE;
  const verdict = isEmpty(contents) ? AHEAD : compareData(master, status);
  return verdict === AHEAD && status.state === 'not-reset' ? RIVAL : verdict;
}

function isEmpty({ keyCount, marker }: Pick<ServerContents, 'keyCount' | 'marker'>): boolean {
  return keyCount === 0 && marker === null;
}

function compareData(
  { nodeAddress, sync, contents }: StartedMaster,
  replica: BackendStatus,
): Verdict {
  const { marker, history } = replica;
  // The data of a replica that has never been in sync may be from its time in another shard.
  const wasInSync = sync.replicaRunId !== null;
  if (contents.hasAof) {
    const own = contents.marker;
    if (marker === null || (own !== null && !isNewerMarker(marker, own))) return SERVE;
    const isSameTerm = marker.master === own?.master && marker.version === own.version;
    return wasInSync || isSameTerm || (own !== null && marker.master === nodeAddress)
      ? AHEAD
      : RIVAL;
  }
  const isAhead = history && contents.history && isAheadOf(history, contents.history);
  if (isAhead !== null) return isAhead ? AHEAD : SERVE;
  if (wasInSync || replica.hasSynced) return AHEAD;
  // Before Redis 7, snapshots do not record their replication history.
  return history !== null && contents.history?.older ? RIVAL : SERVE;
}
