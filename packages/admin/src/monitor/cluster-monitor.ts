import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate, requireDefined, withDeadline } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import { sleep, throwIfAborted } from '../abort.ts';
import type { ClusterAccess } from '../cluster-access.ts';
import { checkOptionNames, checkPositiveInteger, type Context } from '../context.ts';
import { NodeProbe } from '../node-probe.ts';
import { withBrokerRelay } from '../status/collect/broker-relay.ts';
import {
  fetchDeployment,
  fetchFailures,
  fetchMembers,
  fetchLayout,
  type Failures,
  type Layout,
} from '../status/collect/metadata.ts';
import { completeObservation, NO_REPLY, observeProxy } from '../status/collect/observe.ts';
import {
  fetchBrokerView,
  probeMembers,
  probePorts,
  PROBES_MAX,
} from '../status/collect/probe-ports.ts';
import {
  BROKER_VANTAGE,
  CONFIRM_MS,
  LOCAL_VANTAGE,
  RETRIES,
} from '../status/judge/service-tracker.ts';
import { isRunning } from '../status/judge/service.ts';
import type { ProxyStatus } from '../status/snapshot.ts';
import { MonitorState } from './monitor-state.ts';
import type { MonitorView, ObservedView } from '../status/view.ts';
import { getProblemKind } from '../status/problem-codes.ts';
import { computeRates } from '../status/collect/rates.ts';

/** Options of `ClusterMonitor`. */
export interface MonitorOptions {
  /** Called by `run` when the metadata or the health of a proxy changes, and otherwise once per interval, or about every 10 s with 1,000 proxies. */
  readonly onUpdate?: (view: MonitorView) => void;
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
/** The same in a broker, whose monitor always runs. A drain changes the metadata twice for each master. */
const BROKER_CHANGE_GAP_MS = 1000;
/** The minimum time between views, for each extra round that polling all proxies takes. Building a large view is expensive. */
const VIEW_GAP_MS_PER_ROUND = 1000;
/** A broker that takes longer to return its epoch is reported, although the request continues. */
const BROKER_WAIT_MS = 1500;
/** That time is counted in steps, so that a stall of this process is not blamed on the broker. */
const WAIT_STEP_MS = 250;
const WATCH_RETRY_MS = 1000;
/** How long the broker's failures are cached. Reports of failures expire without changing its revision. */
const FAILURES_AGE_MS_MAX = 30_000;
/** The `Deployment` is fetched once in this many polls of all proxies. */
const DEPLOYMENT_CYCLES = 30;
/** How long the broker may take to have the proxies check their links. */
const LINKS_WAIT_MS = 3000;
/** How often `next` observes the installation if the metadata keeps changing meanwhile. */
const ATTEMPTS_MAX = 3;
/** An attempt that takes this long has waited for a timeout, and is repeated only if roles have changed. */
const SLOW_ATTEMPT_MS = 2000;

/**
 * Observes the broker and the proxies of all clusters, continuously with `run` or on demand with `next`, and derives
 * problems, rates and latencies. It keeps one connection to each proxy, and probes its ports for clients.
 * Without the control password, it queries the proxies through the broker.
 */
export class ClusterMonitor {
  readonly #broker: BrokerClient;
  #access: ClusterAccess;
  /** The requests in flight, apart from the watch and the deployment. */
  readonly #tasks = new Set<Promise<void>>();
  /** The end of the last update or observation. They run one at a time. */
  #turn: Promise<unknown> = Promise.resolve();
  #hasChosenRoute = false;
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
  constructor(broker: BrokerClient, access: ClusterAccess, options: MonitorOptions = {}) {
    checkOptionNames(options, ['onUpdate', 'intervalMs', 'vantage', 'getRevision']);
    this.#vantage = options.vantage ?? LOCAL_VANTAGE;
    this.#state = new MonitorState(this.#vantage);
    this.#broker = broker;
    this.#access = { ...access, proxies: withBrokerRelay(access.proxies, broker) };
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
   * in the views. It never connects to a Redis server. Rejects if `onUpdate` throws. Call it only once.
   */
  async run(stop: AbortSignal): Promise<void> {
    if (stop.aborted) return;
    const { signal } = this.#end;
    stop.addEventListener('abort', () => this.close(), { signal });
    signal.addEventListener('abort', () => this.#wakeUp.abort());
    void this.#guard(this.#watch(signal));
    try {
      for (let roundAt = Number.NEGATIVE_INFINITY; !signal.aborted;) {
        const isWoken = this.#wakeUp.signal.aborted;
        this.#wakeUp = new AbortController();
        const now = performance.now();
        const isRound = now >= roundAt + this.#intervalMs;
        if (isRound) roundAt = now;
        await this.#takeTurn(async () => {
          await this.#update(isRound, signal);
          if (!signal.aborted) this.#publish(isWoken);
          if (!signal.aborted) this.#probeService();
        });
        // Timers can fire up to a millisecond early.
        const delayMs = roundAt + this.#intervalMs - performance.now() + 2;
        await sleep(Math.max(0, delayMs), this.#wakeUp.signal);
      }
      if (this.#errors.length > 0) throw this.#errors[0];
    } finally {
      this.close();
    }
  }

  /**
   * Resolves with a view that was observed after the call. It queries a Redis server only if its proxy has no figures
   * for it. `skipProbes` leaves out the ports for clients. Without `run`, call `close` when done.
   * @throws BrokerClientError if the broker cannot be queried, or AdminError INTERRUPTED after `close`
   */
  next({ skipProbes = false }: { readonly skipProbes?: boolean } = {}): Promise<ObservedView> {
    return this.#takeTurn(async () => {
      await this.#observe(!skipProbes);
      const { service } = this.#state;
      if (!service.isBlind) service.recordBroker(0, null);
      const view = this.#createView(!skipProbes);
      if (skipProbes || !service.isBlind || this.#vantage === BROKER_VANTAGE) return view;
      // This machine reaches no cluster port, so only the broker's probes can show that a shard fails.
      await fetchBrokerView(service, this.#broker);
      return this.#createView(true);
    });
  }

  /**
   * Like `next`, for a report: it adds the `Deployment`, new link checks and the broker's probes. While something fails,
   * it observes for up to about three seconds more, so that the short wait of a switchover is not reported.
   * @param sampleMs Measures the traffic for this long afterwards.
   */
  inspect(sampleMs = 0): Promise<ObservedView> {
    const [broker, state] = [this.#broker, this.#state];
    return this.#takeTurn(async () => {
      const startedAt = performance.now();
      for (let round = 1; ; round++) {
        const isFirst = round === 1;
        const [deployment] = await Promise.all([
          isFirst ? fetchDeployment(broker) : state.deployment,
          isFirst
            ? broker.call('members', { query: { checkLinks: true }, waitMs: LINKS_WAIT_MS })
            : null,
          fetchBrokerView(state.service, broker),
          this.#observe(true),
        ]);
        state.deployment = deployment;
        // Read the members last. Observing takes seconds while a host is cut off, and they may be marked as down meanwhile.
        const { controlPlane } = await fetchMembers(broker);
        if (controlPlane) state.setControlPlane(controlPlane);
        const view = this.#createView(true);
        const mayPass = performance.now() - startedAt < CONFIRM_MS && isChangingRoles(view);
        if (round === RETRIES.roundsMax || !(state.service.isPending || mayPass))
          return sampleMs === 0 ? view : this.#addTraffic(view, sampleMs);
        await sleep(RETRIES.delayMs, this.#end.signal);
      }
    });
  }

  /** Ends `run`, and closes all connections. */
  close(): void {
    this.#end.abort();
    this.#closeProbes(() => true);
  }

  #takeTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(work);
    this.#turn = result.catch(() => undefined);
    return result;
  }

  /** Reads the metadata and polls every proxy, without using anything that is cached. */
  async #observe(usesProbes: boolean): Promise<void> {
    const [broker, state, { signal }] = [this.#broker, this.#state, this.#end];
    // The late reply to an earlier request must not replace a newer one.
    await Promise.all(this.#tasks);
    let wasSlow = false;
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      throwIfAborted(signal);
      const startedAt = performance.now();
      const [layout, failures] = await Promise.all([fetchLayout(broker), fetchFailures(broker)]);
      // While a host is silent, broker leases change the epoch every second, so no attempt would end on the same one.
      if (wasSlow && state.agreesWith(layout)) return;
      this.#layout = layout;
      state.setMetadata(layout, failures, 0);
      state.expireAll();
      // Every request to a dead host waits for its timeout, so those that the broker suspects get them all at once.
      const suspects = layout.proxies
        .filter(({ address }) => failures.failed.has(address) || failures.reported.has(address))
        .map((proxy) => ({ ...proxy, isFailed: failures.failed.has(proxy.address) }));
      const early = new Map(
        suspects.map((proxy) => [
          proxy.address,
          completeObservation(proxy, NO_REPLY, this.#access),
        ]),
      );
      const probing = probeMembers(state.service, usesProbes ? suspects : [], this.#access.proxies);
      await this.#pollOutdated();
      if (this.#errors.length > 0) throw this.#errors[0];
      throwIfAborted(signal);
      const { proxies } = requireDefined(state.createSnapshot(Date.now(), false) ?? undefined);
      const isCovered = (proxy: ProxyStatus): boolean =>
        early.has(proxy.address) && !isRunning(proxy);
      const queries = proxies.map(async (proxy) => {
        const polled = state.getObservation(proxy.address);
        const observation = await (isCovered(proxy)
          ? requireDefined(early.get(proxy.address))
          : completeObservation(proxy, polled, this.#access));
        state.amendPoll(proxy.address, { observation });
      });
      const probeOthers = (isLate: boolean): Promise<void> => {
        const due = proxies.filter(
          (proxy) => early.has(proxy.address) === isLate && !isCovered(proxy),
        );
        return probeMembers(state.service, usesProbes ? due : [], this.#access.proxies);
      };
      // A suspect that has replied has named more ports. Its first results must not replace those.
      await Promise.all([...queries, probeOthers(false), probing.then(() => probeOthers(true))]);
      // A proxy is ahead of the broker only if no change has happened since the layout was read.
      if ((await broker.epoch()) === layout.epoch)
        return state.setMetadata(layout, failures, state.observedEpoch);
      wasSlow = performance.now() - startedAt >= SLOW_ATTEMPT_MS;
    }
  }

  #createView(usesProbes: boolean): ObservedView {
    const view = requireDefined(
      this.#state.createView(Date.now(), this.#intervalMs, usesProbes) ?? undefined,
    );
    return { ...view, snapshot: requireDefined(view.snapshot ?? undefined) };
  }

  async #addTraffic({ snapshot }: ObservedView, sampleMs: number): Promise<ObservedView> {
    await sleep(sampleMs, this.#end.signal);
    const samples = snapshot.proxies.map(async ({ address, report }) => {
      const later = report && (await this.#probes.get(address)?.queryReport());
      this.#state.amendPoll(address, { rates: computeRates(report ?? null, later ?? null) });
    });
    await Promise.all(samples);
    return this.#createView(true);
  }

  async #update(isRound: boolean, signal: AbortSignal): Promise<void> {
    const state = this.#state;
    if (!this.#isFetching) await this.#refreshMetadata();
    if (signal.aborted) return;
    if (isRound) await waitBriefly(this.#poll(state.startRound()));
    await this.#pollOutdated();
  }

  async #pollOutdated(): Promise<void> {
    const state = this.#state;
    this.#closeProbes((address) => !state.has(address));
    for (let due; !this.#end.signal.aborted && (due = state.startRequiredPolls()).length > 0;)
      await this.#poll(due);
    if (this.#hasChosenRoute || this.#layout === null) return;
    this.#hasChosenRoute = true;
    if (!state.hasNoReplies || this.#vantage === BROKER_VANTAGE) return;
    // No proxy has replied to the first poll. This machine may reach only the broker, which then relays.
    const proxies = withBrokerRelay({ ...this.#access.proxies, isRemote: true }, this.#broker);
    this.#access = { ...this.#access, proxies };
    this.#closeProbes(() => true);
    state.expireAll();
    await this.#pollOutdated();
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
    this.#onUpdate?.(view);
  }

  async #refreshMetadata(): Promise<void> {
    const previous = this.#layout;
    const fetching = this.#track(this.#fetchMetadata());
    await waitBriefly(fetching);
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
    // A proxy that has just started gets its users within moments, and the warning must not outlast that.
    const users = this.#state.deployment?.users ?? [];
    const isBehind = users.some(
      ({ status }) => status.version > 0 && status.proxies.some(({ state }) => state === 'behind'),
    );
    const periodMs =
      (isBehind ? 1 : DEPLOYMENT_CYCLES) * this.#state.roundsPerCycle * this.#intervalMs;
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
          // Reports would compete with a takeover that this change has started, and clients are waiting for that.
          if (this.#vantage === BROKER_VANTAGE) await sleep(CHANGE_GAP_MS, signal);
          this.#wakeUp.abort();
        }
        const isPaced = isChanged && this.#vantage === BROKER_VANTAGE;
        await sleep(isPaced ? BROKER_CHANGE_GAP_MS : CHANGE_GAP_MS, signal);
      } catch (error) {
        // Meanwhile, the next update notices a new epoch.
        if (!(error instanceof BrokerClientError)) throw error;
        await sleep(Math.max(WATCH_RETRY_MS, this.#intervalMs), signal);
      }
    }
  }

  #poll(addresses: readonly NodeAddress[]): Promise<void> {
    const polls = addresses.map(async (address) => {
      const onDown = (): void => {
        if (this.#state.expire(address)) this.#wakeUp.abort();
      };
      const connect = (): NodeProbe => new NodeProbe(address, { ...this.#access.proxies, onDown });
      const probe = getOrCreate(this.#probes, address, connect);
      this.#state.finishPoll(address, await observeProxy(probe));
      // A probe that was closed during the poll may have reconnected.
      if (this.#probes.get(address) !== probe) probe.close();
    });
    return this.#track(Promise.all(polls));
  }

  /** Starts the probes that are due. Their results appear in a later update. */
  #probeService(): void {
    const state = this.#state;
    const due = state.listDueProbes(Date.now(), this.#intervalMs);
    const targets = due.filter(({ proxy }) => !this.#probing.has(proxy));
    for (const target of targets.slice(0, PROBES_MAX - this.#probing.size)) {
      this.#probing.add(target.proxy);
      const probe = probePorts(state.service, target, this.#access.proxies);
      void this.#track(probe.finally(() => this.#probing.delete(target.proxy)));
    }
    if (!state.service.isBlind || this.#vantage === BROKER_VANTAGE)
      state.service.recordBroker(0, null);
    else if (targets.length > 0) void this.#track(fetchBrokerView(state.service, this.#broker));
  }

  #closeProbes(shouldClose: (address: NodeAddress) => boolean): void {
    for (const [address, probe] of this.#probes) {
      if (!shouldClose(address)) continue;
      probe.close();
      this.#probes.delete(address);
    }
  }

  /** Like `#guard`, for a request that changes the state when it ends. */
  #track(request: Promise<unknown>): Promise<void> {
    const task = this.#guard(request).finally(() => this.#tasks.delete(task));
    this.#tasks.add(task);
    return task;
  }

  /** Makes `run` reject if a task that it may not be waiting for does. */
  async #guard(task: Promise<unknown>): Promise<void> {
    await task.catch((error: unknown) => {
      this.#errors.push(error);
      this.#end.abort();
    });
  }
}

/** Runs an operation with a monitor, which is closed afterwards or when the operation is aborted. */
export async function withMonitor<T>(
  { broker, access, signal }: Context,
  operation: (monitor: ClusterMonitor) => Promise<T>,
): Promise<T> {
  const monitor = new ClusterMonitor(broker, access);
  const close = (): void => monitor.close();
  signal.addEventListener('abort', close);
  try {
    return await operation(monitor);
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}

function waitBriefly(task: Promise<void>): Promise<void> {
  return withDeadline(systemClock, REPLY_WAIT_MS, task, () => undefined);
}

function isChangingRoles({ problems }: MonitorView): boolean {
  const critical = problems.filter(({ severity }) => severity === 'critical');
  return (
    critical.length > 0 && critical.every(({ code }) => getProblemKind(code).occursInRoleChange)
  );
}
