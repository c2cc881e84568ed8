import {
  createClusterAccess,
  type ClusterView as MonitoredCluster,
  type PolledView,
} from '@undermoon/admin';
import { BrokerPoller } from '@undermoon/admin/internal';
import type { ClusterMigrations, MonitorHost, StoredCluster } from '@undermoon/broker-api';
import { groupBy } from '@undermoon/runtime';

import { ChartStore } from './chart-store.ts';
import { ConsoleError, describeError } from './errors.ts';
import { ClusterHistory } from './history.ts';
import { KeySampler } from './key-sampler.ts';
import { trackMigrations, type MigrationState } from './migrations.ts';
import { ShardMeter } from './shard-meter.ts';

/** With and without an open page, the heat map is sampled once per `heatMs`, or per `heatMsPerProxy`. */
const RATES = {
  watched: { heatMs: 5000, heatMsPerProxy: 100 },
  idle: { heatMs: 60_000, heatMsPerProxy: 600 },
} as const;
/** The charts are saved once in this many idle intervals while a page is open, and otherwise once per `IDLE_SAVE_MS`. */
const SAVE_INTERVALS = 2;
const IDLE_SAVE_MS = 30_000;
const NO_MIGRATIONS = { isPaused: false, migrations: [] };

/** The current data of a cluster, and the stores of its past. */
export interface ClusterFrame {
  readonly monitored: MonitoredCluster;
  /** Unix milliseconds, or 0 if the timeline does not say. It tells clusters of the same name apart. */
  readonly createdAt: number;
  readonly migration: MigrationState | null;
  readonly history: ClusterHistory;
  readonly meter: ShardMeter;
  readonly sampler: KeySampler;
}

/** One update of the collector, from which all views are built. */
export interface Frame extends Omit<PolledView, 'clusters'> {
  readonly clusters: ReadonlyMap<string, ClusterFrame>;
}

/** Adds what only the console needs to each view of the broker's monitor: charts, migration plans and samples of keys. */
export class Collector {
  readonly poller: BrokerPoller;
  readonly #host: MonitorHost;
  readonly #signal: AbortSignal;
  readonly #plans = new WeakMap<StoredCluster, ClusterMigrations>();
  readonly #charts: ChartStore;
  #frame: Frame | null = null;
  #isVisiting = false;

  /** It works until `signal` is aborted. */
  constructor(host: MonitorHost, signal: AbortSignal) {
    this.#host = host;
    this.#signal = signal;
    this.poller = new BrokerPoller(host, signal, (view, isLatest) => this.#update(view, isLatest));
    this.#charts = new ChartStore(createClusterAccess(this.poller.access).proxies);
  }

  /**
   * Returns the latest data, and counts the caller as an open page.
   * @throws ConsoleError LOADING if there is none yet
   */
  async read(): Promise<Frame> {
    await this.poller.read();
    if (this.#frame !== null) return this.#frame;
    throw new ConsoleError('LOADING', 'the console is still collecting its first data');
  }

  /**
   * Returns the latest data with that of one cluster.
   * @throws ConsoleError CLUSTER_NOT_FOUND, or LOADING if the cluster was created after the last poll
   */
  async readCluster(name = ''): Promise<readonly [Frame, ClusterFrame]> {
    const frame = await this.read();
    const current = frame.clusters.get(name);
    if (current !== undefined) return [frame, current];
    const stored: ReadonlyMap<string, unknown> = this.#host.state().clusters;
    if (!stored.has(name)) throw new ConsoleError('CLUSTER_NOT_FOUND', 'cluster not found');
    throw new ConsoleError('LOADING', 'the console is still collecting the data of this cluster');
  }

  async #update(view: PolledView, isLatest: () => boolean): Promise<void> {
    const planned = view.brokerError === null ? view.clusters : [];
    const plans = await Promise.all(planned.map(({ name }) => this.#fetchPlan(name)));
    if (!isLatest()) return;
    const creations = new Map(
      (this.#host.state().timeline ?? [])
        .filter(({ kind }) => kind === 'cluster-created')
        .map((event) => [event.cluster, event.time]),
    );
    const members = groupBy(view.snapshot.proxies, ({ cluster }) => cluster);
    const clusters = new Map<string, ClusterFrame>();
    for (const [index, monitored] of view.clusters.entries()) {
      const { name: cluster, migrations } = monitored;
      const namesake = this.#frame?.clusters.get(cluster);
      const createdAt = creations.get(cluster) ?? namesake?.createdAt ?? 0;
      const previous = namesake?.createdAt === createdAt ? namesake : undefined;
      const options = {
        ...this.poller.access,
        broker: this.#host.client,
        signal: this.#signal,
        cluster,
      };
      const history = previous?.history ?? new ClusterHistory();
      const sampler = previous?.sampler ?? new KeySampler(options, this.#host.clock);
      const meter = previous?.meter ?? new ShardMeter();
      const sample = meter.measure(monitored, members.get(cluster) ?? []);
      history.record(view.time, sample, monitored.errors);
      sampler.proxyCount = this.#host.state().clusters.get(cluster)?.proxies.length ?? 0;
      const [plan = null, last = null] = [plans[index], previous?.migration];
      const migration = plan === null ? last : trackMigrations(last, view, plan, migrations);
      clusters.set(cluster, { monitored, createdAt, migration, history, meter, sampler });
    }
    this.#frame = { ...view, clusters };
    this.#visitClusters(this.#frame).catch((error: unknown) =>
      this.#host.logger.error({ error }, 'the console failed to collect data'),
    );
  }

  /** Returns `null` if the broker cannot be queried. */
  async #fetchPlan(name: string): Promise<Omit<ClusterMigrations, 'clusterName'> | null> {
    const stored = this.#host.state().clusters.get(name);
    if (stored === undefined || stored.migrations.length === 0) return NO_MIGRATIONS;
    try {
      const plan = this.#plans.get(stored) ?? (await this.#host.client.migrations(name));
      this.#plans.set(stored, plan);
      return plan;
    } catch (error) {
      if (describeError(error) === null) throw error;
      return null;
    }
  }

  // One cluster at a time, so that many clusters do not cause a burst of connections.
  async #visitClusters({ clusters, snapshot }: Frame): Promise<void> {
    if (this.#isVisiting) return;
    this.#isVisiting = true;
    const { isWatched, idleIntervalMs } = this.poller;
    const { heatMs, heatMsPerProxy } = isWatched ? RATES.watched : RATES.idle;
    const intervalMs = Math.max(heatMs, heatMsPerProxy * snapshot.proxies.length);
    const members = groupBy(snapshot.proxies, ({ report }): string => report?.cluster ?? '');
    const activeSaveMs = isWatched ? SAVE_INTERVALS * idleIntervalMs : IDLE_SAVE_MS;
    const saveMs = this.#host.getRole() === 'active' ? activeSaveMs : Infinity;
    try {
      for (const [name, { sampler, history }] of clusters) {
        if (this.#signal.aborted) return;
        await this.#charts.sync(history, members.get(name) ?? [], saveMs);
        await sampler.sampleHeat(intervalMs);
      }
    } finally {
      this.#isVisiting = false;
    }
  }
}
