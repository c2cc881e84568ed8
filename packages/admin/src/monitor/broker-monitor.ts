import type { BrokerMonitor, MonitorHost } from '@undermoon/broker-api/client';
import { getAlignedDelayMs, type CancelTimer } from '@undermoon/runtime';

import { createClusterAccess, type AccessOptions } from '../cluster-access.ts';
import { AdminError } from '../errors.ts';
import { findMargin, type Margin } from '../status/judge/margin.ts';
import { selectVisibleProblems } from '../status/problem.ts';
import { BROKER_VANTAGE } from '../status/judge/service-tracker.ts';
import type { MonitorView, ObservedView } from '../status/view.ts';
import { ClusterMonitor } from './cluster-monitor.ts';
import { ProblemRecorder } from './problem-recorder.ts';

const WATCHED_INTERVAL_MS = 1000;
const IDLE_INTERVAL_MS = 2000;
/** The interval once there has been no command, migration or change of the problems for `QUIET_AFTER_MS`. */
const QUIET_INTERVAL_MS = 6000;
const QUIET_AFTER_MS = 10_000;
/** Without a reader, a large installation is polled less often. */
const IDLE_MS_PER_PROXY = 150;
const IDLE_MS_MAX = 15_000;
/** The installation counts as watched for this long after a read. */
const WATCHED_MS = 10_000;
/** The first reader waits for a new view if the last one is older than this, for up to `VIEW_WAIT_MS`. */
const FRESH_MS = 3000;
const VIEW_WAIT_MS = 3000;

/** A view with its failure margin. */
export interface PolledView extends ObservedView {
  /** `null` if it is unknown, as while `brokerError` is set. */
  readonly margin: Margin | null;
}

/** Derives data from a view, which readers get only afterwards. `isLatest` turns false once a newer view has arrived. */
export type ViewListener = (view: PolledView, isLatest: () => boolean) => Promise<void>;

/**
 * Creates the monitor for the `monitor` option of one broker, which starts and stops it. It polls the proxies with the
 * broker's `controlPassword` and `tls`, records problems and outages in the timeline, and supplies
 * `GET /api/v3/problems` and the metrics of availability and failure margin. A second broker that is given the same one fails to start with
 * INVALID_OPTION.
 */
export function createBrokerMonitor(): BrokerMonitor {
  const controller = new AbortController();
  let poller: BrokerPoller | null = null;
  return {
    start: (host) => {
      if (poller !== null || controller.signal.aborted)
        throw new AdminError('INVALID_OPTION', 'monitor: already used; create one for each broker');
      poller = new BrokerPoller(host, controller.signal);
    },
    stop: () => controller.abort(),
    listProblems: async (clusters) => (await poller?.listProblems(clusters)) ?? null,
    getRedundancy: () => poller?.getRedundancy() ?? [],
    getAvailability: () => poller?.getAvailability() ?? [],
  };
}

/**
 * The work of a `BrokerMonitor`, on which the web console builds too. It polls the proxies every second while it has
 * readers, and otherwise just enough for the timeline.
 */
export class BrokerPoller implements Omit<BrokerMonitor, 'start' | 'stop'> {
  /** The broker's login and certificates for the proxies. */
  readonly access: AccessOptions;
  readonly #host: MonitorHost;
  readonly #signal: AbortSignal;
  readonly #onView: ViewListener | undefined;
  readonly #recorder: ProblemRecorder;
  readonly #waiters = new Set<() => void>();
  #running: { readonly monitor: ClusterMonitor; readonly controller: AbortController } | null =
    null;
  #view: PolledView | null = null;
  #publishedAt = -Infinity;
  #requestedAt = -Infinity;
  #activeAt = -Infinity;
  #updateCount = 0;
  #cancelTimer: CancelTimer = () => undefined;

  /** It works until `signal` is aborted. */
  constructor(host: MonitorHost, signal: AbortSignal, onView?: ViewListener) {
    const { controlPassword, tls } = host;
    const proxies = controlPassword && {
      username: 'undermoon',
      // Read for each connection, because the password can be rotated.
      get password() {
        return controlPassword.current;
      },
    };
    this.access = { credentials: { proxies }, tls };
    this.#host = host;
    this.#signal = signal;
    this.#onView = onView;
    this.#recorder = new ProblemRecorder(host);
    this.#schedule();
    signal.addEventListener('abort', () => {
      this.#cancelTimer();
      this.#stopMonitor();
      for (const wake of this.#waiters) wake();
    });
  }

  /** True for ten seconds after a read. */
  get isWatched(): boolean {
    return this.#host.clock.monotonicMs() - this.#requestedAt < WATCHED_MS;
  }

  /** The time between polls while it is not watched. */
  get idleIntervalMs(): number {
    const scaledMs = IDLE_MS_PER_PROXY * this.#host.state().proxies.size;
    return Math.min(IDLE_MS_MAX, Math.max(IDLE_INTERVAL_MS, scaledMs));
  }

  /** Returns the latest view, after waiting a few seconds at most for a fresh one. It is `null` before the first and after the end. */
  async read(): Promise<PolledView | null> {
    if (this.#signal.aborted) return null;
    const wasWatched = this.isWatched;
    const { globalEpoch } = this.#host.state();
    this.#requestedAt = this.#host.clock.monotonicMs();
    this.#adjust();
    const isStale = !wasWatched && this.#requestedAt - this.#publishedAt > FRESH_MS;
    if (this.#view === null || isStale) await this.#waitForView();
    // An idle poll may have begun before the reader's own change.
    if (!wasWatched && this.#view !== null && this.#view.snapshot.epoch < globalEpoch)
      await this.#waitForView();
    return this.#view;
  }

  /** See `BrokerMonitor`. It counts as a read. */
  async listProblems(clusters: readonly string[] | null): Promise<MonitorView['problems'] | null> {
    const view = await this.read();
    return view && selectVisibleProblems(view.problems, clusters);
  }

  /** See `BrokerMonitor`. It does not count as a read. */
  getRedundancy(): Margin['components'] {
    return (this.#running && this.#view?.margin?.components) ?? [];
  }

  /** See `BrokerMonitor`. It does not count as a read. */
  getAvailability(): ReturnType<BrokerMonitor['getAvailability']> {
    return ((this.#running && this.#view?.clusters) ?? []).flatMap(({ name: cluster, shards }) =>
      shards.flatMap(({ id: shard, service }) =>
        (['reads', 'writes'] as const)
          .filter((access) => service[access] !== 'unknown')
          .map((access) => ({ cluster, shard, access, isAvailable: service[access] === 'ok' })),
      ),
    );
  }

  #schedule(): void {
    const { clock } = this.#host;
    this.#cancelTimer = clock.after(getAlignedDelayMs(clock.now(), IDLE_INTERVAL_MS), () => {
      this.#schedule();
      this.#adjust();
    });
  }

  #adjust(): void {
    // Only a standby stops polling. A follower must already know the proxies when it loses its storage, to report on them then.
    if (!this.isWatched && this.#host.getRole() === 'standby') return this.#stopMonitor();
    if (this.#running === null) this.#runMonitor().catch(this.#logError);
    this.#running?.monitor.setIntervalMs(this.#intervalMs);
  }

  get #intervalMs(): number {
    if (this.isWatched) return WATCHED_INTERVAL_MS;
    const isQuiet = this.#view !== null && this.#publishedAt - this.#activeAt >= QUIET_AFTER_MS;
    return Math.max(this.idleIntervalMs, isQuiet ? QUIET_INTERVAL_MS : 0);
  }

  async #runMonitor(): Promise<void> {
    const monitor = new ClusterMonitor(this.#host.client, createClusterAccess(this.access), {
      intervalMs: this.#intervalMs,
      vantage: BROKER_VANTAGE,
      getRevision: () => (this.isWatched ? null : this.#host.getRevision()),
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
    const { snapshot, brokerError } = view;
    if (snapshot === null) return;
    this.#recorder.update(view, this.#host.clock.monotonicMs()).catch(this.#logError);
    const update = ++this.#updateCount;
    const isLatest = (): boolean => update === this.#updateCount && !this.#signal.aborted;
    const margin = brokerError === null ? findMargin(snapshot) : null;
    const polled = { ...view, snapshot, margin };
    await this.#onView?.(polled, isLatest);
    if (!isLatest()) return;
    this.#publishedAt = this.#host.clock.monotonicMs();
    if (this.#view === null || showsActivity(this.#view, view)) this.#activeAt = this.#publishedAt;
    this.#view = polled;
    for (const wake of this.#waiters) wake();
  }

  #waitForView(): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        this.#waiters.delete(wake);
        resolve();
      };
      const cancel = this.#host.clock.after(VIEW_WAIT_MS, wake);
      this.#waiters.add(wake);
    });
  }

  readonly #logError = (error: unknown): void => {
    this.#host.logger.error({ error }, 'the monitor failed to collect data');
  };
}

function showsActivity(before: MonitorView, view: MonitorView): boolean {
  const [earlier, current] = [before, view].map(({ problems }) =>
    problems.map(({ code }) => code).join(),
  );
  return (
    earlier !== current ||
    view.problems.some(({ severity }) => severity === 'critical') ||
    view.clusters.some(
      ({ traffic, migrations }) => traffic?.opsPerSecond !== 0 || migrations.length > 0,
    )
  );
}
