import {
  ClusterMonitor,
  createClusterAccess,
  findMargin,
  type Margin,
  type AccessOptions,
  type ClusterView as MonitoredCluster,
  type MonitorView,
  type Snapshot,
} from '@undermoon/admin';
import type { ClusterMigrations, ConsoleHost, StoredCluster } from '@undermoon/broker-api';
import { groupBy, type CancelTimer } from '@undermoon/runtime';

import { ChartStore } from './chart-store.ts';
import { ConsoleError, describeError } from './errors.ts';
import { ClusterHistory } from './history.ts';
import { KeySampler } from './key-sampler.ts';
import { trackMigrations, type MigrationState } from './migrations.ts';
import { ProblemRecorder } from './problem-recorder.ts';

/** The rates with and without an open page. The heat map is sampled once per `heatMs`, or per `heatMsPerProxy`. */
const RATES = {
  watched: { intervalMs: 1000, heatMs: 5000, heatMsPerProxy: 100 },
  idle: { intervalMs: 2000, heatMs: 60_000, heatMsPerProxy: 600 },
} as const;
/** Without an open page, a large installation is polled less often. */
const IDLE_MS_PER_PROXY = 150;
const IDLE_MS_MAX = 15_000;
/** The charts are saved once in this many idle intervals. */
const SAVE_INTERVALS = 2;
/** A page counts as open for this long after its last request. */
const WATCHED_MS = 10_000;
const FRESH_MS = 3000;
const FRAME_WAIT_MS = 3000;
const NO_MIGRATIONS = { isPaused: false, migrations: [] };

/** The current data of a cluster, and the stores of its past. */
export interface ClusterFrame {
  readonly monitored: MonitoredCluster;
  /** Unix milliseconds, or 0 if the timeline does not say. It tells clusters of the same name apart. */
  readonly createdAt: number;
  readonly migration: MigrationState | null;
  readonly history: ClusterHistory;
  readonly sampler: KeySampler;
}

/** One update of the collector, from which all views are built. */
export interface Frame extends Omit<MonitorView, 'clusters' | 'snapshot'> {
  readonly snapshot: Snapshot;
  readonly margin: Margin | null;
  readonly clusters: ReadonlyMap<string, ClusterFrame>;
}

/** Polls the proxies for all open pages: every second while there is one, and otherwise just enough for the charts and the timeline. */
export class Collector {
  readonly #host: ConsoleHost;
  readonly #access: AccessOptions;
  readonly #signal: AbortSignal;
  readonly #plans = new WeakMap<StoredCluster, ClusterMigrations>();
  readonly #recorder: ProblemRecorder;
  readonly #charts: ChartStore;
  readonly #waiters = new Set<() => void>();
  #running: { readonly monitor: ClusterMonitor; readonly controller: AbortController } | null =
    null;
  #rate: (typeof RATES)[keyof typeof RATES] = RATES.idle;
  #frame: Frame | null = null;
  #publishedAt = -Infinity;
  #requestedAt = -Infinity;
  #updateCount = 0;
  #isVisiting = false;
  #cancelTimer: CancelTimer = () => undefined;

  /** It works until `signal` is aborted. */
  constructor(host: ConsoleHost, access: AccessOptions, signal: AbortSignal) {
    this.#host = host;
    this.#access = access;
    this.#signal = signal;
    this.#recorder = new ProblemRecorder(host);
    this.#charts = new ChartStore(createClusterAccess(access));
    this.#schedule();
    signal.addEventListener('abort', () => {
      this.#cancelTimer();
      this.#stopMonitor();
      for (const wake of this.#waiters) wake();
    });
  }

  /**
   * Returns the latest data, and counts the caller as an open page.
   * @throws ConsoleError LOADING if there is none yet
   */
  async read(): Promise<Frame> {
    const { clock } = this.#host;
    const wasWatched = this.#isWatched;
    this.#requestedAt = clock.monotonicMs();
    this.#adjust();
    const isStale = !wasWatched && this.#requestedAt - this.#publishedAt > FRESH_MS;
    if (this.#frame === null || isStale) await this.#waitForFrame();
    if (this.#frame !== null) return this.#frame;
    throw new ConsoleError('LOADING', 'the console is still collecting its first data');
  }

  /** The latest margin, or `null` while nothing is collected. Reading it does not count as an open page. */
  get margin(): Margin | null {
    return (this.#running && this.#frame?.margin) ?? null;
  }

  get #isWatched(): boolean {
    return this.#host.clock.monotonicMs() - this.#requestedAt < WATCHED_MS;
  }

  get #idleMs(): number {
    const scaledMs = IDLE_MS_PER_PROXY * this.#host.state().proxies.size;
    return Math.min(IDLE_MS_MAX, Math.max(RATES.idle.intervalMs, scaledMs));
  }

  #schedule(): void {
    this.#cancelTimer = this.#host.clock.after(RATES.idle.intervalMs, () => {
      this.#schedule();
      this.#adjust();
    });
  }

  #adjust(): void {
    if (this.#signal.aborted) return;
    // A follower polls too. Once it has lost its storage, it could no longer find out which proxies there are.
    if (!this.#isWatched && this.#host.getRole() === 'standby') return this.#stopMonitor();
    this.#rate = this.#isWatched ? RATES.watched : RATES.idle;
    if (this.#running === null) this.#runMonitor().catch(this.#logError);
    this.#running?.monitor.setIntervalMs(this.#isWatched ? this.#rate.intervalMs : this.#idleMs);
  }

  async #runMonitor(): Promise<void> {
    const monitor = new ClusterMonitor(this.#host.client, createClusterAccess(this.#access), {
      intervalMs: this.#rate.intervalMs,
      onUpdate: (view) => void this.#update(view).catch(this.#logError),
    });
    const running = { monitor, controller: new AbortController() };
    this.#running = running;
    try {
      await monitor.run(running.controller.signal);
    } finally {
      if (this.#running === running) this.#stopMonitor();
    }
  }

  #stopMonitor(): void {
    this.#running?.controller.abort();
    this.#running = null;
  }

  async #update(view: MonitorView): Promise<void> {
    const { snapshot, time } = view;
    if (snapshot === null) return;
    this.#recorder.update(view).catch(this.#logError);
    const update = ++this.#updateCount;
    const planned = view.brokerError === null ? view.clusters : [];
    const plans = await Promise.all(planned.map(({ name }) => this.#fetchPlan(name)));
    if (update !== this.#updateCount || this.#signal.aborted) return;
    const creations = new Map(
      (this.#host.state().timeline ?? [])
        .filter(({ kind }) => kind === 'cluster-created')
        .map((event) => [event.cluster, event.time]),
    );
    const clusters = new Map<string, ClusterFrame>();
    for (const [index, monitored] of view.clusters.entries()) {
      const { name: cluster, migrations, shards } = monitored;
      const namesake = this.#frame?.clusters.get(cluster);
      const createdAt = creations.get(cluster) ?? namesake?.createdAt ?? 0;
      const previous = namesake?.createdAt === createdAt ? namesake : undefined;
      const options = { ...this.#access, broker: this.#host.client, signal: this.#signal, cluster };
      const history = previous?.history ?? new ClusterHistory();
      const sampler = previous?.sampler ?? new KeySampler(options, this.#host.clock);
      history.record(time, monitored);
      // A chunk has two shards and two proxies.
      sampler.proxyCount = shards.length;
      const [plan = null, last = null] = [plans[index], previous?.migration];
      const migration = plan === null ? last : trackMigrations(last, view, plan, migrations);
      clusters.set(cluster, { monitored, createdAt, migration, history, sampler });
    }
    const margin = view.brokerError === null ? findMargin(snapshot) : null;
    this.#frame = { ...view, margin, snapshot, clusters };
    this.#publishedAt = this.#host.clock.monotonicMs();
    for (const wake of this.#waiters) wake();
    await this.#visitClusters(this.#frame);
  }

  /** Returns `null` if the broker cannot be queried. */
  async #fetchPlan(name: string): Promise<Omit<ClusterMigrations, 'clusterName'> | null> {
    const stored = this.#host.state().clusters.get(name);
    const isMigrating = stored?.chunks.some(
      ({ migratingSlots }) => migratingSlots.flat().length > 0,
    );
    if (stored === undefined || isMigrating !== true) return NO_MIGRATIONS;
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
    const { heatMs, heatMsPerProxy } = this.#rate;
    const intervalMs = Math.max(heatMs, heatMsPerProxy * snapshot.proxies.length);
    const members = groupBy(snapshot.proxies, ({ report }): string => report?.cluster ?? '');
    const saveMs = this.#host.getRole() === 'active' ? SAVE_INTERVALS * this.#idleMs : Infinity;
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

  #waitForFrame(): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        this.#waiters.delete(wake);
        resolve();
      };
      const cancel = this.#host.clock.after(FRAME_WAIT_MS, wake);
      this.#waiters.add(wake);
    });
  }

  readonly #logError = (error: unknown): void => {
    this.#host.logger.error({ error }, 'the console failed to collect data');
  };
}
