import type { ConnectionOptions } from 'node:tls';
import { getControlTarget, type NodeAddress } from '@undermoon/cluster-meta';
import { RedisControlClient, type ControlFailure, type ControlResult } from '@undermoon/resp/node';
import { explainTlsError, withDeadline, type CancelTimer, type Clock } from '@undermoon/runtime';
import type { Secret } from '@undermoon/runtime/node';
import { FailoverError } from '../errors.ts';

export interface ProxyChannelOptions {
  readonly address: NodeAddress;
  readonly clock: Clock;
  readonly controlPassword: Secret | null;
  readonly tls: ConnectionOptions | null;
  readonly timeoutMs: number;
}

const REPLY_BYTES_MAX = 16 * 1024 * 1024;
/** The maximum number of connections that `callHedged` uses. */
const ATTEMPTS_MAX = 10;
const ERROR_CODES: Partial<Record<ControlFailure, FailoverError['code']>> = {
  // Only a refusal shows that the process is gone. A missing route or a failed DNS lookup may pass in a moment.
  CONNECT_REFUSED: 'PROXY_UNREACHABLE',
  AUTH_REFUSED: 'PROXY_AUTH_FAILED',
  CONNECT_TIMEOUT: 'PROXY_TIMEOUT',
  // An earlier command timed out waiting for the same connection.
  CONNECT_ABORTED: 'PROXY_TIMEOUT',
};

/**
 * Sends commands to one proxy. Each command has its own deadline: after a timeout, new commands use a new connection,
 * while the old one stays open for the commands still in flight on it. An error reply is returned as a failure; a
 * missing reply rejects with a `FailoverError`.
 */
export class ProxyChannel {
  readonly #options: ProxyChannelOptions;
  #current: RedisControlClient | null = null;
  /** The number of commands in flight on each connection. */
  readonly #inFlight = new Map<RedisControlClient, number>();
  #isDestroyed = false;

  constructor(options: ProxyChannelOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#inFlight.size;
  }

  /** Allows `timeoutMs` for connecting, and again for the reply, which the proxy may hold for `holdMs` more. */
  async call(args: readonly string[], holdMs = 0): Promise<ControlResult> {
    const { timeoutMs } = this.#options;
    const client = this.#acquire();
    await this.#await(client, client.connect(), timeoutMs);
    return this.#await(client, client.request(args), holdMs + timeoutMs);
  }

  /**
   * Allows `limitMs` for connecting and the reply together. While there is no reply, the command is repeated on new
   * connections, and the first result counts. So a slow proxy has the whole time, and the end of a network outage is
   * noticed long before TCP would retransmit. The channel must have no other command in flight.
   */
  async callHedged(args: readonly string[], limitMs: number): Promise<ControlResult> {
    const { address, clock } = this.#options;
    let cancelNext: CancelTimer | undefined;
    try {
      return await new Promise((resolve, reject) => {
        const attempt = (index: number): void => {
          if (index === ATTEMPTS_MAX || (index > 0 && this.#isDestroyed))
            return reject(
              new FailoverError('PROXY_TIMEOUT', `${address}: no reply within ${limitMs} ms`),
            );
          if (index > 0) this.renew();
          const client = this.#acquire();
          cancelNext = clock.after(limitMs / ATTEMPTS_MAX, () => attempt(index + 1));
          const reply = client.call(args).then((result) => {
            // Keep the connection that has replied, or a slow proxy would need a new handshake for every command.
            if (client.isConnected) this.#current = client;
            return result;
          });
          // The last `attempt` is the deadline of all. A timer for each would outlive this call.
          this.#await(client, reply, null).then(resolve, (error: Error) => {
            if (!(error instanceof FailoverError) || error.code !== 'PROXY_TIMEOUT') reject(error);
          });
        };
        attempt(0);
      });
    } finally {
      cancelNext?.();
      for (const [client, count] of this.#inFlight)
        if (count > 0 || client !== this.#current) this.#close(client);
    }
  }

  /** Makes the next command open a new connection. */
  renew(): void {
    const client = this.#current;
    this.#current = null;
    if (client !== null) this.#closeIfRetired(client);
  }

  destroy(): void {
    this.#isDestroyed = true;
    for (const client of this.#inFlight.keys()) this.#close(client);
  }

  #acquire(): RedisControlClient {
    if (this.#isDestroyed) throw new FailoverError('CLOSED', 'this proxy is no longer watched');
    if (this.#current !== null) return this.#current;
    const { address, controlPassword, tls, timeoutMs } = this.#options;
    const password = controlPassword?.current ?? null;
    const client: RedisControlClient = new RedisControlClient({
      ...getControlTarget(address, password !== null),
      credentials: password === null ? null : { username: 'undermoon', password },
      tls,
      connectTimeoutMs: timeoutMs,
      // The deadlines of this class bound both.
      commandTimeoutMs: Infinity,
      pendingMax: Infinity,
      replyBytesMax: REPLY_BYTES_MAX,
      onDown: () => this.#close(client),
    });
    this.#inFlight.set(client, 0);
    this.#current = client;
    return client;
  }

  async #await<T>(
    client: RedisControlClient,
    work: Promise<ControlResult<T>>,
    limitMs: number | null,
  ): Promise<ControlResult<T>> {
    const { address, clock } = this.#options;
    const expire = (): never => {
      throw new FailoverError('PROXY_TIMEOUT', `${address}: no reply within ${limitMs} ms`);
    };
    this.#count(client, 1);
    try {
      const result = await (limitMs === null ? work : withDeadline(clock, limitMs, work, expire));
      if (result.ok || result.code === 'ERROR_REPLY') return result;
      // Like a wrong password, a rejected certificate shows that the proxy is running. It must not cause a failover.
      const tlsProblem = explainTlsError(result.message);
      if (tlsProblem !== null)
        throw new FailoverError('PROXY_AUTH_FAILED', `${address}: ${tlsProblem}`);
      const code = ERROR_CODES[result.code] ?? 'PROXY_CONNECTION_LOST';
      throw new FailoverError(code, `${address}: ${result.message}`);
    } catch (error) {
      if (this.#current === client) this.#current = null;
      throw error;
    } finally {
      this.#count(client, -1);
      this.#closeIfRetired(client);
    }
  }

  #count(client: RedisControlClient, change: number): void {
    const count = this.#inFlight.get(client);
    if (count !== undefined) this.#inFlight.set(client, count + change);
  }

  #closeIfRetired(client: RedisControlClient): void {
    if (client === this.#current) return;
    if (this.#inFlight.get(client) === 0 || !client.isConnected) this.#close(client);
  }

  #close(client: RedisControlClient): void {
    if (this.#current === client) this.#current = null;
    this.#inFlight.delete(client);
    client.destroy();
  }
}
