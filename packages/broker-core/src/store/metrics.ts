import { monitorEventLoopDelay, type IntervalHistogram } from 'node:perf_hooks';
import { Counter, Gauge, Histogram, Registry } from 'prom-client';
import { listBlockedFailovers } from '../core/operations/failover-ops.ts';
import type { StoreEvent } from '../core/state/command.ts';
import { countMigrations, countProxies, countShards } from '../core/state/counts.ts';
import type { StoreState } from '../core/state/model.ts';
import { BrokerError } from '../errors.ts';
import type { Mutation } from './mutation.ts';

/** Callbacks that provide gauge values at scrape time. */
export interface MetricSources {
  readonly state: () => StoreState;
  readonly queueLength: () => number;
  readonly watcherCount: () => number;
  readonly connectionCount: () => Promise<number>;
  readonly isWriter: () => boolean;
  /** Milliseconds since the Unix epoch, or `null` without TLS. */
  readonly certificateExpiresAt: () => number | null;
  readonly hasDifferingRoles: () => boolean;
}

const PREFIX = 'undermoon_broker_';
const REQUEST_BUCKETS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5, 30];
const SAVE_BUCKETS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 2, 10];
const DELAY_RESOLUTION_MS = 20;
const NANOSECONDS = 1e9;

const SHARD_CHANGES: ReadonlyMap<StoreEvent['kind'], string> = new Map([
  ['replica-out-of-sync', 'shrink'],
  ['replica-in-sync', 'expand'],
  ['replica-promoted', 'promotion'],
]);

/** The Prometheus metrics of one broker, in their own registry. */
export class BrokerMetrics {
  readonly #registry = new Registry();
  readonly #requests: Histogram<'method' | 'route' | 'code'>;
  readonly #saves: Histogram<'outcome'>;
  readonly #mutations: Counter<'command' | 'outcome'>;
  readonly #shardChanges: Counter<'change'>;
  readonly #delay: IntervalHistogram;
  #unregister = (): void => undefined;

  constructor(sources: MetricSources) {
    const registers = [this.#registry];
    this.#requests = new Histogram({
      name: `${PREFIX}http_request_duration_seconds`,
      help: 'HTTP request duration. For /watch this includes the time spent waiting.',
      labelNames: ['method', 'route', 'code'],
      buckets: REQUEST_BUCKETS,
      registers,
    });
    this.#saves = new Histogram({
      name: `${PREFIX}save_duration_seconds`,
      help: 'Time taken to persist a change.',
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
      help: 'Changes of shards: shrink (replica out of sync), expand (back in sync) or promotion.',
      labelNames: ['change'],
      registers,
    });
    for (const change of SHARD_CHANGES.values()) this.#shardChanges.inc({ change }, 0);
    this.#delay = monitorEventLoopDelay({ resolution: DELAY_RESOLUTION_MS });
    this.#addStoreGauges(sources);
    this.#addProcessGauges();
  }

  /**
   * Starts monitoring event loop delay, and adds the broker's metrics to the application's registry. That gets no
   * process metrics, which would collide with prom-client's defaults. Throws INVALID_OPTION if a name is taken.
   */
  start(registry: Registry | null): void {
    if (registry !== null) this.#register(registry);
    this.#delay.enable();
  }

  stop(): void {
    this.#delay.disable();
    this.#unregister();
  }

  #register(registry: Registry): void {
    const names = this.#registry
      .getMetricsAsArray()
      .map(({ name }) => name)
      .filter((name) => name.startsWith(PREFIX));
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

  get contentType(): string {
    return this.#registry.contentType;
  }

  text(): Promise<string> {
    return this.#registry.metrics();
  }

  observeRequest(labels: { method: string; route: string; code: number }, seconds: number): void {
    this.#requests.observe(labels, seconds);
  }

  observeMutation({ command, outcome, events = [] }: Mutation): void {
    this.#mutations.inc({ command: command.kind, outcome });
    for (const { kind } of events) {
      const change = SHARD_CHANGES.get(kind);
      if (change !== undefined) this.#shardChanges.inc({ change });
    }
  }

  /** Runs a save and records its duration and outcome. */
  async timeSave(save: () => Promise<void>): Promise<void> {
    const end = this.#saves.startTimer();
    let outcome = 'failed';
    try {
      await save();
      outcome = 'ok';
    } finally {
      end({ outcome });
    }
  }

  #addStoreGauges(sources: MetricSources): void {
    const { state } = sources;
    this.#gauge('epoch', 'Global epoch.', () => state().globalEpoch);
    this.#gauge('clusters', 'Number of clusters.', () => state().clusters.size);
    this.#gauge('migrations', 'Number of queued and running slot migrations.', () =>
      countMigrations(state()),
    );
    this.#gauge(
      'failures',
      'Number of proxies with a failure report.',
      () => state().failures.size,
    );
    this.#gauge(
      'failovers_blocked',
      'Number of shards whose master is down and whose replica cannot be promoted.',
      () => listBlockedFailovers(state()).length,
    );
    if (sources.certificateExpiresAt() !== null) {
      this.#gauge(
        'tls_certificate_expiry_timestamp_seconds',
        'Time at which the TLS certificate or one of its CAs expires.',
        () => (sources.certificateExpiresAt() ?? 0) / 1000,
      );
    }
    this.#gauge('queue_length', 'Number of queued mutations.', sources.queueLength);
    this.#gauge('watchers', 'Number of open watch requests.', sources.watcherCount);
    this.#gauge('is_leader', '1 if this broker is the leader, otherwise 0.', () =>
      Number(sources.isWriter()),
    );
    this.#gauge(
      'roles_differ',
      '1 if changes are rejected because the proxies have newer, conflicting metadata, otherwise 0.',
      () => Number(sources.hasDifferingRoles()),
    );
    this.#gauge('connections', 'Number of open connections.', sources.connectionCount);
    this.#gaugeByState('proxies', 'Number of proxies by state: member, free or failed.', () =>
      Object.entries(countProxies(state())),
    );
    this.#gaugeByState(
      'shards',
      'Number of shards by state: in-sync, promoting, out-of-sync or untracked.',
      () => Object.entries(countShards(state())),
    );
  }

  #gaugeByState(name: string, help: string, read: () => readonly [string, number][]): void {
    const gauge: Gauge = new Gauge({
      name: `${PREFIX}${name}`,
      help,
      labelNames: ['state'],
      registers: [this.#registry],
      collect: () => {
        for (const [state, count] of read()) gauge.set({ state }, count);
      },
    });
  }

  // These use the standard process metric names of the Prometheus client libraries.
  #addProcessGauges(): void {
    const registers = [this.#registry];
    let countedCpu = 0;
    const cpu = new Counter({
      name: 'process_cpu_seconds_total',
      help: 'CPU time of the process.',
      registers,
      collect: () => {
        const { user, system } = process.cpuUsage();
        const seconds = (user + system) / 1e6;
        cpu.inc(Math.max(0, seconds - countedCpu));
        countedCpu = seconds;
      },
    });
    const add = (name: string, help: string, read: () => number): void => {
      const gauge: Gauge = new Gauge({ name, help, registers, collect: () => gauge.set(read()) });
    };
    const startedAt = Math.round(Date.now() / 1000 - process.uptime());
    add('process_start_time_seconds', 'Process start time in Unix seconds.', () => startedAt);
    add('process_resident_memory_bytes', 'Resident memory.', () => process.memoryUsage.rss());
    add('nodejs_heap_used_bytes', 'Used heap.', () => process.memoryUsage().heapUsed);
    add(
      'nodejs_eventloop_delay_p99_seconds',
      '99th percentile of event loop delay since startup.',
      () => {
        // The histogram has no meaningful percentile before its first sample.
        const { count } = this.#delay;
        return count === 0 ? 0 : this.#delay.percentile(99) / NANOSECONDS;
      },
    );
  }

  #gauge(name: string, help: string, read: () => number | Promise<number>): void {
    const gauge: Gauge = new Gauge({
      name: `${PREFIX}${name}`,
      help,
      registers: [this.#registry],
      collect: async () => gauge.set(await read()),
    });
  }
}
