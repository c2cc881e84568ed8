import type { EventEmitter } from 'node:events';
import type { ProxyMeta } from '@undermoon/cluster-meta';
import type { ClientInfo } from './client-info.ts';

/** The events of a `ProxyServer`, with the arguments of their listeners. */
export interface ProxyEvents<Data = unknown> {
  /** A client has connected. It has not run a command yet. */
  clientConnect: [client: ClientInfo<Data>];
  /** A client has disconnected, or the proxy has closed its connection. */
  clientClose: [client: ClientInfo<Data>];
  /**
   * The proxy has been destroyed because one of its worker threads died. `close` follows. As with every
   * `EventEmitter`, an error without a listener is an uncaught exception.
   */
  error: [error: Error];
  /** All ports, connections and threads are closed. This is the last event. */
  close: [];
}

/**
 * A proxy, created by `createProxyServer`.
 * @typeParam Data The type of the application data that a grant attaches to a client.
 */
export interface ProxyServer<Data = unknown>
  extends EventEmitter<ProxyEvents<Data>>, AsyncDisposable {
  /**
   * Starts the proxy and opens its ports. It is also required with `address: null`.
   * @throws ProxyError CANNOT_LISTEN or CLOSED.
   */
  listen(): Promise<this>;
  /**
   * The main port as "host:port". If port 0 was requested, it contains the assigned port after `listen`.
   * @throws ProxyError NOT_LISTENING if the `address` option is `null`.
   */
  readonly address: string;
  /**
   * A URL for clients of the main port, such as `redis://127.0.0.1:6380`, without credentials. The scheme is
   * `rediss` if the TLS mode is `prefer` or `require`. A wildcard host is replaced with the loopback address.
   * @throws ProxyError NOT_LISTENING before `listen` has resolved, or if the `address` option is `null`.
   */
  readonly url: string;
  /** The address of the standalone port, or `null` if it is disabled. */
  readonly standaloneAddress: string | null;
  /** The address of the replica port, or `null` if it is disabled. */
  readonly replicaAddress: string | null;
  /** The number of connected clients. */
  readonly clientCount: number;
  /** The epoch of the routing metadata, or 0 if none has been received. */
  readonly epoch: number;
  /**
   * Installs metadata as a coordinator does over UMCTL: first the replication roles, then the routing. Intended for
   * programs that manage clusters themselves. The call is synchronous, so unlike UMCTL it blocks the data path for
   * a few milliseconds if there are thousands of slot ranges.
   * @throws ProxyError METADATA_REJECTED (stale epoch, or servers on another host) or CLOSED. The routing is then
   * unchanged, but the roles may already have been updated.
   */
  setMetadata(meta: ProxyMeta, options?: { force?: boolean }): void;
  /**
   * Shuts down gracefully: stops accepting connections, replies to the commands already received, then closes all
   * connections. Connections still busy after `drainTimeoutMs` (default 5000) are destroyed. Afterwards nothing of
   * the proxy keeps the process alive. Idempotent. `await using` calls it too.
   */
  close(options?: { drainTimeoutMs?: number }): Promise<void>;
  /** Closes all connections immediately. Idempotent. */
  destroy(reason?: Error): void;
}
