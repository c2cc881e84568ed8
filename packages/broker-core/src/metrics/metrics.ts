import { serveMetrics, type MetricsServer } from '@undermoon/runtime/node';
import { getErrorCode, isInstance, type Logger } from '@undermoon/runtime';
import { Counter, Gauge, Histogram, Registry } from 'prom-client';
import { BrokerError } from '../errors.ts';
import { isShared, type BrokerStorage } from '../persistence/meta-storage.ts';
import { BROKER_GAUGES, type BrokerStats } from './metric-definitions.ts';
import { isStandbyPush, type Mutation, SHARD_CHANGES } from '../store/mutation.ts';

/** Provides gauge values at scrape time. */
export interface MetricSources {
  readonly storage: BrokerStorage;
  /** Here, `isLeader` and `isStorageUp` need not account for standby brokers and shared storages. */
  readonly stats: () => BrokerStats;
  readonly connectionCount: () => Promise<number>;
}

/** Where the metrics are published, in addition to the broker's API. */
export interface MetricOutlets {
  readonly registry: Registry | null;
  readonly metricsAddress: string | null;
  readonly logger: Logger;
}

const PREFIX = 'undermoon_broker_';
const REQUEST_BUCKETS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5, 30];
const SAVE_BUCKETS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 2, 10];
/** A scrape does not check a shared storage that was read this recently. */
const STORAGE_CHECK_AGE_MS = 5000;

/** The Prometheus metrics of one broker, in their own registry. */
export class BrokerMetrics {
  readonly #registry = new Registry();
  readonly #requests: Histogram<'method' | 'route' | 'code'>;
  readonly #saves: Histogram<'outcome'>;
  readonly #mutations: Counter<'command' | 'outcome'>;
  readonly #shardChanges: Counter<'change'>;
  readonly #storageErrors: Counter;
  readonly #sources: MetricSources;
  /** Counters of timeline events, by their kind. */
  readonly #clusterCounters = new Map<string, Counter<'cluster'>>();
  #server: MetricsServer | null = null;
  #isMirroring = false;
  #isSharedStorageUp = true;
  #isCheckingStorage = false;
  #unregister = (): void => undefined;

  constructor(sources: MetricSources) {
    this.#sources = sources;
    const registers = [this.#registry];
    this.#requests = new Histogram({
      name: `${PREFIX}http_request_duration_seconds`,
      help: 'HTTP request duration. For /watch and /events, this includes the time spent waiting.',
      labelNames: ['method', 'route', 'code'],
      buckets: REQUEST_BUCKETS,
      registers,
    });
    this.#saves = new Histogram({
      name: `${PREFIX}save_duration_seconds`,
      help: 'Time taken to persist a change, by outcome: ok, conflict or failed.',
      labelNames: ['outcome'],
      buckets: SAVE_BUCKETS,
      registers,
    });
    this.#mutations = new Counter({
      name: `${PREFIX}mutations_total`,
      help: 'Mutations by command and outcome (ok or an error code).',
      labelNames: ['command', 'outcome'],
      registers,
    });
    this.#shardChanges = new Counter({
      name: `${PREFIX}shard_changes_total`,
      help: 'Changes of shards: lagging, mark-out-of-sync, mark-in-sync or promotion.',
      labelNames: ['change'],
      registers,
    });
    for (const change of SHARD_CHANGES.values()) this.#shardChanges.inc({ change }, 0);
    this.#storageErrors = new Counter({
      name: `${PREFIX}storage_errors_total`,
      help: 'Failed saves and failed checks of the storage. Write conflicts between brokers do not count.',
      registers,
      collect: () => this.#checkStorage(),
    });
    this.#addClusterCounter('failover', 'failovers_total', 'Replicas promoted by a failover.');
    this.#addClusterCounter(
      'failover-blocked',
      'failovers_blocked_total',
      'Failovers that were blocked, counted once per shard and reason.',
    );
    this.#addGauges();
  }

  /**
   * Adds the broker's metrics to the application's registry, and opens the metrics port. The registry gets no process
   * metrics, which would collide with prom-client's defaults. Rejects with INVALID_OPTION if a name is taken, or with
   * LISTEN_FAILED.
   */
  async start({ registry, metricsAddress: address, logger }: MetricOutlets): Promise<void> {
    if (registry !== null) this.#register(registry);
    if (address === null) return;
    try {
      this.#server = await serveMetrics({ address, logger, collect: () => this.text() });
    } catch (cause) {
      if (!isInstance(cause, Error)) throw cause;
      throw new BrokerError('LISTEN_FAILED', cause.message, { cause });
    }
  }

  async stop(): Promise<void> {
    this.#unregister();
    await this.#server?.close();
  }

  /** The `host:port` of the metrics port, or `null` if there is none. */
  get address(): string | null {
    return this.#server?.address ?? null;
  }

  #register(registry: Registry): void {
    const names = this.#registry.getMetricsAsArray().map(({ name }) => name);
    const taken = names.find((name) => registry.getSingleMetric(name) !== undefined);
    if (taken !== undefined) {
      const message = `registry: it already has the metric ${taken}; give each broker its own registry`;
      throw new BrokerError('INVALID_OPTION', message);
    }
    for (const name of names) {
      const metric = this.#registry.getSingleMetric(name);
      if (metric !== undefined) registry.registerMetric(metric);
    }
    this.#unregister = () => {
      for (const name of names) registry.removeSingleMetric(name);
    };
  }

  text(): Promise<string> {
    return this.#registry.metrics();
  }

  observeRequest(labels: { method: string; route: string; code: number }, seconds: number): void {
    this.#requests.observe(labels, seconds);
  }

  observeMutation({ command, outcome, events = [], recorded = [] }: Mutation): void {
    this.#mutations.inc({ command: command.kind, outcome });
    for (const { kind } of events) {
      const change = SHARD_CHANGES.get(kind);
      if (change !== undefined) this.#shardChanges.inc({ change });
    }
    for (const { kind, cluster } of recorded) {
      if (cluster === null) continue;
      this.#clusterCounters.get(kind)?.inc({ cluster });
      if (kind !== 'cluster-deleted') continue;
      for (const counter of this.#clusterCounters.values()) counter.remove({ cluster });
    }
    if (isStandbyPush(command))
      this.#isMirroring = outcome === 'ok' && !isShared(this.#sources.storage);
    else if (recorded.some(({ problem }) => problem === undefined)) this.#isMirroring = false;
  }

  /** Runs a save and records its duration and outcome. */
  async timeSave(save: () => Promise<void>): Promise<void> {
    const end = this.#saves.startTimer();
    try {
      await save();
      end({ outcome: 'ok' });
    } catch (error) {
      const isConflict = getErrorCode(error) === 'RETRY';
      end({ outcome: isConflict ? 'conflict' : 'failed' });
      if (!isConflict) this.#storageErrors.inc();
      throw error;
    }
  }

  /** A standby has taken over once coordinators use it or it makes a change of its own. */
  get isStandby(): boolean {
    return this.#isMirroring && this.#sources.stats().coordinatorCount === 0;
  }

  #getStats(): BrokerStats {
    const stats = this.#sources.stats();
    const isStorageUp = stats.isStorageUp && this.#isSharedStorageUp;
    return { ...stats, isLeader: stats.isLeader && !this.isStandby, isStorageUp };
  }

  // The scrape does not wait for the result, because metrics are needed most while the storage hangs.
  #checkStorage(): void {
    const { storage } = this.#sources;
    if (!isShared(storage) || this.#isCheckingStorage) return;
    this.#isCheckingStorage = true;
    const finish = (isUp: boolean): void => {
      this.#isCheckingStorage = false;
      this.#isSharedStorageUp = isUp;
      if (!isUp) this.#storageErrors.inc();
    };
    storage.refresh(STORAGE_CHECK_AGE_MS).then(
      () => finish(true),
      () => finish(false),
    );
  }

  // A series starts at 0, so that `increase()` sees its first event.
  #addClusterCounter(kind: string, name: string, help: string): void {
    const counter: Counter<'cluster'> = new Counter({
      name: `${PREFIX}${name}`,
      help,
      labelNames: ['cluster'],
      registers: [this.#registry],
      collect: () => {
        for (const cluster of this.#sources.stats().state.clusters.keys())
          counter.inc({ cluster }, 0);
      },
    });
    this.#clusterCounters.set(kind, counter);
  }

  #addGauges(): void {
    const registers = [this.#registry];
    for (const { name, help, labels = [], read } of BROKER_GAUGES) {
      const collect = (): void => {
        const result = read(this.#getStats());
        gauge.reset();
        if (typeof result === 'number') return gauge.set(result);
        // After a reset, a gauge without labels has the value 0.
        gauge.remove({});
        if (result === null || 'bounds' in result) return;
        for (const [values, value] of result) {
          if (typeof value === 'number') gauge.labels(...values).set(value);
        }
      };
      const gauge: Gauge = new Gauge({ name, help, labelNames: labels, registers, collect });
    }
    const connections: Gauge = new Gauge({
      name: `${PREFIX}connections`,
      help: 'Number of open connections to the API.',
      registers,
      collect: async () => connections.set(await this.#sources.connectionCount()),
    });
  }
}
