import { getReplicaState, type NodeAddress, type ReplEntry } from '@undermoon/cluster-meta';
import type { Clock, Logger } from '@undermoon/runtime';
import { findInfoField } from '../../protocol/info-field.ts';
import { findObservedReplica } from '../../stats/proxy-role.ts';
import { listPeerServers } from './replication.ts';
import { parseReplicas } from './sync-sample.ts';

/** The pause after two failed syncs. It doubles with each further attempt. */
const PAUSE_MS_MIN = 1000;
const PAUSE_MS_MAX = 30_000;
/** A replica that may connect does so within this time. */
const CONNECT_MS = 3000;

/** The full syncs that the replicas that are out of sync have begun. Redis does not count them by replica. */
interface Attempts {
  readonly replicas: readonly NodeAddress[];
  /** The master's `sync_full` counter at the last sample. */
  total: number;
  /** The number of other replication clients that were past their snapshot at the last sample. */
  streamingCount: number;
  /** The full syncs that these replicas have begun. */
  count: number;
  /** How many of those have not led to a connected replica. It never decreases. */
  failedCount: number;
  /** The monotonic time until which the replicas get no password. */
  pausedUntil: number;
}

/**
 * Spaces out the full syncs of replicas that keep failing to complete one. Redis retries at once, and its master
 * forks each time. During a pause the master has no password for them. A sync in progress is never interrupted.
 */
export class SyncBackoff {
  readonly #node: string;
  readonly #options: { readonly clock: Clock; readonly logger: Logger };
  /** `null` unless the server is a master with replicas that are out of sync. */
  #attempts: Attempts | null = null;

  constructor(node: string, options: { readonly clock: Clock; readonly logger: Logger }) {
    this.#node = node;
    this.#options = options;
  }

  /** The number of failed full syncs. `undefined` below two, since a single one may merely have been interrupted. */
  get failedCount(): number | undefined {
    const count = this.#attempts?.failedCount ?? 0;
    return count < 2 ? undefined : count;
  }

  /** The replicas that must not begin another sync right now. */
  get pausedReplicas(): readonly NodeAddress[] {
    return this.#getMsSincePause() < 0 ? (this.#attempts?.replicas ?? []) : [];
  }

  /** True while a sync is expected to begin. `refresh` should then be called often. */
  get isExpecting(): boolean {
    return this.pausedReplicas.length === 0 && this.#getMsSincePause() < CONNECT_MS;
  }

  /** Counts the full syncs of a master with replicas that are out of sync, from the text of its INFO. */
  refresh(desired: ReplEntry, info: string): void {
    const replicas = listPeerServers(desired).filter(
      (replica) => getReplicaState(desired.sync, replica) === 'out-of-sync',
    );
    if (desired.role !== 'master' || replicas.length === 0) {
      this.#attempts = null;
      return;
    }
    const total = Number(findInfoField(info, 'sync_full') ?? -1);
    if (total < 0) return;
    const now = this.#options.clock.monotonicMs();
    // The counter starts over when the master restarts.
    if (this.#attempts?.replicas.join() !== replicas.join() || total < this.#attempts.total)
      this.#attempts = {
        replicas,
        total,
        streamingCount: 0,
        count: 0,
        failedCount: 0,
        pausedUntil: now,
      };
    const attempts = this.#attempts;
    const clients = parseReplicas(info);
    // Slot transfers and archivers report no listening port, and also begin with a full sync. An archiver then stays
    // connected, so only a client that is new or still in its snapshot can account for one.
    const streamingCount = clients.filter(({ port, isOnline }) => port === 0 && isOnline).length;
    const listed = clients.filter(({ port }) => port > 0);
    const otherCount = clients.length - listed.length;
    const isOtherSyncing = otherCount > Math.min(streamingCount, attempts.streamingCount);
    const begun = isOtherSyncing ? 0 : total - attempts.total;
    attempts.streamingCount = streamingCount;
    const connectedCount = replicas.filter((replica) =>
      findObservedReplica(listed, replica, desired.peers.length),
    ).length;
    attempts.total = total;
    attempts.count += begun;
    // Each replica needs one sync.
    const retryCount = attempts.count - replicas.length;
    // The pause is extended while a retry is running, so that it counts from the moment at which that retry fails.
    if (retryCount > 0 && (connectedCount > 0 || begun > 0))
      attempts.pausedUntil = now + Math.min(PAUSE_MS_MIN * 2 ** (retryCount - 1), PAUSE_MS_MAX);
    const failedCount = attempts.count - connectedCount;
    if (failedCount <= attempts.failedCount) return;
    attempts.failedCount = failedCount;
    if (failedCount < 2) return;
    const fields = { node: this.#node, replicas, failedCount };
    this.#options.logger.warn(fields, 'full sync of the replica keeps failing; backing off');
  }

  /** Returns the time since the last pause ended: negative during a pause, and `Infinity` if no sync is tracked. */
  #getMsSincePause(): number {
    return this.#options.clock.monotonicMs() - (this.#attempts?.pausedUntil ?? -Infinity);
  }
}
