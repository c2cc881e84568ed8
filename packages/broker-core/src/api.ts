import type { EventEmitter } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { MetaSnapshot, TimelineEvent, TimelineEventKind } from '@undermoon/broker-api';
import type { BrokerClient } from '@undermoon/broker-api/client';
import type { ReadyOptions } from './jobs/wait-until-ready.ts';

/**
 * A broker emits each event that it adds to the timeline under its `kind`, after it is stored. A listener that throws or
 * rejects is logged, and affects neither the broker nor other listeners.
 */
export type BrokerEvents = Record<TimelineEventKind, [event: TimelineEvent]>;

/** A metadata broker. It serves its HTTP API on its own port after `listen()`, or through `handler` after `start()`. */
export interface Broker extends EventEmitter<BrokerEvents>, AsyncDisposable {
  /** The address for `listen()`, as `host:port`. After `listen()` it has the bound port. */
  readonly address: string;
  /** `address` as a URL for clients, including `basePath`. It does not apply to a broker that is only mounted. */
  readonly url: string;
  /** The `host:port` of the metrics port with the bound port, or `null` before startup or without that option. */
  readonly metricsAddress: string | null;
  /**
   * A request listener for node:http, Express and other frameworks, to be mounted under `basePath`. It responds to
   * every request that it gets: with 503 NOT_RUNNING before startup and after `close()`, and with 403 FORBIDDEN if the
   * broker has neither `token` nor `authorize`.
   */
  readonly handler: (request: IncomingMessage, response: ServerResponse) => void;
  /**
   * Calls the API in this process, with the role `admin`. It needs no port and no closing. With etcd
   * storage, the broker needs a `token` to forward its changes to the leader, unless the leader admits any caller.
   * Reading it before startup throws NOT_RUNNING.
   */
  readonly client: BrokerClient;
  /**
   * Loads the stored state and starts serving through `handler` and `client`, without opening a port. Call either
   * this or `listen()`, once. Rejects with STORE_DAMAGED, STORE_LOCKED, STORE_TOO_NEW, STORE_UNREADABLE or
   * INVALID_OPTION, and leaves
   * nothing open in that case.
   */
  start(): Promise<this>;
  /** Like `start()`, but also listens on `address`. It can also reject with LISTEN_FAILED. */
  listen(): Promise<this>;
  /**
   * Shuts down gracefully. `/readyz` fails immediately, and new requests are rejected after `shutdownDelayMs`.
   * Requests in flight may finish before the storage is closed. Their connections are destroyed after a total of
   * `drainTimeoutMs` (default 10,000). The server that `handler` is mounted in stays open. Idempotent.
   */
  close(options?: { readonly drainTimeoutMs?: number }): Promise<void>;
  /** Destroys all connections and rejects queued mutations. Resolves once the storage is closed. Idempotent. */
  destroy(reason?: Error): Promise<void>;
  /** Returns an immutable snapshot of the current state. Throws NOT_RUNNING before startup. */
  state(): MetaSnapshot;
  /**
   * Resolves once a cluster is served and in sync: its proxies have the current metadata, every master is serving,
   * every shard has all its replicas in sync, and no scaling or slot migration is in progress. It needs a running
   * coordinator. Rejects with NOT_READY and the reason after `timeoutMs`, or with CLUSTER_NOT_FOUND, NOT_RUNNING or
   * INVALID_OPTION.
   */
  waitUntilReady(cluster: string, options?: ReadyOptions): Promise<void>;
}
