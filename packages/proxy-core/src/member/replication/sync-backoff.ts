import { getAddressPort, type NodeAddress, type ReplEntry } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock, Logger } from '@undermoon/runtime';

/** The pause after two failed syncs. It doubles with each further attempt. */
const PAUSE_MS_MIN = 1000;
const PAUSE_MS_MAX = 30_000;
/** A replica that may connect does so within this time. */
const CONNECT_MS = 3000;

/** The full syncs that one replica has begun since it was last in sync. */
interface Attempts {
  readonly replica: NodeAddress;
  /** The master's `sync_full` counter at the last sample. */
  total: number;
  /** The number of other replication clients that were past their snapshot at the last sample. */
  streamingCount: number;
  count: number;
  failedCount: number;
  pausedUntil: number;
}

/**
 * Spaces out the full syncs of a replica that keeps failing to complete one. Redis retries at once, and its master
 * forks each time. During a pause the master has no password for the replica. A sync in progress is never interrupted.
 */
export class SyncBackoff {
  readonly #client: RedisControlClient;
  readonly #options: { readonly clock: Clock; readonly logger: Logger };
  #attempts: Attempts | null = null;

  constructor(
    client: RedisControlClient,
    options: { readonly clock: Clock; readonly logger: Logger },
  ) {
    this.#client = client;
    this.#options = options;
  }

  /** The number of failed full syncs. `undefined` below two, since a single one may merely have been interrupted. */
  get failedCount(): number | undefined {
    const count = this.#attempts?.failedCount ?? 0;
    return count < 2 ? undefined : count;
  }

  /** True while the replica must not begin another sync. */
  get isPaused(): boolean {
    return this.#getMsSincePause() < 0;
  }

  /** True while a sync is expected to begin. `refresh` should then be called often. */
  get isExpecting(): boolean {
    return !this.isPaused && this.#getMsSincePause() < CONNECT_MS;
  }

  /** Counts the full syncs of a master whose replica is out of sync. Never rejects. */
  async refresh({ role, peers: [peer], sync }: ReplEntry): Promise<void> {
    if (role !== 'master' || peer === undefined || sync?.state !== 'out-of-sync') {
      this.#attempts = null;
      return;
    }
    const reply = await this.#client.request(['INFO']);
    const info = reply.ok ? (getReplyText(reply.value) ?? '') : '';
    const total = Number(parseInfo(info).get('sync_full') ?? -1);
    if (total < 0) return;
    const now = this.#options.clock.monotonicMs();
    const replica = peer.nodeAddress;
    // The counter starts over when the master restarts.
    if (this.#attempts?.replica !== replica || total < this.#attempts.total)
      this.#attempts = {
        replica,
        total,
        streamingCount: 0,
        count: 0,
        failedCount: 0,
        pausedUntil: now,
      };
    const attempts = this.#attempts;
    const ports = Array.from(info.matchAll(/^slave\d+:.*?port=(\d+)/gm), ([, port]) =>
      Number(port),
    );
    // Slot transfers and archivers report no listening port, and also begin with a full sync. An archiver then stays
    // connected, so only a client that is new or still in its snapshot can account for one.
    const streamingCount = info.match(/^slave\d+:.*,port=0,state=online/gm)?.length ?? 0;
    const otherCount = ports.filter((port) => port === 0).length;
    const isOtherSyncing = otherCount > Math.min(streamingCount, attempts.streamingCount);
    const begun = isOtherSyncing ? 0 : total - attempts.total;
    attempts.streamingCount = streamingCount;
    const isConnected = ports.includes(getAddressPort(replica));
    attempts.total = total;
    attempts.count += begun;
    if (attempts.count >= 2 && (isConnected || begun > 0))
      attempts.pausedUntil = now + Math.min(PAUSE_MS_MIN * 2 ** (attempts.count - 2), PAUSE_MS_MAX);
    const failedCount = attempts.count - Number(isConnected);
    if (failedCount <= attempts.failedCount) return;
    attempts.failedCount = failedCount;
    if (failedCount < 2) return;
    const fields = { node: this.#client.address, replica, failedCount };
    this.#options.logger.warn(fields, 'full sync of the replica keeps failing; backing off');
  }

  #getMsSincePause(): number {
    return this.#options.clock.monotonicMs() - (this.#attempts?.pausedUntil ?? -Infinity);
  }
}
