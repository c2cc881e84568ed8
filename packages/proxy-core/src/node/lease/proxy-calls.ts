import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import {
  RedisControlClient,
  type ControlCredentials,
  type RedisControlClientOptions,
} from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';

/**
 * The result of a call to another proxy. `gone` means that the connection was refused, and `silent` any other
 * failure.
 */
export type CallResult = RespValue | 'gone' | 'silent';

/** Sends commands to other proxies, keeping one connection per proxy until `retain` drops it. */
export class ProxyCalls {
  readonly #options: Omit<RedisControlClientOptions, 'address'>;
  readonly #clients = new Map<NodeAddress, RedisControlClient>();

  /** `timeoutMs` applies to connecting and to each reply. `logins` are for proxies that require authentication. */
  constructor(clock: Clock, timeoutMs: number, logins: ControlCredentials | null = null) {
    const timeouts = { connectTimeoutMs: timeoutMs, commandTimeoutMs: timeoutMs };
    this.#options = { clock, logins, ...timeouts };
  }

  /** Never rejects. */
  async call(proxy: NodeAddress, args: readonly string[]): Promise<CallResult> {
    const client =
      this.#clients.get(proxy) ?? new RedisControlClient({ ...this.#options, address: proxy });
    this.#clients.set(proxy, client);
    const reply = await client.callRaw(args);
    if (reply.ok) return reply.value;
    return reply.code === 'CONNECT_REFUSED' ? 'gone' : 'silent';
  }

  /** Closes the connections to all proxies except these. */
  retain(proxies: readonly NodeAddress[]): void {
    for (const [proxy, client] of this.#clients) {
      if (proxies.includes(proxy)) continue;
      client.destroy();
      this.#clients.delete(proxy);
    }
  }
}
