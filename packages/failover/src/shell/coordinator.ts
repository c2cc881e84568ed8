import { EventEmitter } from 'node:events';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { BrokerClientError, createBrokerClient } from '@undermoon/broker-api/client';
import type { BrokerClient } from '@undermoon/broker-api/client';
import { LinkReporter } from '@undermoon/broker-api/internal/http';
import { formatMetrics, isInstance, withDeadline } from '@undermoon/runtime';
import { serveMetrics, type HealthReport, type MetricsServer } from '@undermoon/runtime/node';
import { listBrokenClientLinks } from '../core/client-ports.ts';
import { listUnreachable } from '../core/detector.ts';
import type { CoordinatorEvents, CoordinatorNotice } from '../core/notice.ts';
import { getStatus, type CoordinatorStatus } from '../core/status.ts';
import { FailoverError } from '../errors.ts';
import {
  getDefaultReporterId,
  resolveOptions,
  validator,
  type CoordinatorOptions,
  type ResolvedOptions,
} from '../options.ts';
import { BrokerGateway } from './broker-gateway.ts';
import { buildHealthReport } from './health.ts';
import { COORDINATOR_METRICS, type CoordinatorStats } from './metrics.ts';
import { NewerData } from './newer-data.ts';
import { ProxyGateway } from './proxy-gateway.ts';
import { Runner } from './runner.ts';

/** A coordinator. It has no persistent state, and any number of them can run concurrently. */
export interface Coordinator extends EventEmitter<CoordinatorEvents>, AsyncDisposable {
  /** Opens `metricsAddress`, if set, and starts monitoring. Rejects with LISTEN_FAILED, or CLOSED after `close`. */
  listen(): Promise<this>;
  /**
   * Stops starting new work, waits up to `drainTimeoutMs` (default 1000) for work in flight, then closes
   * everything.
   */
  close(options?: { readonly drainTimeoutMs?: number }): Promise<void>;
  /** Closes everything immediately. Work in flight fails. */
  destroy(reason?: Error): void;
  /** `host:port` of `/health` and `/metrics` with the bound port, or `null` before `listen` or without that option. */
  readonly metricsAddress: string | null;
  /** This coordinator's name in failure reports. */
  readonly reporterId: string;
  /** The addresses of the brokers, in order of preference. */
  readonly brokers: readonly string[];
  /**
   * Replaces the list of brokers. They receive the same credentials. Throws INVALID_OPTION for a bad entry, or if the
   * coordinator was created with `broker`.
   */
  setBrokers(brokers: readonly string[]): void;
  /** Returns what the coordinator currently knows about the broker and the proxies. */
  status(): CoordinatorStatus;
  /** Returns the status together with the counters that the metrics are based on. */
  stats(): CoordinatorStats;
}

/**
 * Creates a coordinator. Opens nothing before `listen`. Throws INVALID_OPTION with the option's name.
 */
export function createCoordinator(options: CoordinatorOptions = {}): Coordinator {
  return new CoordinatorServer(resolveOptions(options));
}

function withOwnErrors<T>(configureClient: () => T): T {
  try {
    return configureClient();
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    throw new FailoverError('INVALID_OPTION', error.message, error);
  }
}

class CoordinatorServer extends EventEmitter<CoordinatorEvents> implements Coordinator {
  readonly #options: ResolvedOptions;
  readonly #client: BrokerClient;
  readonly #proxies: ProxyGateway;
  readonly #runner: Runner;
  readonly #links: LinkReporter;
  #reporterId: string;
  #metrics: MetricsServer | null = null;
  #phase: 'new' | 'listening' | 'closed' = 'new';
  #ended: Promise<void> | null = null;
  readonly #startedAt: number;

  constructor(options: ResolvedOptions) {
    super();
    this.#options = options;
    this.#reporterId = options.reporterId ?? getDefaultReporterId(options.metricsAddress);
    this.#startedAt = options.clock.monotonicMs();
    const { clock, proxyTimeoutMs, brokerTimeoutMs, enableCompression } = options;
    const { brokers, brokerToken: token, tls, headers, dispatcher } = options;
    const access = options.clientAccess ?? { brokers, token, tls, headers, dispatcher };
    // It always has a client of its own, because each request must identify the coordinator.
    this.#client = withOwnErrors(() =>
      createBrokerClient({
        ...access,
        timeoutMs: brokerTimeoutMs,
        acceptGzip: enableCompression,
        reporterId: () => this.reporterId,
        massFailure: () => this.#runner.state.detector.circuitBreaker,
        unreachableProxies: () => listUnreachable(this.#runner.state.detector),
      }),
    );
    const newerData = new NewerData(clock, options.logger);
    this.#links = new LinkReporter({
      clock,
      client: access,
      getSource: () => ({
        kind: 'coordinator',
        name: this.reporterId,
        upgradeReason: newerData.upgradeReason,
      }),
      listBrokers: () => this.brokers,
      listLinks: () => listBrokenClientLinks(this.#runner.state.clientPorts),
    });
    this.#proxies = new ProxyGateway({
      links: this.#links.tracker,
      newerData,
      clock,
      timeoutMs: proxyTimeoutMs,
      controlPassword: options.controlPassword,
      tls: options.tls.peerOptions,
      failureTimeoutMs: options.settings.failureTimeoutMs,
      compress: enableCompression,
    });
    this.#runner = new Runner({
      ...options,
      onNotice: (notice) => this.#notify(notice),
      proxies: this.#proxies,
      broker: new BrokerGateway(this.#client, () => this.reporterId, newerData),
    });
  }

  get metricsAddress(): string | null {
    return this.#metrics?.address ?? null;
  }

  get reporterId(): string {
    return this.#reporterId;
  }

  get brokers(): readonly string[] {
    return this.#client.brokers;
  }

  setBrokers(brokers: readonly string[]): void {
    if (this.#options.clientAccess !== null)
      throw new FailoverError(
        'INVALID_OPTION',
        'setBrokers() needs the option brokers in place of broker',
      );
    withOwnErrors(() => this.#client.setBrokers(brokers));
    this.#options.logger.info({ brokers }, 'broker list changed');
    this.#runner.dispatch({ kind: 'brokers-changed' });
  }

  status(): CoordinatorStatus {
    return getStatus(this.#runner.state);
  }

  stats(): CoordinatorStats {
    const certificateExpiresAt = this.#options.tls.expiresAt;
    return { ...this.status(), ...this.#runner.counters, certificateExpiresAt };
  }

  async listen(...args: readonly unknown[]): Promise<this> {
    if (args.length > 0) {
      const message =
        'listen() takes no arguments: pass { metricsAddress: "host:port" } to createCoordinator()';
      throw new FailoverError('INVALID_OPTION', message);
    }
    if (this.#phase !== 'new') {
      throw new FailoverError('CLOSED', 'listen may be called once, before close');
    }
    this.#phase = 'listening';
    await this.#serveMetrics();
    // `close` was called while the port was being opened, so release it.
    if (this.#ended !== null) {
      await this.#metrics?.close();
      throw new FailoverError('CLOSED', 'closed while the port was being opened');
    }
    const { metricsAddress, brokers } = this;
    // With port 0, only the bound port makes the default unique.
    this.#reporterId = this.#options.reporterId ?? getDefaultReporterId(metricsAddress);
    const fields = { reporterId: this.#reporterId, metricsAddress, brokers };
    this.#options.logger.info(fields, 'coordinator started');
    this.#runner.start();
    void this.#links.run();
    return this;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async close(options: { readonly drainTimeoutMs?: number } = {}): Promise<void> {
    const drainTimeoutMs = validator.resolveDrainTimeout(options, 1000);
    if (this.#ended === null) {
      this.#phase = 'closed';
      this.#runner.stop();
      await this.#drain(drainTimeoutMs);
    }
    await this.#end();
  }

  destroy(reason?: Error): void {
    if (reason !== undefined)
      this.#options.logger.error({ error: reason }, 'coordinator destroyed');
    this.#phase = 'closed';
    // Closing cannot fail, and the caller does not wait for it.
    void this.#end();
  }

  /** Calls each listener separately, because an error in one must stop neither a failover nor the others. */
  #notify(notice: CoordinatorNotice): void {
    const { logger } = this.#options;
    for (const listener of [...this.rawListeners(notice.kind), ...this.rawListeners('notice')]) {
      new Promise((resolve) => resolve(Reflect.apply(listener, this, [notice]))).catch(
        (error: unknown) => logger.error({ event: notice.kind, error }, 'event listener failed'),
      );
    }
  }

  async #serveMetrics(): Promise<void> {
    const { metricsAddress: address, logger } = this.#options;
    if (address === null) return;
    const collect = (): string => formatMetrics(COORDINATOR_METRICS, this.stats());
    const checkHealth = (): HealthReport => this.#checkHealth();
    try {
      this.#metrics = await serveMetrics({ address, collect, checkHealth, logger });
    } catch (error) {
      if (!isInstance(error, Error)) throw error;
      throw new FailoverError('LISTEN_FAILED', error.message, error);
    }
  }

  #checkHealth(): HealthReport {
    const { clock, version } = this.#options;
    const { reporterId, brokers } = this;
    const uptimeMs = clock.monotonicMs() - this.#startedAt;
    const isLoopRunning = this.#runner.isRunning;
    return buildHealthReport(
      { isLoopRunning, version, uptimeMs, reporterId, brokers },
      this.status(),
    );
  }

  async #drain(drainTimeoutMs: number): Promise<void> {
    const { clock } = this.#options;
    const expire = (): never => {
      throw new FailoverError('CLOSED', 'drain timed out');
    };
    try {
      await withDeadline(clock, drainTimeoutMs, this.#withdrawReports(), expire);
    } catch (error) {
      if (!(error instanceof FailoverError)) throw error;
    }
  }

  /**
   * Withdraws this coordinator's reports on shutdown. No other process can, so they would still count after the
   * proxies recover.
   */
  async #withdrawReports(): Promise<void> {
    await this.#runner.idle();
    const reported = [...this.#runner.state.failures.cases.keys()];
    const withdraw = (address: NodeAddress): Promise<void> =>
      this.#client.withdrawReport(address, this.reporterId);
    await Promise.allSettled(reported.map(withdraw));
  }

  #end(): Promise<void> {
    this.#ended ??= this.#closeAll();
    return this.#ended;
  }

  async #closeAll(): Promise<void> {
    this.#runner.stop();
    this.#links.stop();
    this.#proxies.destroy();
    await Promise.all([this.#client.close(), this.#metrics?.close()]);
    await this.#runner.idle();
  }
}
