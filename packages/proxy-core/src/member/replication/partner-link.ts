import {
  type BackendInfo,
  type Epoch,
  findBackendInfo,
  type NodeAddress,
  type ReplPeer,
  isUnknownSubcommand,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { RedisControlClient, RedisControlClientOptions } from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';
import type { Connector } from '../../sockets/connector.ts';
import type { Queued, TurnRequest } from './sync-pacer.ts';

export interface PartnerLinkOptions extends Pick<
  RedisControlClientOptions,
  'connectTimeoutMs' | 'commandTimeoutMs'
> {
  readonly clock: Clock;
  readonly peers: Connector;
}

/** The credentials with which a replica authenticates to its master. */
export interface ReplicationUser {
  readonly username: string;
  readonly password: string;
}

/** A replica's request for credentials: the arguments of UMCTL REPLUSER. */
export interface UserRequest {
  readonly master: NodeAddress;
  readonly replica: NodeAddress;
  /**
   * The epoch of the shard's last promotion or reset, as the replica knows it. `null` if its roles came without a lease
   * duration.
   */
  readonly term: Epoch | null;
  /**
   * Lets the master's proxy queue a full sync. Absent if the sync must not wait, as in a takeover. It is sent only with
   * a term.
   */
  readonly turn?: TurnRequest | undefined;
}

/** The reply of the master's proxy to UMCTL REPLUSER. */
export type UserReply =
  | ({ readonly kind: 'user' } & ReplicationUser)
  /** The master has no such user, or its proxy does not support them, so the replica uses its own configuration. */
  | { readonly kind: 'none' }
  /** The master must not be replicated yet, or its proxy is unresponsive. */
  | { readonly kind: 'later' }
  | Queued;

/** The connection to a partner proxy, which has another server of the same shard. */
export class PartnerLink {
  readonly #client: RedisControlClient;

  constructor(proxy: NodeAddress, options: PartnerLinkOptions) {
    const { clock, connectTimeoutMs, commandTimeoutMs, peers } = options;
    const timeouts = { connectTimeoutMs, commandTimeoutMs };
    this.#client = peers.createClient({ address: proxy, clock, ...timeouts });
  }

  /** Reads a server's entry in UMCTL INFOREPL. Resolves to `null` if there is none, or if the command fails. */
  async fetchStatus(node: NodeAddress): Promise<BackendInfo | null> {
    const reply = await this.#client.call(['UMCTL', 'INFOREPL', node]);
    return reply.ok ? findBackendInfo(reply.value, node) : null;
  }

  /** Checks whether a server is a master with its data intact. A proxy of undermoon 0.6.2 reports only the role. */
  async isHealthyMaster(node: NodeAddress): Promise<boolean> {
    const info = await this.fetchStatus(node);
    return info?.role === 'master' && (info.status?.state ?? 'ok') === 'ok';
  }

  /** Requests this replica's credentials for its master with UMCTL REPLUSER. */
  async fetchUser({ master, replica, term, turn }: UserRequest): Promise<UserReply> {
    const args: string[] = term === null ? [master, replica] : [master, replica, `${term}`];
    if (term !== null && turn !== undefined)
      args.push(turn.position.history, `${turn.position.offset}`, turn.hasTurn ? '1' : '0');
    const reply = await this.#client.call(['UMCTL', 'REPLUSER', ...args]);
    if (!reply.ok) {
      const rank = /^QUEUED (\d+)/.exec(reply.message)?.[1];
      if (rank !== undefined) return { kind: 'queued', rank: Number(rank) };
      // Only a proxy of undermoon 0.6.2 does not know the command.
      return { kind: isUnknownSubcommand(reply.message) ? 'none' : 'later' };
    }
    const [username, password] =
      reply.value.type === 'array' ? reply.value.items.map(getReplyText) : [];
    if (typeof username === 'string' && typeof password === 'string') {
      return { kind: 'user', username, password };
    }
    return { kind: 'none' };
  }

  stop(): void {
    this.#client.destroy();
  }
}

/** The connections to the proxies of a server's peers. */
export class PartnerLinks {
  readonly #options: PartnerLinkOptions;
  /** One connection per proxy, by its address. */
  readonly #links = new Map<NodeAddress, PartnerLink>();

  constructor(options: PartnerLinkOptions) {
    this.#options = options;
  }

  /** Returns the connection to the proxy of a current peer, or `null` for any other. */
  get(peer: ReplPeer | null): PartnerLink | null {
    return (peer && this.#links.get(peer.proxyAddress)) ?? null;
  }

  setPeers(peers: readonly ReplPeer[]): void {
    const proxies = new Set(peers.map(({ proxyAddress }) => proxyAddress));
    for (const [proxy, link] of this.#links) {
      // This leaves in `proxies` only those that have no connection yet.
      if (proxies.delete(proxy)) continue;
      link.stop();
      this.#links.delete(proxy);
    }
    for (const proxy of proxies) this.#links.set(proxy, new PartnerLink(proxy, this.#options));
  }
}
