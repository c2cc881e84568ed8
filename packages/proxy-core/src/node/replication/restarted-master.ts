import type { RespValue } from '@undermoon/resp';
import { findBackendInfo, type NodeAddress } from '@undermoon/cluster-meta';
import { hasMore, type ServerContents } from './history.ts';

/** The facts about a master that was restarted, or that this proxy sees for the first time. */
export interface StartedMaster {
  /** Whether somebody would fail it over if it is not served. */
  readonly isWatched: boolean;
  /** Whether it is still a replica and is about to be promoted. Whoever decided that knew about its copy. */
  readonly isPromoted: boolean;
  /** Whether its replica follows it already, and therefore has the same data. */
  readonly isFollowed: boolean;
  /** Whether it had been running long before this proxy was started. */
  readonly isOld: boolean;
  /** Whether it writes each command to its disk. */
  readonly isPersistent: boolean;
  /** Null: it is still loading them. */
  readonly keyCount: number | null;
}

/** What the proxy of the replica says about it. */
export type ReplicaSight =
  /** The replica has everything that the master has, and more. */
  | 'ahead'
  /** The replica has keys and was complete at some time. Nobody knows whether it has more than the master. */
  | 'copy'
  /** The replica has no more than the master, or nobody knows of any copy. */
  | 'no-copy'
  /**
   * The replica had no more when it was last looked at. But that was before the master ended, or the replica is still
   * loading its data.
   */
  | 'stale'
  /** Both were started from snapshots with different histories, so either may have more. */
  | 'rival'
  /** The proxy does not answer, has other roles, or cannot reach the replica. */
  | 'silent'
  /** The proxy does not tell, because it runs undermoon 0.6.2. */
  | 'untold';

/** Whether clients may use a restarted master. */
export type MemoryVerdict =
  | 'serve'
  /** Its replica has more data. */
  | 'lost'
  /** Nobody knows without the proxy of the replica. */
  | 'unsure';

/** What is certain without asking the proxy of the replica; null: it has to be asked. */
export function ownVerdict(master: StartedMaster): 'serve' | null {
  const { isWatched, isPromoted, isFollowed, isOld, isPersistent, keyCount } = master;
  if (!isWatched || isPromoted || isFollowed || isOld) return 'serve';
  // A master that writes to its disk and has no keys has probably lost the disk.
  return isPersistent && keyCount !== 0 ? 'serve' : null;
}

/**
 * Decides with the answer about the replica. Null: it has to be asked again. `isAlone`: the broker thinks that the
 * proxy of the replica has failed, so nobody can take over. Then a master with older data goes on. One without any
 * data waits, because the replica may come back with everything.
 */
export function verdictBy(
  replica: ReplicaSight,
  { isAlone, keyCount }: { readonly isAlone: boolean; readonly keyCount: number | null },
): MemoryVerdict | null {
  if (replica === 'stale') return null;
  if (replica === 'copy' || replica === 'ahead') return 'lost';
  if (replica === 'rival') return 'unsure';
  const canGoOn = isAlone && keyCount !== null && keyCount > 0;
  return replica === 'silent' && !canGoOn ? 'unsure' : 'serve';
}

/** A restarted master, and the replica that may have its keys. */
export interface RestartedPair {
  readonly master: NodeAddress;
  readonly replica: NodeAddress;
  /** Those of the master. */
  readonly contents: ServerContents;
  /** How long ago the new process of the master was first seen. */
  readonly seenMs: number;
}

/** Reads the reply of the replica's proxy to UMCTL INFOREPL. */
export function replicaSightOf(
  reply: RespValue | null,
  { master, replica, contents: { keyCount, history }, seenMs }: RestartedPair,
): ReplicaSight {
  if (reply?.type === 'error') return 'untold';
  const info = findBackendInfo(reply, replica);
  const follows = info?.peers.some(({ nodeAddress }) => nodeAddress === master);
  if (info?.role !== 'replica' || follows !== true) return 'silent';
  const { status } = info;
  if (status === null) return 'untold';
  if (status.downForMs > 0) return 'silent';
  if (status.isLoading) return 'stale';
  const known = status.history;
  const isEmpty = status.keyCount === 0;
  const isAhead = known === null || history === null ? null : hasMore(known, history);
  if (!isEmpty && (keyCount === 0 || isAhead === true)) return 'ahead';
  if (isEmpty || isAhead === false) {
    return (status.sampledAgoMs ?? Infinity) < seenMs ? 'no-copy' : 'stale';
  }
  if (status.lastInSyncAgoMs !== null) return 'copy';
  // Servers before Redis 7 do not name the history of their snapshots, so the master goes on.
  return known?.older && history?.older ? 'rival' : 'no-copy';
}
