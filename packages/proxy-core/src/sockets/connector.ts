import { accessSync, constants } from 'node:fs';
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
  type ControlResult,
  RedisControlClient,
  type RedisControlClientOptions,
  type RedisCredentials,
} from '@undermoon/resp/node';
import { getReplyText } from '@undermoon/resp';
import { getErrorMessage, type Logger, ThrottledLog } from '@undermoon/runtime';
import { findInfoField } from '../protocol/info-field.ts';
import type { ConnectTarget } from './transport.ts';

const FOREIGN_SOCKET =
  "a Redis server's Unix socket belongs to another server, using its address; correct backend_socket_path";
const UNCONFIRMED = 'cannot confirm which server owns it, because the address does not reply';

export interface ConnectorOptions {
  /** The TLS options of outgoing connections, or `null` for plaintext. */
  readonly tls: ConnectionOptions | null;
  readonly logger: Logger;
  /** The Unix socket of each of the proxy's own servers, used without TLS. `{host}` and `{port}` are replaced. */
  readonly socketPath?: string | null;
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
  'socketPath' | 'mayUseSocket' | 'fallbackAddress' | 'tls' | 'onError'
> & {
  /** Connects to `address` itself, even if it is that of a proxy. */
  readonly isDirect?: boolean;
  /** Prefers the server's Unix socket. For another proxy's server, that path would lead to one of our own. */
  readonly isOwnServer?: boolean;
};

/** The result of comparing a server's Unix socket with its address. */
export interface SocketCheck {
  readonly address: string;
  /** The run ID on the socket, or `null` if it could not be compared. */
  readonly runId: string | null;
  /** True if the socket and the address are known to lead to the same process. */
  readonly isSame: boolean;
}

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
 *
 * A Unix socket is only a shortcut to a server's address. Its file can be deleted while the server runs, or be left
 * over from an earlier run. Then connections go to the address, and only a refusal there shows that the process has
 * ended. A socket that may lead to another server is not used, because that server would be given the role, and could
 * lose its data.
 */
export class Connector {
  /**
   * Receives each result of a socket check. Only control connections check sockets, so worker threads must be given the
   * results.
   */
  onSocketCheck: ((check: SocketCheck) => void) | null = null;
  readonly #options: ConnectorOptions;
  readonly #log: ThrottledLog;
  readonly #socketLog: ThrottledLog;
  /** The latest check by server address. A socket that has not been checked may be used. */
  readonly #sockets = new Map<string, SocketCheck>();

  constructor(options: ConnectorOptions) {
    this.#options = options;
    this.#log = new ThrottledLog(options.logger, 'cannot connect with TLS');
    this.#socketLog = new ThrottledLog(
      options.logger,
      "cannot use a Redis server's Unix socket, trying its address; if the server is running, compare its unixsocket and unixsocketperm with backend_socket_path",
    );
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
    const socketPath = options.isOwnServer ? this.#getSocketPath(address) : undefined;
    return new RedisControlClient({
      // `fallbackAddress` is tried if `address` refuses the connection, or if the Unix socket fails.
      ...(options.isDirect ? { address, fallbackAddress: null } : this.#resolve(address)),
      ...(socketPath !== undefined && { fallbackAddress: address }),
      socketPath,
      mayUseSocket:
        socketPath === undefined ? undefined : () => this.#checkSocket(options, socketPath),
      connectTimeoutMs,
      commandTimeoutMs,
      // Unused, but `satisfies` demands every option, so that a new one is not forgotten.
      serve: undefined,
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

  /** Like `getTransferEndpoint`, but prefers the Unix socket of one of the proxy's own servers. */
  getOwnTransferEndpoint(address: NodeAddress): TransferEndpoint {
    const socketPath = this.#findSocket(address);
    const endpoint = this.getTransferEndpoint(address);
    return socketPath === undefined ? endpoint : { ...endpoint, socketPath, tls: null };
  }

  /** Returns the target for a connection of the data path to another proxy, or to one of this proxy's own servers. */
  getTarget(address: NodeAddress, timeoutMs: number): ConnectTarget {
    const path = this.#findSocket(address);
    if (path !== undefined) return { address: { path }, timeoutMs, tls: null };
    return this.getRemoteTarget(address, timeoutMs);
  }

  /** Like `getTarget`, but never a Unix socket. For another proxy's server, that would lead to one of our own. */
  getRemoteTarget(address: NodeAddress, timeoutMs: number): ConnectTarget {
    const host = getAddressHost(address);
    const isDirect = this.#options.peers?.forwardsToClusterPort === true;
    const port = getAddressPort(isDirect ? address : this.#resolve(address).address);
    const { tls: options } = this.#options;
    const onError = (error: Error): void => this.#report(address, error);
    return { address: { host, port }, timeoutMs, tls: options && { options, onError } };
  }

  recordSocketCheck(check: SocketCheck): void {
    this.#sockets.set(check.address, check);
    this.onSocketCheck?.(check);
  }

  #getSocketPath(address: string): string | undefined {
    return this.#options.socketPath
      ?.replaceAll('{host}', getAddressHost(address))
      .replaceAll('{port}', `${getAddressPort(address)}`);
  }

  /** Resolves to `false` if the socket does not lead to the process at the address. Never rejects. */
  async #checkSocket(options: ControlClientOptions, path: string): Promise<boolean> {
    const { address, clock, connectTimeoutMs } = options;
    const { tls, credentials, logger } = this.#options;
    const readInfo = async (socketPath?: string): Promise<ControlResult> => {
      const timeouts = { clock, connectTimeoutMs, commandTimeoutMs: connectTimeoutMs };
      const client = new RedisControlClient({ address, socketPath, tls, credentials, ...timeouts });
      const reply = await client.call(['INFO', 'server']);
      client.destroy();
      return reply;
    };
    let reply = await readInfo(path);
    // The socket refuses connections although the server replies at its address.
    if (isRefused(reply) && (await readInfo()).ok) {
      // The server may have started between the two reads.
      reply = await readInfo(path);
      if (isRefused(reply)) {
        this.recordSocketCheck({ address, runId: null, isSame: false });
        this.#socketLog.warn(address, { address, error: 'nothing listens on it' });
      }
    }
    const runId = findRunId(reply);
    // Compare with the address only if this process has not been checked before.
    if (runId !== undefined && runId !== this.#sockets.get(address)?.runId) {
      const expected = findRunId(await readInfo());
      // A server that restarts between the two reads differs too, but the next check then sees a new run ID.
      const isSame = runId === expected;
      this.recordSocketCheck({ address, runId: expected === undefined ? null : runId, isSame });
      if (expected === undefined) this.#socketLog.warn(address, { address, error: UNCONFIRMED });
      else if (!isSame) logger.error({ address, path }, FOREIGN_SOCKET);
    }
    return this.#sockets.get(address)?.isSame !== false;
  }

  /** Returns the path of a server's Unix socket if it exists and this process may connect to it. */
  #findSocket(address: NodeAddress): string | undefined {
    if (this.#sockets.get(address)?.isSame === false) return undefined;
    const path = this.#getSocketPath(address);
    try {
      if (path !== undefined) accessSync(path, constants.W_OK);
      return path;
    } catch (error) {
      this.#socketLog.warn(address, { address, error: getErrorMessage(error) });
      return undefined;
    }
  }

  /** Returns where control connections go: to the control port of a proxy, or to a server's own address. */
  #resolve(address: string): ControlTarget {
    const { peers } = this.#options;
    return peers
      ? getControlTarget(address, peers.hasControlPassword)
      : { address, fallbackAddress: null };
  }

  /** Logs a TLS error. Network errors are left to the callers, which report them as outages. */
  #report(address: string, error: NodeJS.ErrnoException): void {
    if (!this.usesTls || error.syscall !== undefined || error.code === 'ETIMEDOUT') return;
    this.#log.warn(address, { address, code: error.code ?? null, error: error.message.trim() });
  }
}

function isRefused(reply: ControlResult): boolean {
  return !reply.ok && reply.code === 'CONNECT_REFUSED';
}

function findRunId(reply: ControlResult): string | undefined {
  return reply.ok ? findInfoField(getReplyText(reply.value) ?? '', 'run_id') : undefined;
}
