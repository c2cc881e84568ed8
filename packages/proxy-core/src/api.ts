import type { EventEmitter } from 'node:events';
import type { KeyReport } from '@undermoon/cluster-meta';
import type { ClientInfo } from './client-info.ts';
import type { Duplex } from 'node:stream';
import type { ProxyMetadata } from './control/set-metadata.ts';
import type { HandleOptions } from './options/handle-options.ts';
import type { ProxyStats } from './stats/stats-snapshot.ts';

/**
 * The events of a `ProxyServer`, with the arguments of their listeners. Listeners run on the thread that created the
 * proxy, after the fact, so they cannot prevent anything. An exception from a listener is an uncaught exception, and
 * leaves the proxy intact.
 */
export interface ProxyEvents<Data = unknown> {
  /**
   * A client, a coordinator or another proxy has connected. With several threads, `client` is a snapshot, so match
   * it with that of `clientClose` by `id`.
   */
  clientConnect: [client: ClientInfo<Data>];
  /** A connection has closed. Emitted once for each that was opened while either client event had a listener. */
  clientClose: [client: ClientInfo<Data>];
  /** The proxy has connected to a backend for the first time, or again after `backendDown`. */
  backendUp: [backend: { readonly address: string }];
  /**
   * The proxy has no connection to a backend and has failed to open one. It connects only when it has commands to
   * send, so this is not a health check. The state is sampled every 100 ms.
   */
  backendDown: [backend: { readonly address: string }];
  /** The proxy has accepted new metadata or has learned a new upstream topology. */
  routingChange: [routing: { readonly epoch: number }];
  /**
   * The proxy has been destroyed because one of its worker threads died, or the `setup` of a plugin failed after
   * `listen`. `close` follows. As with every `EventEmitter`, an error without a listener is an uncaught exception.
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
   * @throws ProxyError LISTEN_FAILED or CLOSED.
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
   * It has the database of the upstream URL, if that is not 0.
   * @throws ProxyError NOT_LISTENING before `listen` has resolved, or if the `address` option is `null`.
   */
  readonly url: string;
  /**
   * The address of the control port after `listen`, on which brokers, coordinators and other proxies connect. Its port
   * is 10,000 above that of `address` (below, if that is over 55535). `null` with `upstream` or `address: null`.
   */
  readonly controlAddress: string | null;
  /** The address of the standalone port, or `null` if it is disabled. */
  readonly standaloneAddress: string | null;
  /** The address of the replica port, or `null` if it is disabled. */
  readonly replicaAddress: string | null;
  /** The address of the Sentinel port, or `null` if it is disabled. */
  readonly sentinelAddress: string | null;
  /** The address of the reader port, or `null` if it is disabled. */
  readonly readerAddress: string | null;
  /** The address of the single-node port, or `null` if it is disabled. */
  readonly singleNodeAddress: string | null;
  /** The address of the metrics port after `listen`, or `null` if it is disabled. */
  readonly metricsAddress: string | null;
  /** The number of connected clients, without the connections to the control port. */
  readonly clientCount: number;
  /**
   * Whether a new client must log in before it can run commands, for example with `password` or the upstream's login.
   */
  readonly requiresLogin: boolean;
  /** The epoch of the routing metadata, or 0 if none has been received. */
  readonly epoch: number;
  /**
   * Installs metadata as a coordinator does over UMCTL: first the replication roles, then the routing. Intended for
   * programs that manage clusters themselves. The call is synchronous, so unlike UMCTL it blocks the data path for
   * a few milliseconds if there are thousands of slot ranges.
   * @throws ProxyError METADATA_REJECTED (an invalid field, a stale epoch, or servers on another host), NOT_LISTENING
   * or CLOSED. The routing is then unchanged, but the roles may already have been updated.
   */
  setMetadata(metadata: ProxyMetadata, options?: { force?: boolean }): void;
  /**
   * Serves a client on a stream that carries RESP, such as a TLS socket, a WebSocket stream or one end of an
   * in-memory pair. The proxy owns the stream from then on: it handles its errors, and ends or destroys it.
   * Passwords, plugins and limits apply as on a port; TLS options and protected mode do not. The client stays on the
   * main thread. If the proxy is closing or closed, the stream is destroyed.
   * @throws ProxyError INVALID_OPTION, or NOT_LISTENING before `listen` has resolved. The stream is then untouched.
   */
  handle(stream: Duplex, options?: HandleOptions<Data>): void;
  /**
   * Returns the proxy's statistics without querying any server. The gauges of worker threads can be 100 ms old, and
   * the figures of the servers about a second. `formatProxyMetrics` turns the result into Prometheus metrics.
   */
  stats(): ProxyStats;
  /**
   * Returns this proxy's hot keys, slot heat, and traffic by user and by key prefix, from the samples of the last 10
   * seconds on all threads. See docs/operations/monitoring.md#hot-keys-and-slow-commands.
   * @throws ProxyError INVALID_OPTION, NOT_LISTENING, CLOSED or SCAN_FAILED.
   */
  keyStats(options?: KeyStatsOptions): Promise<KeyReport>;
  /**
   * Shuts down gracefully: stops accepting connections, gives each client up to a second to finish its command or
   * transaction (100 ms for a pipeline), and closes it after its replies.
   * Connections still busy after `drainTimeoutMs` (default 5000) are destroyed. Then it waits for
   * the `close` hooks of plugins. Afterwards nothing of the proxy keeps the process alive. Idempotent.
   * `await using` calls it too.
   */
  close(options?: { drainTimeoutMs?: number }): Promise<void>;
  /** Closes all connections immediately. Idempotent. */
  destroy(reason?: Error): void;
}

/** The options of `ProxyServer.keyStats`. */
export interface KeyStatsOptions {
  /** Set it to false to leave out key names and prefixes. Default: true. */
  readonly includeNames?: boolean | undefined;
  /**
   * Scans the local masters for at most this many milliseconds (up to 60,000), to report big keys and memory by prefix
   * and by user. It needs `includeNames`. Default: 0, no scan.
   */
  readonly scanMs?: number | undefined;
}
