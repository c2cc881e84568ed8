import type { NodeAddress } from '@undermoon/cluster-meta';
import { type RespValue, getReplyText } from '@undermoon/resp';
import {
  RedisControlClient,
  type ControlCredentials,
  type RedisControlClientOptions,
} from '@undermoon/resp/node';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import { parseSyncReport, type SyncReport } from './replication-info.ts';

export interface PartnerLinkOptions extends Pick<
  RedisControlClientOptions,
  'connectTimeoutMs' | 'commandTimeoutMs'
> {
  readonly clock: Clock;
  readonly checkIntervalMs: number;
  readonly controlCredentials?: ControlCredentials | null;
}

/** Poll interval while the replica is not known to have been in sync. */
export const FAST_POLL_MS = 100;

/** The credentials with which a replica authenticates to its master. */
export interface ReplicationUser {
  readonly username: string;
  readonly password: string;
}

/** The reply of the master's proxy to UMCTL REPLUSER. */
export type UserReply =
  | ({ readonly kind: 'user' } & ReplicationUser)
  /** The master has no such user, or its proxy does not support them, so the replica uses its own configuration. */
  | { readonly kind: 'none'; readonly reason: string }
  /** The master must not be replicated yet, or its proxy is unresponsive. */
  | { readonly kind: 'later' };

/** The connection to the partner proxy, which has the other server of a master-replica pair. */
export class PartnerLink {
  readonly proxy: NodeAddress;
  readonly #options: PartnerLinkOptions;
  readonly #client: RedisControlClient;
  #isStopped = false;
  #cancelTimer: CancelTimer = () => undefined;

  constructor(proxy: NodeAddress, options: PartnerLinkOptions) {
    const { clock, connectTimeoutMs, commandTimeoutMs, controlCredentials: logins } = options;
    this.proxy = proxy;
    this.#options = options;
    const timeouts = { connectTimeoutMs, commandTimeoutMs };
    this.#client = new RedisControlClient({ address: proxy, clock, logins, ...timeouts });
  }

  /**
   * Polls the master's proxy for the replica's sync state. The replica cannot know it, because a connection that
   * drops all packets looks like an idle one. `onReport` receives each reply with the time of its request, and
   * returns whether the replica has ever been in sync. Until it has, no failover is possible, so polling is faster.
   */
  watchReplica(
    { master, replica }: { readonly master: NodeAddress; readonly replica: NodeAddress },
    onReport: (report: SyncReport, requestedAt: number) => boolean,
  ): void {
    const { clock, checkIntervalMs } = this.#options;
    const poll = async (): Promise<void> => {
      const requestedAt = clock.monotonicMs();
      const reply = await this.fetchStatuses();
      if (this.#isStopped) return;
      const wasInSync =
        reply === null || onReport(parseSyncReport(reply, master, replica), requestedAt);
      const delayMs = wasInSync ? checkIntervalMs : Math.min(FAST_POLL_MS, checkIntervalMs);
      this.#cancelTimer = clock.after(delayMs, () => void poll());
    };
    // Never rejects: failures of the proxy are returned as results.
    void poll();
  }

  /** Sends UMCTL INFOREPL. Resolves to `null` if there is no reply. */
  fetchStatuses(): Promise<RespValue | null> {
    return this.#request(['UMCTL', 'INFOREPL']);
  }

  /** Requests this replica's credentials for its master with UMCTL REPLUSER. */
  async fetchUser(master: NodeAddress, replica: NodeAddress): Promise<UserReply> {
    const reply = await this.#request(['UMCTL', 'REPLUSER', master, replica]);
    if (reply === null) return { kind: 'later' };
    if (reply.type === 'error') {
      return reply.value.startsWith('LATER')
        ? { kind: 'later' }
        : { kind: 'none', reason: reply.value };
    }
    const [username, password] = reply.type === 'array' ? reply.items.map(getReplyText) : [];
    if (typeof username === 'string' && typeof password === 'string') {
      return { kind: 'user', username, password };
    }
    return { kind: 'none', reason: 'the master has no user for replication' };
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#client.destroy();
  }

  async #request(args: readonly string[]): Promise<RespValue | null> {
    const reply = await this.#client.callRaw(args);
    return reply.ok ? reply.value : null;
  }
}
