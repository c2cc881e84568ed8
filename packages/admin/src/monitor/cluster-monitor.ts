import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';

import { sleep } from '../abort.ts';
import type { ClusterAccess } from '../cluster-access.ts';
import { checkOptionNames, checkPositiveInteger } from '../context.ts';
import { NodeProbe, type NodeAccess } from '../node-probe.ts';
import { withBrokerRelay } from '../status/broker-relay.ts';
import {
  fetchDeployment,
  fetchFailures,
  fetchLayout,
  type Failures,
  type Layout,
} from '../status/metadata.ts';
import { observeProxy } from '../status/observe.ts';
import { fetchBrokerView, probePorts, PROBES_MAX } from '../status/probe-ports.ts';
import { BROKER_VANTAGE, LOCAL_VANTAGE } from '../status/service-tracker.ts';
import { MonitorState } from './monitor-state.ts';
import type { MonitorView } from '../status/view.ts';

/** Options of `ClusterMonitor`. */
export interface MonitorOptions {
  /** Called when the metadata or the health of a proxy changes, and otherwise once per interval, or about every 10 s with 1,000 proxies. */
  readonly onUpdate: (view: MonitorView) => void;
  /** Time between updates. Up to 100 proxies are polled per interval. Default: 1000. */
  readonly intervalMs?: number | undefined;
  /** Names this process in the problems that its probes find. Default: `this machine`. */
  readonly vantage?: string | undefined;
  /**
   * `MonitorHost.getRevision`, for a monitor inside a broker. While it returns the same number, the broker's failures and
   * members are read only every 30 s. Default: they are read in every update.
   */
  readonly getRevision?: (() => number | null) | undefined;
}

/** How long an update waits for the broker, and then for the proxies. Later replies appear in the next update. */
const REPLY_WAIT_MS = 250;
/** The minimum time between two updates that are caused by metadata changes. */
const CHANGE_GAP_MS = 250;
/** A view takes time in proportion to the number of proxies, of which each round polls only a part. */
const VIEW_GAP_MS_PER_ROUND = 1000;
/** A broker that takes longer to return its epoch is reported, although the request continues. */
const BROKER_WAIT_MS = 1500;
/** That time is counted in steps, so that a stall of this process is not blamed on the broker. */
const WAIT_STEP_MS = 250;
const WATCH_RETRY_MS = 1000;
/** Failure reports expire without changing the revision. */
const FAILURES_AGE_MS_MAX = 30_000;
/** The `Deployment` is fetched once in this many polls of all proxies. */
const DEPLOYMENT_CYCLES = 30;

/**
 * Continuously polls the broker and the proxies of all clusters, and derives rates and latencies per shard. It keeps
 * one connection to each proxy, probes its ports for clients every few seconds, and never connects to a Redis server.
 * Without the control password, it queries the proxies through the broker.
 */
export class ClusterMonitor {
  readonly #broker: BrokerClient;
  #access: NodeAccess;
  readonly #onUpdate: MonitorOptions['onUpdate'];
  readonly #getRevision: MonitorOptions['getRevision'];
  readonly #vantage: string;
  readonly #state: MonitorState;
  /** The proxies whose ports for clients are being probed. */
  readonly #probing = new Set<NodeAddress>();
  readonly #probes = new Map<NodeAddress, NodeProbe>();
  readonly #end = new AbortController();
  /** Unexpected errors of background tasks. */
  readonly #errors: unknown[] = [];
  #intervalMs = 1000;
  #wakeUp = new AbortController();
  #layout: Layout | null = null;
  /** The layout may have changed even if the epoch has not. */
  #isLayoutStale = false;
  #isFetching = false;
  #failures: { readonly revision: number; readonly at: number; readonly value: Failures } | null =
    null;
  #published: { readonly at: number; readonly layout: Layout | null } = {
    at: Number.NEGATIVE_INFINITY,
    layout: null,
  };
  #deploymentAt = Number.NEGATIVE_INFINITY;

  /** @throws AdminError INVALID_OPTION or INVALID_ARGUMENT */
  constructor(broker: BrokerClient, access: ClusterAccess, options: MonitorOptions) {
    checkOptionNames(options, ['onUpdate', 'intervalMs', 'vantage', 'getRevision']);
    this.#vantage = options.vantage ?? LOCAL_VANTAGE;
    this.#state = new MonitorState(this.#vantage);
    this.#broker = broker;
    this.#access = withBrokerRelay(access.proxies, broker);
    this.#onUpdate = options.onUpdate;
    this.#getRevision = options.getRevision;
    this.setIntervalMs(options.intervalMs ?? this.#intervalMs);
  }

  /**
   * Changes the time between updates, with immediate effect.
   * @throws AdminError INVALID_ARGUMENT unless it is a positive integer
   */
  setIntervalMs(intervalMs: number): void {
    checkPositiveInteger('intervalMs', intervalMs);
    if (intervalMs !== this.#intervalMs) this.#wakeUp.abort();
    this.#intervalMs = intervalMs;
  }

  /**
   * Polls until the signal is aborted, then closes its connections. Outages of the broker and the proxies are reported
   * in the views. Rejects if `onUpdate` throws. Call it only once.
   */
  async run(stop: AbortSignal): Promise<void> {
    if (stop.aborted) return;
    const { signal } = this.#end;
    stop.addEventListener('abort', () => this.#end.abort(), { signal });
    signal.addEventListener('abort', () => this.#wakeUp.abort());
    void this.#guard(this.#watch(signal));
    try {
      for (let roundAt = Number.NEGATIVE_INFINITY; !signal.aborted;) {
        const isWoken = this.#wakeUp.signal.aborted;
        this.#wakeUp = new AbortController();
        const now = performance.now();
        const isRound = now >= roundAt + this.#intervalMs;
        if (isRound) roundAt = now;
        await this.#update(isRound, signal);
        if (!signal.aborted) this.#publish(isWoken);
        if (!signal.aborted) this.#probeService();
        // Timers can fire up to a millisecond early.
        const delayMs = roundAt + this.#intervalMs - performance.now() + 2;
        await sleep(Math.max(0, delayMs), this.#wakeUp.signal);
      }
      if (this.#errors.length > 0) throw this.#errors[0];
    } finally {
      this.#end.abort();
      this.#closeProbes(() => true);
    }
  }

  async #update(isRound: boolean, signal: AbortSignal): Promise<void> {
    const state = this.#state;
    if (!this.#isFetching) await this.#refreshMetadata(signal);
    if (signal.aborted) return;
    this.#closeProbes((address) => !state.has(address));
    if (isRound) await waitFor(this.#poll(state.startRound()), signal, REPLY_WAIT_MS);
    for (let due; !signal.aborted && (due = state.startRequiredPolls()).length > 0;) {
      await waitFor(this.#poll(due), signal);
    }
    const isFirst =
      this.#published.at === Number.NEGATIVE_INFINITY && (this.#layout?.clusters.size ?? 0) > 0;
    if (isFirst && state.observedEpoch === 0 && this.#vantage !== BROKER_VANTAGE) {
      // No proxy has replied. This machine may reach only the broker, which then relays.
      this.#access = withBrokerRelay({ ...this.#access, isRemote: true }, this.#broker);
      this.#closeProbes(() => true);
      if (!signal.aborted) await waitFor(this.#poll(state.startRound()), signal);
    }
  }

  #publish(isWoken: boolean): void {
    const now = performance.now();
    const gapMs = VIEW_GAP_MS_PER_ROUND * (this.#state.roundsPerCycle - 1);
    const isUrgent =
      isWoken || this.#state.hasHealthChanged || this.#published.layout !== this.#layout;
    if (!isUrgent && now - this.#published.at < gapMs) return;
    const view = this.#state.createView(Date.now(), this.#intervalMs);
    if (view === null) return;
    this.#published = { at: now, layout: this.#layout };
    this.#onUpdate(view);
  }

  async #refreshMetadata(signal: AbortSignal): Promise<void> {
    const previous = this.#layout;
    const fetching = this.#guard(this.#fetchMetadata());
    await waitFor(fetching, signal, REPLY_WAIT_MS);
    if (!this.#isFetching) return;
    void fetching.finally(() => {
      if (this.#isLayoutStale || this.#layout !== previous) this.#wakeUp.abort();
    });
  }

  async #fetchMetadata(): Promise<void> {
    const broker = this.#broker;
    const state = this.#state;
    const { observedEpoch } = state;
    const previous = this.#layout;
    const isStale = this.#isLayoutStale;
    this.#isLayoutStale = false;
    this.#isFetching = true;
    try {
      const [epoch, failures] = await Promise.all([this.#fetchEpoch(), this.#fetchFailures()]);
      const layout =
        previous?.epoch === epoch && !isStale ? previous : await fetchLayout(broker, previous);
      this.#layout = layout;
      state.setMetadata(layout, failures, observedEpoch);
      void this.#guard(this.#refreshDeployment());
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
      state.brokerError =
        (error.code.startsWith('EXTERNAL') ? error.explanation : null) ?? error.message;
      // The broker may come back with other metadata under the same epochs.
      this.#layout = null;
      this.#failures = null;
    } finally {
      this.#isFetching = false;
    }
  }

  async #fetchFailures(): Promise<Failures> {
    const [revision, at] = [this.#getRevision?.() ?? null, performance.now()];
    const last = this.#failures;
    if (last?.revision === revision && at - last.at < FAILURES_AGE_MS_MAX) return last.value;
    const value = await fetchFailures(this.#broker);
    // The revision does not cover an unreachable shared storage.
    this.#failures =
      revision === null || value.unreadiness !== null ? null : { revision, at, value };
    return value;
  }

  #fetchEpoch(): Promise<number> {
    let waitedMs = 0;
    const timer = setInterval(() => {
      waitedMs += WAIT_STEP_MS;
      if (waitedMs !== BROKER_WAIT_MS || this.#layout === null) return;
      this.#state.brokerError ??= 'it or its storage does not respond';
      this.#wakeUp.abort();
    }, WAIT_STEP_MS).unref();
    return this.#broker.epoch().finally(() => clearInterval(timer));
  }

  async #refreshDeployment(): Promise<void> {
    const periodMs = DEPLOYMENT_CYCLES * this.#state.roundsPerCycle * this.#intervalMs;
    if (performance.now() < this.#deploymentAt + periodMs) return;
    this.#deploymentAt = performance.now();
    try {
      this.#state.deployment = await fetchDeployment(this.#broker);
    } catch (error) {
      // An outage is reported by `#fetchMetadata`.
      if (!(error instanceof BrokerClientError)) throw error;
    }
  }

  async #watch(signal: AbortSignal): Promise<void> {
    let cursor: Parameters<BrokerClient['watch']>[0] = null;
    while (!signal.aborted) {
      try {
        const { epoch, stream, isResync, proxies } = await this.#broker.watch(cursor, { signal });
        // The first response is compared with the layout, so that no change in between is missed.
        const isChanged =
          cursor === null
            ? this.#layout !== null && epoch !== this.#layout.epoch
            : isResync || epoch !== cursor.epoch || proxies.length > 0;
        if (cursor !== null || this.#layout !== null) cursor = { epoch, stream };
        if (isChanged) {
          if (isResync) this.#layout = null;
          this.#isLayoutStale = true;
          this.#wakeUp.abort();
        }
        await sleep(CHANGE_GAP_MS, signal);
      } catch (error) {
        // Meanwhile, the next update notices a new epoch.
        if (!(error instanceof BrokerClientError)) throw error;
        await sleep(Math.max(WATCH_RETRY_MS, this.#intervalMs), signal);
      }
    }
  }

  #poll(addresses: readonly NodeAddress[]): Promise<void> {
    const polls = addresses.map(async (address) => {
      const probe = this.#probes.get(address) ?? new NodeProbe(address, this.#access);
      this.#probes.set(address, probe);
      this.#state.finishPoll(address, await observeProxy(probe));
      // A probe that was closed during the poll may have reconnected.
      if (this.#probes.get(address) !== probe) probe.close();
    });
    return this.#guard(Promise.all(polls));
  }

  /** The results appear in a later update. */
  #probeService(): void {
    const state = this.#state;
    const due = state.listDueProbes(Date.now(), this.#intervalMs);
    const targets = due.filter(({ proxy }) => !this.#probing.has(proxy));
    for (const target of targets.slice(0, PROBES_MAX - this.#probing.size)) {
      this.#probing.add(target.proxy);
      const probe = probePorts(state.service, target, this.#access);
      void this.#guard(probe.finally(() => this.#probing.delete(target.proxy)));
    }
    if (!state.service.isBlind || this.#vantage === BROKER_VANTAGE)
      state.service.recordBroker(0, null);
    else if (targets.length > 0) void this.#guard(fetchBrokerView(state.service, this.#broker));
  }

  #closeProbes(shouldClose: (address: NodeAddress) => boolean): void {
    for (const [address, probe] of this.#probes) {
      if (!shouldClose(address)) continue;
      probe.close();
      this.#probes.delete(address);
    }
  }

  /** Makes `run` reject if a task that it may not be waiting for does. */
  async #guard(task: Promise<unknown>): Promise<void> {
    await task.catch((error: unknown) => {
      this.#errors.push(error);
      this.#end.abort();
    });
  }
}

/** Waits until a task has ended, the signal is aborted or the time is up. The task continues. */
function waitFor(task: Promise<void>, signal: AbortSignal, timeoutMs?: number): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', finish);
      resolve();
    };
    const timer = timeoutMs === undefined ? undefined : setTimeout(finish, timeoutMs);
    signal.addEventListener('abort', finish);
    if (signal.aborted) finish();
    void task.then(finish);
  });
}
