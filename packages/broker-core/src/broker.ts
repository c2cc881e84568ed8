import { EventEmitter } from 'node:events';
import {
  openApiDocument,
  type BrokerMonitor,
  type MetaSnapshot,
  type TimelineEvent,
} from '@undermoon/broker-api';
import { joinHostPort, type ClusterName } from '@undermoon/cluster-meta';
import type { BrokerClient } from '@undermoon/broker-api/client';
import { toBrokerUrl } from '@undermoon/broker-api/internal';
import type { FastifyInstance } from 'fastify';
import { getErrorCode, isInstance, sleep } from '@undermoon/runtime';
import { toListenHost } from '@undermoon/runtime/node';
import type { Broker, BrokerEvents } from './api.ts';
import type { ApplyContext } from './core/state/command.ts';
import { emptyStore, type StoreState } from './core/state/model.ts';
import { storeViolations } from './core/state/invariants.ts';
import { BrokerError, validator } from './errors.ts';
import {
  resolveOptions,
  type BrokerOptions,
  type CheckedBrokerOptions,
  type ResolvedBrokerOptions,
} from './options.ts';
import type * as Server from './server-entry.ts';
import { waitUntilReady, type ReadyOptions } from './jobs/wait-until-ready.ts';
import { AuditLog } from './store/audit-log.ts';
import { DocumentCache } from './store/document-cache.ts';
import { JsonDocument } from './store/document.ts';
import { isAuthenticating } from './http/access-policy.ts';
import { Mount } from './http/mount.ts';
import type { BrokerStats } from './metrics/metric-definitions.ts';
import type { Mutation } from './store/mutation.ts';
import { isShared } from './persistence/meta-storage.ts';
import { ClientPortLoop } from './jobs/client-port-loop.ts';
import { MemberWatch, toOwnMember } from './surveys/member-watch.ts';
import { ReporterRegistry } from './surveys/reporter-registry.ts';
import { createRevisionCounter } from './http/revision-counter.ts';
import { RoleRecovery } from './jobs/role-recovery.ts';
import { checkSupport } from './surveys/server-support.ts';
import { ReconcileLoop } from './jobs/reconcile-loop.ts';
import { ScaleJobs } from './jobs/scale-jobs.ts';
import { SpareSurvey } from './surveys/spare-survey.ts';
import { StoreRunner } from './store/store-runner.ts';
import { WatchHub } from './store/watch-hub.ts';
import { PrefixLoop } from './jobs/prefix-loop.ts';

/** Creates a broker. Nothing is opened until `start()` or `listen()`. Throws INVALID_OPTION naming the invalid option. */
export function createBroker(options: BrokerOptions = {}): Broker {
  return new HttpBroker(resolveOptions(options));
}

interface Components {
  readonly reporters: ReporterRegistry;
  readonly app: FastifyInstance;
  readonly runner: StoreRunner;
  readonly replicator: Server.Replicator;
  readonly metrics: Server.BrokerMetrics;
  readonly audit: AuditLog;
  readonly forwarding: Server.Forwarding | null;
  readonly recovery: RoleRecovery;
  readonly reconciler: ReconcileLoop;
  readonly prefixes: PrefixLoop;
  readonly links: Server.LinkSurvey;
  readonly clientPorts: ClientPortLoop;
  readonly applyContext: () => ApplyContext;
}

const DRAIN_TIMEOUT_MS = 10_000;

class HttpBroker extends EventEmitter<BrokerEvents> implements Broker {
  readonly handler: Broker['handler'] = (request, response) =>
    this.#mount.handle(request, response);
  readonly #checked: CheckedBrokerOptions;
  /** Set early in the startup. */
  #loaded: { readonly server: typeof Server; readonly options: ResolvedBrokerOptions } | null =
    null;
  readonly #mount: Mount;
  #client: BrokerClient | null = null;
  #monitor: BrokerMonitor | null = null;
  #hasPort = false;
  #isStarted = false;
  #running: Components | null = null;
  #stopping: Promise<void> | null = null;
  readonly #switchingClusters = new Set<ClusterName>();
  readonly #memberWatch = new MemberWatch();
  readonly #destroyed = new AbortController();
  #port: number;

  constructor(options: CheckedBrokerOptions) {
    super();
    this.#checked = options;
    this.#mount = new Mount(options.basePath);
    this.#port = options.port;
  }

  get address(): string {
    return joinHostPort(this.#checked.host, this.#port);
  }

  get url(): string {
    return toBrokerUrl(`${this.address}${this.#checked.basePath}`, this.#checked.tls);
  }

  get metricsAddress(): string | null {
    return this.#running?.metrics.address ?? null;
  }

  get client(): BrokerClient {
    this.#client ??= this.#server.createInProcessClient(this.handler, this.#options);
    return this.#client;
  }

  get #server(): typeof Server {
    return (this.#loaded ?? throwNotRunning()).server;
  }

  get #options(): ResolvedBrokerOptions {
    return (this.#loaded ?? throwNotRunning()).options;
  }

  get #advertisedUrl(): string | null {
    const { advertiseUrl, basePath } = this.#options;
    return advertiseUrl ?? (this.#hasPort ? `http://${this.address}${basePath}` : null);
  }

  state(): MetaSnapshot {
    return (this.#running ?? throwNotRunning()).runner.state;
  }

  waitUntilReady(cluster: string, options: ReadyOptions = {}): Promise<void> {
    const getRunning = (): Components =>
      (this.#stopping === null ? this.#running : null) ?? throwNotRunning();
    return waitUntilReady(cluster, options, { ...this.#checked, getRunning });
  }

  start(): Promise<this> {
    return this.#start(false);
  }

  async listen(...args: readonly unknown[]): Promise<this> {
    if (args.length > 0) {
      const message =
        'listen() takes no arguments: pass { address: "host:port" } to createBroker()';
      throw new BrokerError('INVALID_OPTION', message);
    }
    return this.#start(true);
  }

  async #start(hasPort: boolean): Promise<this> {
    if (this.#isStarted) throw new BrokerError('NOT_RUNNING', 'a broker can only be started once');
    this.#isStarted = true;
    this.#hasPort = hasPort;
    const { createStorage, logger } = this.#checked;
    const server = await import('./server-entry.ts');
    const storage = await createStorage();
    this.#loaded = { server, options: { ...this.#checked, storage } };
    // A shared storage can take long to load, and `close` could not abort it yet.
    if (this.#stopping !== null && isShared(storage)) {
      await storage.close();
      throw new BrokerError('STORE_UNREADABLE', 'the broker was closed before it read the storage');
    }
    this.#checkReachable();
    const running = await this.#build();
    if (isShared(storage)) storage.onRestore?.(() => void running.recovery.start(true));
    try {
      await running.metrics.start(this.#options);
      // Check for stale metadata before serving, or proxies could receive outdated roles.
      if (running.runner.isWriter) await running.recovery.start(storage.isRestored);
      await (hasPort ? this.#bind(running.app) : running.app.ready());
      if (this.#stopping !== null) {
        throw new BrokerError('NOT_RUNNING', 'the broker was stopped during startup');
      }
      this.#startMonitor(running);
    } catch (error) {
      await this.#stop(running);
      throw error;
    }
    this.#running = running;
    this.#mount.open(running.app);
    running.replicator.start();
    running.reconciler.wake();
    running.prefixes.wake();
    running.clientPorts.wake();
    if (isShared(storage)) storage.announce(this.#advertisedUrl ?? '');
    void this.#memberWatch.run(this.#options, running.reporters, this.#advertisedUrl);
    if (this.#options.monitor) void running.links.run();
    const epoch = running.runner.state.globalEpoch;
    logger.info(hasPort ? { address: this.address, epoch } : { epoch }, 'broker ready');
    return this;
  }

  #startMonitor(running: Components): void {
    const { runner, metrics } = running;
    const { controlPassword, tlsOptions: tls, logger, clock } = this.#options;
    this.#options.monitor?.start({
      client: this.#server.createInProcessClient(this.handler, this.#options, this.#server.MONITOR),
      isAuthenticating: isAuthenticating(this.#options),
      controlPassword,
      tls,
      logger,
      clock,
      state: () => runner.state,
      getRevision: createRevisionCounter({ ...running, memberWatch: this.#memberWatch }),
      // The runner logs a failed save.
      recordProblems: (events) =>
        runner.run({ kind: 'record-problems', events }).then(
          () => true,
          () => false,
        ),
      getRole: () => {
        if (!runner.isWriter) return 'follower';
        return metrics.isStandby ? 'standby' : 'active';
      },
    });
    this.#monitor = this.#options.monitor;
  }

  #checkReachable(): void {
    const { storage, tls } = this.#options;
    if (isShared(storage) && !storage.ignoresPushes && this.#advertisedUrl === null) {
      const message =
        'advertiseAddress: required, because other brokers need the URL at which this one is mounted';
      throw new BrokerError('INVALID_OPTION', message);
    }
    try {
      if (this.#hasPort) tls.checkCanAccept();
    } catch (cause) {
      if (!isInstance(cause, Error)) throw cause;
      throw new BrokerError('INVALID_OPTION', cause.message, { cause });
    }
  }

  async #bind(app: FastifyInstance): Promise<void> {
    const { host, port, tls } = this.#options;
    // For `localhost`, Fastify opens a server per address, and only the first would apply the TLS mode.
    const isAmbiguous = tls.mode !== 'disabled' && host === 'localhost';
    try {
      await app.listen({ host: isAmbiguous ? '127.0.0.1' : toListenHost(host), port });
    } catch (cause) {
      const message = `cannot listen on ${this.address}: ${getErrorCode(cause)}`;
      throw new BrokerError('LISTEN_FAILED', message, { cause });
    }
    const address = app.server.address();
    if (address !== null && typeof address === 'object') this.#port = address.port;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  close(options: { readonly drainTimeoutMs?: number } = {}): Promise<void> {
    this.#stopping ??= this.#close(validator.resolveDrainTimeout(options, DRAIN_TIMEOUT_MS));
    return this.#stopping;
  }

  async destroy(reason: Error = new Error('the broker was destroyed')): Promise<void> {
    this.#destroyed.abort();
    this.#destroyConnections();
    await this.#running?.runner.abort(reason);
    // Nothing is in flight any more, so a close() that is already running finishes immediately.
    await this.close({ drainTimeoutMs: 0 });
  }

  async #close(drainTimeoutMs: number): Promise<void> {
    const running = this.#running;
    this.#isStarted = true;
    if (running === null) {
      const storage = this.#loaded?.options.storage;
      await this.#mount.close();
      // Abort a startup that is still waiting for the storage.
      if (storage && isShared(storage)) await storage.close();
      return;
    }
    const cancelForceClose = this.#options.clock.after(drainTimeoutMs, () =>
      this.#destroyConnections(),
    );
    // Keep serving while `/readyz` fails, so that load balancers have time to remove this broker.
    const delayMs = Math.min(this.#options.shutdownDelayMs, drainTimeoutMs);
    if (delayMs !== 0) await sleep(this.#options.clock, delayMs, this.#destroyed.signal);
    await this.#stop(running);
    cancelForceClose();
  }

  #destroyConnections(): void {
    this.#running?.app.server.closeAllConnections();
    this.#mount.destroyConnections();
  }

  async #stop(running: Components): Promise<void> {
    const { app, runner, replicator, metrics, audit, forwarding, recovery } = running;
    replicator.stop();
    recovery.stop();
    running.reconciler.stop();
    running.prefixes.stop();
    running.clientPorts.stop();
    this.#memberWatch.stop();
    running.links.stop();
    this.#monitor?.stop();
    await Promise.all([this.#mount.close(), app.close()]);
    await runner.drain();
    await metrics.stop();
    await forwarding?.close();
    await audit.close();
    await this.#options.storage.close();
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
    const { storage, clock } = options;
    const reporters = new ReporterRegistry(clock, options.failureTimeoutMs);
    const spares: SpareSurvey = createSpareSurvey(options, () => context);
    const applyContext = (): ApplyContext => createApplyContext(options, reporters, spares);
    const hub = createWatchHub(initial, options);
    const metrics = new this.#server.BrokerMetrics({
      storage,
      stats: () =>
        getStats(options, { runner, hub, reporters, recovery, links }, this.#memberWatch),
      connectionCount: () => countConnections(app),
    });
    const onMutation = (mutation: Mutation): void => {
      metrics.observeMutation(mutation);
      audit.add(mutation);
      for (const event of mutation.recorded ?? []) this.#notify(event);
    };
    const runner: StoreRunner = new StoreRunner({
      ...options,
      initial,
      context: applyContext,
      now: () => clock.now(),
      findBlocker: (command) => recovery.findBlocker(command),
      prepare: (state, command) => spares.prepare(state, command, applyContext()),
      checkStep: (before, step) => checkSupport(before, step, options.proxyGateway),
      onCommitted: (before, after) => {
        hub.publish(before, after);
        for (const each of [reconciler, prefixes, clientPorts]) each.wake();
      },
      aroundSave: (save) => metrics.timeSave(save),
      onMutation,
    });
    const recovery: RoleRecovery = new RoleRecovery({ ...options, runner });
    const isActive = (): boolean => runner.isWriter && !metrics.isStandby;
    const loop = { ...options, runner, context: applyContext, isActive };
    const reconciler = new ReconcileLoop({ ...loop, switchingClusters: this.#switchingClusters });
    const prefixes = new PrefixLoop(loop);
    const links = this.#createLinkSurvey(runner, isActive);
    const clientPorts = new ClientPortLoop({ ...loop, reporters, links });
    const scaleJobs = new ScaleJobs({ ...options, runner });
    const context = {
      options,
      runner,
      cache: new DocumentCache(options.migrationLimit, options.cacheBytesMax),
      replicator: createReplicator(this.#server, options, runner),
      scaleJobs,
      switchingClusters: this.#switchingClusters,
      measuredClusters: new Set<ClusterName>(),
      reporters,
      memberWatch: this.#memberWatch,
      links,
      clientPorts,
      recovery,
      metrics,
      audit,
      getApiDocument: createApiDocumentGetter(options),
      handler: this.handler,
      applyContext,
      onMutation,
      getAdvertisedUrl: () => this.#advertisedUrl,
      isStopping: () => this.#stopping !== null,
    };
    const app: FastifyInstance = this.#server.createHttpServer(context, hub);
    app.addHook('preClose', async () => scaleJobs.stop());
    app.addHook('preClose', async () => spares.stop());
    this.#closeConnectionsWhenClosing(app);
    const forwarding = this.#installForwarding(app);
    return { ...context, app, forwarding, reconciler, prefixes };
  }

  #createLinkSurvey(runner: StoreRunner, isLeader: () => boolean): Server.LinkSurvey {
    return new this.#server.LinkSurvey({
      ...this.#options,
      isLeader,
      isSwitching: () => this.#switchingClusters.size > 0,
      getState: () => runner.state,
      getMembers: () => this.#memberWatch.members ?? [],
      getName: () => toOwnMember(this.#advertisedUrl).name,
    });
  }

  #notify(event: TimelineEvent): void {
    const { logger } = this.#options;
    for (const listener of this.rawListeners(event.kind)) {
      // The original is part of the state, so a change to it would be saved.
      const copy = structuredClone(event);
      new Promise((resolve) => resolve(Reflect.apply(listener, this, [copy]))).catch(
        (error: unknown) => logger.error({ event: event.kind, error }, 'event listener failed'),
      );
    }
  }

  #installForwarding(app: FastifyInstance): Server.Forwarding | null {
    const { storage, dumpBytesMax, ...options } = this.#options;
    if (!isShared(storage)) return null;
    const forwarding = new this.#server.Forwarding({
      ...options,
      storage,
      responseBytesMax: dumpBytesMax,
    });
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

function throwNotRunning(): never {
  throw new BrokerError(
    'NOT_RUNNING',
    'the broker is not running: use it between start() or listen() and close()',
  );
}

function getStats(
  { tls, clock, monitor }: ResolvedBrokerOptions,
  parts: Pick<Components, 'runner' | 'reporters' | 'recovery' | 'links'> & { hub: WatchHub },
  { members }: MemberWatch,
): BrokerStats {
  const { runner, hub, reporters, recovery } = parts;
  return {
    state: runner.state,
    time: clock.now(),
    isLeader: runner.isWriter,
    isStorageUp: runner.saveFailure === null,
    hasDifferingRoles: recovery.differences !== null,
    coordinatorCount: reporters.listActive().length,
    suspendedCoordinatorCount: reporters.listSuspended().length,
    members: members ?? [],
    redundancy: monitor?.getRedundancy() ?? [],
    links: parts.links.getFindings(),
    isTargetDown: (target) => parts.links.isTargetDown(target),
    availability: monitor?.getAvailability() ?? [],
    queueLength: runner.queueLength,
    watcherCount: hub.watcherCount,
    certificateExpiresAt: tls.expiresAt,
  };
}

function createReplicator(
  server: typeof Server,
  options: ResolvedBrokerOptions,
  runner: StoreRunner,
): Server.Replicator {
  return new server.Replicator(options.replicaAddresses, {
    ...options,
    // Brokers that share a storage do not need to replicate to each other.
    intervalSeconds: isShared(options.storage) ? 0 : options.syncMetaInterval,
    timeoutMs: options.syncMetaTimeoutMs,
    state: () => runner.state,
  });
}

function createWatchHub(initial: StoreState, options: ResolvedBrokerOptions): WatchHub {
  return new WatchHub(initial, {
    historyMax: options.watchHistoryMax,
    namesMax: options.watchNamesMax,
    watchersMax: options.watchersMax,
    clock: options.clock,
  });
}

/** The document is built on first use, because that would take a tenth of the start-up time. */
function createApiDocumentGetter({ basePath }: ResolvedBrokerOptions): () => JsonDocument {
  const servers = [{ url: basePath || '/' }];
  let document: JsonDocument | undefined;
  return () => (document ??= new JsonDocument({ ...openApiDocument(), servers }));
}

function createSpareSurvey(
  options: ResolvedBrokerOptions,
  getParts: () => Pick<Components, 'runner' | 'links'>,
): SpareSurvey {
  const listImpairedServers = () => getParts().links.listImpairedServers();
  return new SpareSurvey({ ...options, listImpairedServers }, () =>
    getParts().runner.run({ kind: 'purge-failures' }),
  );
}

function createApplyContext(
  options: ResolvedBrokerOptions,
  registry: ReporterRegistry,
  spares: SpareSurvey,
): ApplyContext {
  const { failureQuorum } = options;
  const reporters = registry.listVoters();
  return {
    nowSeconds: Math.floor(options.clock.now() / 1000),
    failureTimeoutMs: options.failureTimeoutMs,
    replacementDelayMs: options.replacementDelayMs,
    failureTtlSeconds: options.failureTtl,
    failureQuorum: failureQuorum ?? Math.floor(reporters.length / 2) + 1,
    reporters: failureQuorum === null ? reporters : null,
    unreachable: registry.listUnreachable(),
    defaultClusterConfig: options.clusterConfig,
    migrationLimit: options.migrationLimit,
    hostMigrationLimit: options.hostMigrationLimit,
    ...spares.result,
    legacyCoordinators: registry.listLegacy(),
  };
}

function countConnections(app: FastifyInstance): Promise<number> {
  return new Promise((resolve) => {
    app.server.getConnections((_error, count) => resolve(count));
  });
}
