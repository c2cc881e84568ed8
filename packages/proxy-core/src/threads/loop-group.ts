import type { ClusterUser } from '@undermoon/cluster-meta';
import type { DrainScope, PortKind } from '../routing/connection-label.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import type {
  LoopCallback,
  LoopKind,
  LoopRequest,
  LoopResponse,
} from '../event-loop/loop-request.ts';
import { CONTROL_CONNECTIONS, type LoopCounters } from '../stats/loop-counters.ts';
import type { TrafficCounters } from '../stats/traffic-counters.ts';
import type { LoopBroadcaster } from './loop-broadcaster.ts';
import type { LoopThread } from './loop-thread.ts';
import type { ServingLoop } from '../serving/serving-loop.ts';
import { TableBarrier, type TableBarrierParts } from './table-barrier.ts';
import { HandedStream } from '../sockets/duplex-transport.ts';
import type { AcceptedConnection } from '../sockets/transport.ts';
import {
  type BackendStats,
  type DedicatedStats,
  type PubsubStats,
  addCounts,
  mergeBackends,
} from '../stats/proxy-stats.ts';

interface LoopGroupParts extends TableBarrierParts {
  readonly counters: LoopCounters;
  readonly broadcaster: LoopBroadcaster;
  /** True if new connections may start with a TLS handshake. */
  readonly acceptsTls: boolean;
}

/**
 * The event loops of one proxy. This runs on the first one, the control loop, which accepts clients and makes all
 * decisions. Every other loop runs in a worker thread. Without threads, all calls go directly to the control loop.
 */
export class LoopGroup {
  /** The control loop, which serves clients too. */
  readonly #own: ServingLoop;
  #threads: readonly LoopThread[];
  readonly #counters: LoopCounters;
  readonly #barrier: TableBarrier;
  readonly #broadcaster: LoopBroadcaster;
  readonly #acceptsTls: boolean;

  constructor(parts: LoopGroupParts) {
    this.#own = parts.own;
    this.#threads = parts.threads;
    this.#counters = parts.counters;
    this.#barrier = new TableBarrier(parts);
    this.#broadcaster = parts.broadcaster;
    this.#broadcaster.setLocalHandler(parts.own.requestHandler);
    this.#acceptsTls = parts.acceptsTls;
  }

  get clientCount(): number {
    // A worker thread updates its two counters one after the other.
    return Math.max(0, this.connectionCount - this.#counters.total(CONTROL_CONNECTIONS));
  }

  /** The number of clients and control connections. */
  get connectionCount(): number {
    return this.clientCounts().reduce((sum, count) => sum + count, 0);
  }

  /** Returns the number of clients and control connections on each event loop. */
  clientCounts(): readonly number[] {
    return [this.#own, ...this.#threads].map((loop) => loop.clientCount);
  }

  /** Assigns a new connection to one of the event loops, which serves it until it closes. */
  accept(connection: AcceptedConnection, port: PortKind, id: number): void {
    // A stream from `ProxyServer.handle` is a JavaScript object, which cannot move to another thread.
    const thread = connection instanceof HandedStream ? null : this.#chooseThread();
    if (thread === null) this.#own.accept(connection, port, id);
    else thread.serve(connection, port, id);
  }

  /** Returns the thread with the fewest clients, or `null` if the control loop has no more than that. */
  #chooseThread(): LoopThread | null {
    let chosen: LoopThread | null = null;
    // TLS handshakes must not delay the control plane.
    let fewest = this.#acceptsTls ? Infinity : this.#own.clientCount;
    for (const thread of this.#threads) {
      const { clientCount } = thread;
      if (clientCount >= fewest) continue;
      chosen = thread;
      fewest = clientCount;
    }
    return chosen;
  }

  rejectClient(connection: AcceptedConnection): void {
    this.#own.rejectClient(connection);
  }

  /**
   * Replaces the routing table. With a single event loop this is immediate. With several, it happens once none of
   * them routes by the old table.
   */
  useTable(table: RoutingTable): void {
    if (this.#threads.length === 0) this.#own.useTable(table);
    else this.#barrier.change(table);
  }

  /** Sets the first routing table, before any client is accepted, so that no client sees a loop without servers. */
  useFirstTable(table: RoutingTable): void {
    this.#barrier.begin(table);
  }

  /**
   * Replaces the ACL users, and resolves when every event loop has them. Every loop gets them before its next chunk of
   * input, and before any routing table that is set after this call. `realm` names their origin; logins from another
   * origin are verified again.
   */
  installUsers(users: readonly ClusterUser[], realm: string | null): Promise<void> {
    this.#own.users.install(users, realm);
    const shared = this.#own.users.share();
    this.#barrier.broadcast((number) => ({ kind: 'users', number, users: shared, realm }));
    // This request does nothing, but a thread responds only after it has handled the message above.
    return new Promise((resolve) => this.query({ kind: 'settle', server: null }, () => resolve()));
  }

  /** Called when a thread confirms that it has blocked the slots that the next routing table changes. */
  onBlocked(thread: LoopThread, generation: number): void {
    this.#barrier.onBlocked(thread.index, generation);
  }

  onBroadcast(thread: LoopThread, requestId: number, request: LoopRequest): void {
    this.#broadcaster.onBroadcast(thread, requestId, request);
  }

  onResponse(number: number, response: LoopResponse): void {
    this.#broadcaster.onResponse(number, response);
  }

  backendStats(): readonly BackendStats[] {
    const own = this.#own.backendStats();
    return this.#threads.length === 0
      ? own
      : mergeBackends([own, ...this.#threads.map(({ stats }) => stats.backends)]);
  }

  traffic(): readonly TrafficCounters[] {
    return [this.#own.traffic, ...this.#threads.flatMap(({ stats }) => stats.traffic ?? [])];
  }

  dedicatedStats(): DedicatedStats {
    const own = this.#own.dedicatedStats();
    return this.#threads.reduce((sum, { stats }) => addCounts(sum, stats.dedicated), own);
  }

  pubsubStats(): PubsubStats {
    const own = this.#own.pubsubStats();
    return this.#threads.reduce((sum, { stats }) => addCounts(sum, stats.pubsub), own);
  }

  /** Sends a request to every event loop, and calls back with their merged response. */
  query<Kind extends LoopKind>(
    request: LoopRequest<Kind>,
    callback: LoopCallback<Kind> = () => undefined,
  ): void {
    const all = this.#threads.length === 0 ? this.#own.requestHandler : this.#broadcaster;
    all.query(request, callback);
  }

  /**
   * Closes connections between two requests, waiting at most `graceMs`. The scope 'clients' spares the control port.
   */
  endClients(scope: DrainScope, graceMs: number): void {
    this.#own.endClients(scope, graceMs);
    for (const thread of this.#threads) thread.send({ kind: 'drain', scope, graceMs });
  }

  /** Destroys the remaining clients, and resolves when the worker threads have closed their plugins. */
  async stopServing(): Promise<void> {
    this.#own.destroyClients('clients');
    await Promise.all(this.#threads.map((thread) => thread.closePlugins()));
  }

  /** Closes all loops. Resolves when the threads have exited. */
  async destroy(): Promise<void> {
    this.#barrier.destroy();
    this.#own.destroy();
    const threads = this.#threads;
    this.#threads = [];
    await Promise.all(threads.map((thread) => thread.end()));
  }
}
