import type { ConnectionOptions } from 'node:tls';
import {
  type ControlTarget,
  getAddressHost,
  getAddressPort,
  getControlTarget,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import type { TransferEndpoint } from '@undermoon/migration';
import {
  type ControlCredentials,
  RedisControlClient,
  type RedisControlClientOptions,
  type RedisCredentials,
} from '@undermoon/resp/node';
import { type Logger, ThrottledLog } from '@undermoon/runtime';
import type { ConnectTarget } from './transport.ts';

export interface ConnectorOptions {
  /** `null` connects in plaintext. */
  readonly tls: ConnectionOptions | null;
  readonly logger: Logger;
  /** The login of control connections, which must succeed. */
  readonly credentials?: RedisCredentials | null;
  /** Replaces `credentials` where several logins are tried. */
  readonly logins?: ControlCredentials;
  /** Set if the addresses are those of proxies, which are reached on their control ports. */
  readonly peers?: {
    readonly hasControlPassword: boolean;
    /** Sends client commands to the cluster port, which is the only one that proxies of undermoon 0.6 have. */
    readonly forwardsToClusterPort: boolean;
  };
}

/** Options of a control connection. `credentials` and `logins` default to those of the connector. */
export type ControlClientOptions = Omit<
  RedisControlClientOptions,
  'fallbackAddress' | 'tls' | 'onError'
> & {
  /** Connects to `address` itself, even if it is that of a proxy. */
  readonly isDirect?: boolean;
};

/** The two connectors of an event loop. */
export interface Connectors {
  /** For Redis servers, on this host or another. */
  readonly servers: Connector;
  /** For other proxies. */
  readonly peers: Connector;
}

/**
 * Decides which port connections to one kind of process go to and whether they use TLS, and logs why TLS failed. Every
 * outgoing connection of the proxy starts here.
 */
export class Connector {
  readonly #options: ConnectorOptions;
  readonly #log: ThrottledLog;

  constructor(options: ConnectorOptions) {
    this.#options = options;
    this.#log = new ThrottledLog(options.logger, 'cannot connect with TLS');
  }

  get usesTls(): boolean {
    return this.#options.tls !== null;
  }

  get credentials(): RedisCredentials | null {
    return this.#options.credentials ?? null;
  }

  /** Creates a client for the control plane. */
  createClient(options: ControlClientOptions): RedisControlClient {
    // Callers pass larger context objects, whose other fields the client would reject.
    const { address, connectTimeoutMs, commandTimeoutMs, slow, clock, onDown } = options;
    const { isAuthOptional, replyBytesMax, pendingMax, onMessage } = options;
    const { credentials, logins } = { ...this.#options, ...options };
    return new RedisControlClient({
      ...(options.isDirect ? { address, fallbackAddress: null } : this.#resolve(address)),
      socketPath: undefined,
      connectTimeoutMs,
      commandTimeoutMs,
      slow,
      clock,
      onDown,
      isAuthOptional,
      replyBytesMax,
      pendingMax,
      onMessage,
      credentials,
      logins,
      tls: this.#options.tls,
      onError: (error) => this.#report(address, error),
    } satisfies RedisControlClientOptions & Record<keyof RedisControlClientOptions, unknown>);
  }

  /** Describes a server to a slot transfer, which opens its own connections and reports their errors. */
  getTransferEndpoint(address: NodeAddress): TransferEndpoint {
    return { address, credentials: this.credentials, tls: this.#options.tls };
  }

  /**
   * Returns the target for a connection of the data path.
   * @param socketPath A Unix socket to use instead of `address`, always without TLS. `{host}` and `{port}` are replaced.
   */
  getTarget(address: NodeAddress, socketPath: string | null, timeoutMs: number): ConnectTarget {
    const host = getAddressHost(address);
    const isDirect = this.#options.peers?.forwardsToClusterPort === true;
    const port = getAddressPort(isDirect ? address : this.#resolve(address).address);
    if (socketPath !== null) {
      const path = socketPath.replaceAll('{host}', host).replaceAll('{port}', `${port}`);
      return { address: { path }, timeoutMs, tls: null };
    }
    const { tls: options } = this.#options;
    const onError = (error: Error): void => this.#report(address, error);
    return { address: { host, port }, timeoutMs, tls: options && { options, onError } };
  }

  #resolve(address: string): ControlTarget {
    const { peers } = this.#options;
    return peers
      ? getControlTarget(address, peers.hasControlPassword)
      : { address, fallbackAddress: null };
  }

  /** Network errors are left to the callers, which report them as outages. */
  #report(address: string, error: NodeJS.ErrnoException): void {
    if (!this.usesTls || error.syscall !== undefined || error.code === 'ETIMEDOUT') return;
    this.#log.warn(address, { address, code: error.code ?? null, error: error.message.trim() });
  }
}
