import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import {
  RedisControlClient,
  type ControlCredentials,
  type RedisControlClientOptions,
} from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';

/** The result of a call to another proxy. `gone`: its host refuses connections, so the process is dead. */
export type Called = RespValue | 'gone' | 'silent';

/** Calls other proxies. The connection to each proxy that was called lately stays open. */
export class ProxyCalls {
  readonly #options: Omit<RedisControlClientOptions, 'address'>;
  readonly #clients = new Map<NodeAddress, RedisControlClient>();

  /**
   * `timeoutMs`: for the connection, and for each answer. `logins`: for proxies that require authentication.
   */
  constructor(clock: Clock, timeoutMs: number, logins: ControlCredentials | null = null) {
    const timeouts = { connectTimeoutMs: timeoutMs, commandTimeoutMs: timeoutMs };
    this.#options = { clock, logins, ...timeouts };
  }

  /** The promise never rejects. */
  async call(proxy: NodeAddress, words: readonly string[]): Promise<Called> {
    const client =
      this.#clients.get(proxy) ?? new RedisControlClient({ ...this.#options, address: proxy });
    this.#clients.set(proxy, client);
    const reply = await client.callRaw(words);
    if (reply.ok) return reply.value;
    return reply.code === 'CONNECT_REFUSED' ? 'gone' : 'silent';
  }

  /** Closes the connections to all other proxies. */
  retain(proxies: readonly NodeAddress[]): void {
    for (const [proxy, client] of this.#clients) {
      if (proxies.includes(proxy)) continue;
      client.destroy();
      this.#clients.delete(proxy);
    }
  }
}
