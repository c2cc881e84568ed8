import { openApiDocument, type MetaStore } from '@undermoon/broker-api';
import type { FastifyInstance } from 'fastify';
import type { ApplyContext } from './core/state/command.ts';
import { emptyStore, type StoreState } from './core/state/model.ts';
import { storeViolations } from './core/state/invariants.ts';
import { BrokerError, getErrorCode } from './errors.ts';
import { resolveOptions, type BrokerOptions, type ResolvedBrokerOptions } from './options.ts';
import { AuditLog } from './store/audit-log.ts';
import { DocumentCache } from './store/document-cache.ts';
import { JsonDocument } from './store/document.ts';
import { createHttpServer } from './http/http-server.ts';
import { Forwarding } from './http/forward-to-leader.ts';
import { BrokerMetrics } from './store/metrics.ts';
import type { Mutation } from './store/mutation.ts';
import { isShared, type MetaStorage } from './persistence/meta-storage.ts';
import { ReporterRegistry } from './store/reporter-registry.ts';
import { Replicator } from './store/standby-push.ts';
import { RoleRecovery } from './store/role-recovery.ts';
import { ScaleJobs } from './store/scale-jobs.ts';
import { StoreRunner } from './store/store-runner.ts';
import { WatchHub } from './store/watch-hub.ts';

/** A metadata broker: the store and its HTTP server. */
export interface Broker {
  /** The listen address as `host:port`. After `listen()` it has the bound port. */
  readonly address: string;
  /**
   * Loads the stored state and starts serving. Can be called only once. Rejects with STORE_DAMAGED, STORE_LOCKED,
   * STORE_UNREADABLE or LISTEN_FAILED, and leaves nothing open in that case.
   */
  listen(): Promise<void>;
  /**
   * Shuts down gracefully. `/readyz` fails immediately, and new requests are rejected after `shutdownDelayMs`.
   * Requests in flight may finish before the storage is closed. Remaining connections are destroyed after a total
   * of `drainTimeoutMs` (default 10,000). Idempotent.
   */
  close(options?: { readonly drainTimeoutMs?: number }): Promise<void>;
  /** Destroys all connections and rejects queued mutations. Resolves once the storage is closed. Idempotent. */
  destroy(reason?: Error): Promise<void>;
  /** Returns an immutable snapshot of the current state. Throws NOT_RUNNING before `listen()`. */
  state(): MetaStore;
}

/** Creates a broker. Nothing is opened until `listen()`. Throws INVALID_OPTION naming the invalid option. */
export function createBroker(options: BrokerOptions = {}): Broker {
  return new HttpBroker(resolveOptions(options));
}

interface Components {
  readonly app: FastifyInstance;
  readonly runner: StoreRunner;
  readonly replicator: Replicator;
  readonly metrics: BrokerMetrics;
  readonly audit: AuditLog;
  readonly forwarding: Forwarding | null;
  readonly recovery: RoleRecovery;
}

const DRAIN_TIMEOUT_MS = 10_000;

class HttpBroker implements Broker {
  readonly #options: ResolvedBrokerOptions;
  #isStarted = false;
  #running: Components | null = null;
  #stopping: Promise<void> | null = null;
  #isDestroyed = false;
  #endDelay: () => void = () => undefined;
  #port: number;

  constructor(options: ResolvedBrokerOptions) {
    this.#options = options;
    this.#port = options.port;
  }

  get address(): string {
    const { host } = this.#options;
    return `${host.includes(':') ? `[${host}]` : host}:${this.#port}`;
  }

  get #advertisedAddress(): string {
    return this.#options.advertiseAddress ?? this.address;
  }

  state(): MetaStore {
    if (this.#running === null) throw new BrokerError('NOT_RUNNING', 'the broker is not running');
    return this.#running.runner.state;
  }

  async listen(): Promise<void> {
    if (this.#isStarted) throw new BrokerError('NOT_RUNNING', 'a broker can only be started once');
    this.#isStarted = true;
    const { storage, logger, port, tls } = this.#options;
    // For `localhost`, Fastify opens a server per address, and only the first would apply the TLS mode.
    const isAmbiguous = tls.mode !== 'disabled' && this.#options.host === 'localhost';
    const host = isAmbiguous ? '127.0.0.1' : this.#options.host;
    const running = await this.#build();
    // Check for stale metadata before listening, or proxies could receive outdated roles.
    if (running.runner.isWriter) await running.recovery.start();
    try {
      await running.app.listen({ host, port });
    } catch (cause) {
      await stop(running, storage);
      const message = `cannot listen on ${this.address}: ${getErrorCode(cause)}`;
      throw new BrokerError('LISTEN_FAILED', message, { cause });
    }
    if (this.#stopping !== null) {
      await stop(running, storage);
      throw new BrokerError('NOT_RUNNING', 'the broker was stopped during startup');
    }
    const address = running.app.server.address();
    if (address !== null && typeof address === 'object') this.#port = address.port;
    this.#running = running;
    running.replicator.start();
    running.metrics.start();
    if (isShared(storage)) storage.announce(`http://${this.#advertisedAddress}`);
    logger.info({ address: this.address, epoch: running.runner.state.globalEpoch }, 'broker ready');
  }

  close(options: { readonly drainTimeoutMs?: number } = {}): Promise<void> {
    this.#stopping ??= this.#close(options.drainTimeoutMs ?? DRAIN_TIMEOUT_MS);
    return this.#stopping;
  }

  async destroy(reason: Error = new Error('the broker was destroyed')): Promise<void> {
    this.#isDestroyed = true;
    this.#endDelay();
    this.#running?.app.server.closeAllConnections();
    await this.#running?.runner.abort(reason);
    // Nothing is in flight any more, so a close() that is already running finishes immediately.
    await this.close({ drainTimeoutMs: 0 });
  }

  async #close(drainTimeoutMs: number): Promise<void> {
    const running = this.#running;
    this.#isStarted = true;
    if (running === null) {
      // Abort a listen() that is still waiting for the storage.
      if (isShared(this.#options.storage)) await this.#options.storage.close();
      return;
    }
    const { app } = running;
    const cancelForceClose = this.#options.clock.after(drainTimeoutMs, () => {
      app.server.closeAllConnections();
    });
    await this.#awaitShutdownDelay(Math.min(this.#options.shutdownDelayMs, drainTimeoutMs));
    await stop(running, this.#options.storage);
    cancelForceClose();
  }

  // Keep serving while `/readyz` fails, so that load balancers have time to remove this broker.
  async #awaitShutdownDelay(delayMs: number): Promise<void> {
    if (delayMs === 0 || this.#isDestroyed) return;
    await new Promise<void>((resolve) => {
      const cancel = this.#options.clock.after(delayMs, resolve);
      this.#endDelay = () => {
        cancel();
        resolve();
      };
    });
  }

  async #load(): Promise<StoreState> {
    const { storage, enableOrderedProxy, logger } = this.#options;
    const state = await storage.load();
    if (state === null) return emptyStore(enableOrderedProxy);
    const [violation] = storeViolations(state);
    if (violation !== undefined) {
      await storage.close();
      throw new BrokerError('STORE_DAMAGED', `the stored state is inconsistent: ${violation}`);
    }
    if (state.enableOrderedProxy !== enableOrderedProxy) {
      const stored = state.enableOrderedProxy;
      logger.warn({ stored }, 'ignoring the enableOrderedProxy option; using the stored value');
    }
    return state;
  }

  async #build(): Promise<Components> {
    const options = this.#options;
    const { storage, clock, auditEntriesMax, auditFile } = options;
    const initial = await this.#load();
    const audit = new AuditLog({ clock, entriesMax: auditEntriesMax, file: auditFile });
    try {
      await audit.open();
    } catch (error) {
      await storage.close();
      throw error;
    }
    return this.#wire(initial, audit);
  }

  #wire(initial: StoreState, audit: AuditLog): Components {
    const options = this.#options;
    const { storage, logger, clock, queueLengthMax } = options;
    const reporters = new ReporterRegistry(clock);
    const applyContext = (): ApplyContext => createApplyContext(options, reporters);
    const hub = new WatchHub(initial, {
      historyMax: options.watchHistoryMax,
      namesMax: options.watchNamesMax,
      watchersMax: options.watchersMax,
      clock,
    });
    const metrics = new BrokerMetrics({
      state: () => runner.state,
      queueLength: () => runner.queueLength,
      watcherCount: () => hub.watcherCount,
      connectionCount: () => countConnections(app),
      isWriter: () => runner.isWriter,
      certificateExpiresAt: () => options.tls.expiresAt,
      hasDifferingRoles: () => recovery.differences !== null,
    });
    const onMutation = (mutation: Mutation): void => {
      metrics.observeMutation(mutation);
      audit.add(mutation);
    };
    const runner: StoreRunner = new StoreRunner({
      initial,
      storage,
      logger,
      queueLengthMax,
      context: applyContext,
      findBlocker: (command) => recovery.findBlocker(command),
      onCommitted: (before, after) => hub.publish(before, after),
      aroundSave: (save) => metrics.timeSave(save),
      onMutation,
    });
    const recovery: RoleRecovery = new RoleRecovery({ ...options, runner });
    const replicator = createReplicator(options, runner);
    const cache = new DocumentCache(options.migrationLimit, options.cacheBytesMax);
    const scaleJobs = new ScaleJobs({
      runner,
      clock,
      fetchEpoch: options.fetchEpoch,
      syncTimeoutMs: options.scaleSyncTimeoutMs,
    });
    const apiDocument = new JsonDocument(openApiDocument());
    const context = {
      options,
      runner,
      cache,
      replicator,
      scaleJobs,
      reporters,
      recovery,
      metrics,
      audit,
      apiDocument,
      applyContext,
      onMutation,
      getAdvertisedAddress: () => this.#advertisedAddress,
      isStopping: () => this.#stopping !== null,
    };
    const app: FastifyInstance = createHttpServer(context, hub);
    app.addHook('preClose', async () => scaleJobs.stop());
    this.#closeConnectionsWhenClosing(app);
    const forwarding = this.#installForwarding(app);
    return { app, runner, replicator, metrics, audit, recovery, forwarding };
  }

  #installForwarding(app: FastifyInstance): Forwarding | null {
    const { storage, dumpBytesMax, ...options } = this.#options;
    if (!isShared(storage)) return null;
    const forwarding = new Forwarding({ ...options, storage, responseBytesMax: dumpBytesMax });
    forwarding.install(app);
    return forwarding;
  }

  // Otherwise a keep-alive connection would keep the server open.
  #closeConnectionsWhenClosing(app: FastifyInstance): void {
    app.addHook('onSend', async (_request, reply) => {
      if (this.#stopping !== null) reply.header('connection', 'close');
    });
  }
}

function createReplicator(options: ResolvedBrokerOptions, runner: StoreRunner): Replicator {
  return new Replicator(options.replicaAddresses, {
    // Brokers that share a storage do not need to replicate to each other.
    intervalSeconds: isShared(options.storage) ? 0 : options.syncMetaInterval,
    timeoutMs: options.syncMetaTimeoutMs,
    token: options.token,
    tls: options.tls,
    clock: options.clock,
    logger: options.logger,
    state: () => runner.state,
  });
}

function createApplyContext(
  options: ResolvedBrokerOptions,
  registry: ReporterRegistry,
): ApplyContext {
  const { failureQuorum } = options;
  const reporters = registry.listActive();
  return {
    nowSeconds: Math.floor(options.clock.now() / 1000),
    failureTtlSeconds: options.failureTtl,
    failureQuorum: failureQuorum ?? Math.floor(reporters.length / 2) + 1,
    reporters: failureQuorum === null ? reporters : null,
    defaultClusterConfig: options.clusterConfig,
    migrationLimit: options.migrationLimit,
    hostMigrationLimit: options.hostMigrationLimit,
  };
}

async function stop(running: Components, storage: MetaStorage): Promise<void> {
  const { app, runner, replicator, metrics, audit, forwarding, recovery } = running;
  replicator.stop();
  recovery.stop();
  await app.close();
  await runner.drain();
  metrics.stop();
  await forwarding?.close();
  await audit.close();
  await storage.close();
}

function countConnections(app: FastifyInstance): Promise<number> {
  return new Promise((resolve) => {
    app.server.getConnections((_error, count) => resolve(count));
  });
}
