// The broker model: the real state machine behind a simplified HTTP server.

import { apply } from '@undermoon/broker-core/core/operations/apply';
import type {
  ApplyContext,
  StoreCommand,
  StoreOutcome,
} from '@undermoon/broker-core/core/state/command';
import { emptyStore, type StoreState } from '@undermoon/broker-core/core/state/model';
import { clusterView, proxyView } from '@undermoon/broker-core/core/state/query';
import { promotedInCluster } from '@undermoon/broker-core/core/placement/promotion';
import {
  toBackendStatus,
  type ProxyStatus,
  type BackendStatus,
} from '@undermoon/broker-core/core/state/proxy-status';
import { diffStates, type StoreChanges } from '@undermoon/broker-core/core/state/changes';
import {
  hasExpiredReports,
  reportedProxies,
} from '@undermoon/broker-core/core/state/failure-reports';
import {
  isAllowedWhileBehind,
  isInconclusive,
} from '@undermoon/broker-core/core/operations/adopt-roles';
import { isAhead } from '@undermoon/broker-core/core/placement/reported-pairs';
import type { RoleReport } from '@undermoon/broker-core/core/state/reported-roles';
import { listProxiesToCheckForFailover } from '@undermoon/broker-core/core/operations/failover-ops';
import type { ClusterMeta, ClusterName, NodeAddress, ProxyMeta } from '@undermoon/cluster-meta';
import { DEFAULT_CLUSTER_CONFIG, EPOCH_ZERO } from '@undermoon/cluster-meta';
import type { CoordinatorInput } from '@undermoon/failover/core/event';
import type { BrokerCursor } from '@undermoon/failover/core/broker-cursor';
import { Process, type Machine, type Network } from '../engine/index.ts';
import type { ProxyModel } from './proxy.ts';

type Watched = Extract<CoordinatorInput, { kind: 'watched' }>;
/** The response to a watch request. */
export type WatchResponse = Omit<Watched, 'kind' | 'id'>;

export interface BrokerWorld {
  readonly network: Network;
  /** `null` means a majority of the live coordinators. */
  readonly failureQuorum: number | null;
  readonly proxyAt: (address: NodeAddress) => ProxyModel | undefined;
  readonly trace: (text: () => string) => void;
  /** Called after each mutation. */
  readonly onApply: (before: StoreState, after: StoreState, command: StoreCommand) => void;
}

interface Watcher {
  readonly since: BrokerCursor;
  readonly answer: (answer: WatchResponse) => void;
}

const FAILURE_TTL_SECONDS = 60;
const WATCH_WAIT_MS = 10_000;
const HISTORY_MAX = 64;
const REQUEST_TIMEOUT_MS = 1000;
/** A coordinator counts as live for this long after its last request. */
const PRESENT_MS = 3000;
const COPY_GAP_MS = 10_000;
const ADOPT_AGAIN_MS = 5000;

/** A broker that persists its state before it responds. */
export class BrokerModel {
  readonly process: Process;
  readonly #world: BrokerWorld;
  /** Time of each coordinator's last request. */
  readonly #lastSeenAt = new Map<string, number>();
  state: StoreState = emptyStore(false);
  #stream = 0;
  #changes: StoreChanges[] = [];
  #baseEpoch: number = EPOCH_ZERO;
  #watchers = new Set<Watcher>();
  readonly #views = new WeakMap<object, ClusterMeta>();
  /** `false` until the broker has checked at startup whether its state is stale. */
  isListening = false;
  /** Proxies have newer metadata that could not be adopted. */
  #isBehind = false;

  constructor(machine: Machine, world: BrokerWorld) {
    this.process = new Process('broker', machine);
    this.#world = world;
  }

  /** Starts with the persisted state, or with `stored` to simulate a restore. */
  start(stored: StoreState = this.state): void {
    if (!this.process.start()) return;
    this.state = stored;
    this.#lastSeenAt.clear();
    this.#restartChanges();
    this.isListening = false;
    this.#isBehind = false;
    this.#fetchRoles((reports) => {
      if (reports.some((each) => isAhead(this.state, each))) this.#adopt(reports);
      this.isListening = true;
    });
  }

  /** Records a request from a coordinator. */
  hear(reporterId: string): void {
    this.#lastSeenAt.set(reporterId, this.process.monotonicMs());
  }

  /** Applies a mutation. */
  run(command: StoreCommand): StoreOutcome {
    if (this.#isBehind && !isAllowedWhileBehind(command)) {
      return { ok: false, code: 'ROLES_DIFFER', message: 'the state is stale' };
    }
    const before = this.state;
    const { state, events, outcome } = apply(before, command, this.#context());
    this.state = state;
    for (const { kind, ...fields } of events) {
      this.#world.trace(() => `broker: ${kind} ${Object.values(fields).join(' ')}`);
    }
    if (state === before) return outcome;
    this.#world.onApply(before, state, command);
    this.#publish(before, state);
    return outcome;
  }

  cluster(name: ClusterName): ClusterMeta | null {
    const stored = this.state.clusters.get(name);
    if (stored === undefined) return null;
    let view = this.#views.get(stored);
    if (view === undefined) {
      view = clusterView(this.state, stored, 1);
      this.#views.set(stored, view);
    }
    return view;
  }

  clusters(): readonly ClusterMeta[] {
    return [...this.state.clusters.keys()].flatMap((name) => this.cluster(name) ?? []);
  }

  proxy(address: NodeAddress): ProxyMeta | null {
    return proxyView(this.state, address, 1);
  }

  /** Returns the proxies that a quorum of coordinators reports as down. */
  failures(): readonly NodeAddress[] {
    const context = this.#context();
    if (hasExpiredReports(this.state, context)) this.run({ kind: 'purge-failures' });
    return reportedProxies(this.state, context);
  }

  /** PUT /clusters/balance. First queries the proxies for which replicas are in sync. */
  balance(name: ClusterName, answer: (outcome: StoreOutcome) => void): void {
    const proxies = promotedInCluster(this.state, name).flatMap((promotion) => [
      promotion.proxyAddress,
      promotion.masterProxyAddress,
    ]);
    this.#fetchStatuses(proxies, (statuses) =>
      answer(this.run({ kind: 'balance', name, statuses })),
    );
  }

  /** POST /failover. First queries the status of the reported proxy and its partner. */
  failover(address: NodeAddress, answer: (outcome: StoreOutcome) => void): void {
    this.#fetchStatuses(
      [...listProxiesToCheckForFailover(this.state, address), address],
      (statuses) => answer(this.run({ kind: 'failover', address, statuses })),
    );
  }

  /** PUT /epoch/recovery. Adopts newer roles from the proxies and advances past their epochs. */
  recoverEpochs(answer: (outcome: StoreOutcome) => void): void {
    this.#fetchRoles((reports) => answer(this.#adopt(reports)));
  }

  #adopt(reports: readonly RoleReport[]): StoreOutcome {
    const isOpen = isInconclusive(this.state, reports);
    const outcome = this.run({ kind: 'adopt-roles', reports, isForced: false });
    this.#isBehind = !outcome.ok || (isOpen && this.#isBehind);
    if (this.#isBehind) {
      const { code, message } = outcome.ok ? { code: 'silent', message: '' } : outcome;
      this.#world.trace(() => `broker: ${code}: ${message}`);
      // Retry later, when unreachable proxies may be back.
      this.process.after(ADOPT_AGAIN_MS, () => {
        if (this.#isBehind) this.recoverEpochs(() => undefined);
      });
    }
    return outcome;
  }

  #fetchRoles(onReports: (reports: readonly RoleReport[]) => void): void {
    const reports: RoleReport[] = [];
    this.#queryAll(
      [...this.state.proxies.keys()],
      (proxy) => proxy.reportedRoles(),
      (proxy, metadata) => reports.push({ proxy, metadata, isNew: false }),
      () => onReports(reports),
    );
  }

  /** GET /watch. Responds on the next change or after a timeout. */
  watch(since: BrokerCursor | null, answer: (answer: WatchResponse) => void): void {
    const isCovered =
      since !== null &&
      since.stream === this.#streamName &&
      since.epoch >= this.#baseEpoch &&
      since.epoch <= this.state.globalEpoch;
    if (!isCovered) return answer(this.#buildWatchResponse(null));
    if (since.epoch < this.state.globalEpoch) return answer(this.#buildWatchResponse(since));
    const watcher = { since, answer };
    this.#watchers.add(watcher);
    this.process.after(WATCH_WAIT_MS, () => {
      if (this.#watchers.delete(watcher)) answer(this.#buildWatchResponse(since));
    });
  }

  get #streamName(): string {
    return String(this.#stream);
  }

  #context(): ApplyContext {
    const { failureQuorum } = this.#world;
    const since = this.process.monotonicMs() - PRESENT_MS;
    const reporters = [...this.#lastSeenAt].flatMap(([id, at]) => (at > since ? [id] : []));
    return {
      nowSeconds: Math.floor(this.process.now() / 1000),
      failureTtlSeconds: FAILURE_TTL_SECONDS,
      failureQuorum: failureQuorum ?? Math.floor(reporters.length / 2) + 1,
      reporters: failureQuorum === null ? reporters : null,
      copyGapMs: COPY_GAP_MS,
      defaultClusterConfig: DEFAULT_CLUSTER_CONFIG,
      migrationLimit: 1,
      hostMigrationLimit: 0,
    };
  }

  #restartChanges(): void {
    this.#stream++;
    this.#changes = [];
    this.#baseEpoch = this.state.globalEpoch;
    this.#watchers = new Set();
  }

  #publish(before: StoreState, after: StoreState): void {
    if (after.globalEpoch === before.globalEpoch) return;
    this.#changes.push(diffStates(before, after));
    if (this.#changes.length > HISTORY_MAX) {
      const dropped = this.#changes.splice(0, HISTORY_MAX / 2);
      this.#baseEpoch = dropped.at(-1)?.epoch ?? this.#baseEpoch;
    }
    const watchers = [...this.#watchers];
    this.#watchers.clear();
    for (const { since, answer } of watchers) answer(this.#buildWatchResponse(since));
  }

  /** Builds a response with the changes after `since`, or one that demands a resync if `since` is `null`. */
  #buildWatchResponse(since: BrokerCursor | null): WatchResponse {
    const later = since === null ? [] : this.#changes.filter(({ epoch }) => epoch > since.epoch);
    const names = new Set(later.flatMap(({ clusters }) => clusters));
    const addresses = new Set(later.flatMap(({ proxies }) => proxies));
    const removed = new Set(later.flatMap(({ removedProxies }) => removedProxies));
    return {
      cursor: { epoch: this.state.globalEpoch, stream: this.#streamName },
      isResync: since === null,
      isComplete: true,
      clusters: [...names].flatMap((name) => this.cluster(name) ?? []),
      removedClusters: later.flatMap(({ removedClusters }) => removedClusters),
      freeProxies: [...addresses].flatMap((address) => {
        const document = this.proxy(address);
        return document === null || document.clusterName !== null ? [] : [document];
      }),
      removedProxies: [...removed].filter((address) => !this.state.proxies.has(address)),
    };
  }

  /** Fetches the backend status from the given proxies. */
  #fetchStatuses(
    addresses: readonly NodeAddress[],
    onStatuses: (statuses: readonly ProxyStatus[]) => void,
  ): void {
    const statuses: ProxyStatus[] = [];
    this.#queryAll(
      [...new Set(addresses)],
      getBackendStatuses,
      (proxy, servers) => statuses.push({ proxy, servers }),
      () => onStatuses(statuses),
    );
  }

  #queryAll<T>(
    addresses: readonly NodeAddress[],
    query: (proxy: ProxyModel) => T,
    onReply: (address: NodeAddress, value: T | null) => void,
    onEnd: () => void,
  ): void {
    let open = addresses.length;
    if (open === 0) return onEnd();
    const settle = (address: NodeAddress, value: T | null): void => {
      onReply(address, value);
      if (--open === 0) onEnd();
    };
    for (const address of addresses) {
      const proxy = this.#world.proxyAt(address);
      if (proxy === undefined) {
        settle(address, null);
        continue;
      }
      this.#world.network.call<T>({
        from: this.process,
        to: proxy.process,
        timeoutMs: REQUEST_TIMEOUT_MS,
        handle: (answer) => answer(query(proxy)),
        onReply: (value) => settle(address, value),
        onFailure: () => settle(address, null),
      });
    }
  }
}

function getBackendStatuses(proxy: ProxyModel): readonly BackendStatus[] {
  return proxy.statuses().map(toBackendStatus);
}
