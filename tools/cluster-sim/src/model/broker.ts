// The broker: the real state and rules, and a short form of its HTTP server around them.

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
import { changesBetween, type StoreChanges } from '@undermoon/broker-core/core/state/changes';
import {
  hasExpiredReports,
  reportedProxies,
} from '@undermoon/broker-core/core/state/failure-reports';
import {
  isAllowedWhileBehind,
  isUnheard,
} from '@undermoon/broker-core/core/operations/adopt-roles';
import { isAhead } from '@undermoon/broker-core/core/placement/reported-pairs';
import type { RoleReport } from '@undermoon/broker-core/core/state/reported-roles';
import { survivorsOf } from '@undermoon/broker-core/core/operations/failover-ops';
import type { ClusterMeta, ClusterName, NodeAddress, ProxyMeta } from '@undermoon/cluster-meta';
import { DEFAULT_CLUSTER_CONFIG, EPOCH_ZERO } from '@undermoon/cluster-meta';
import type { CoordinatorInput } from '@undermoon/failover/core/event';
import type { BrokerCursor } from '@undermoon/failover/core/broker-cursor';
import { Process, type Machine, type Network } from '../engine/index.ts';
import type { ProxyModel } from './proxy.ts';

type Watched = Extract<CoordinatorInput, { kind: 'watched' }>;
/** The answer to a watch. */
export type WatchAnswer = Omit<Watched, 'kind' | 'id'>;

export interface BrokerWorld {
  readonly network: Network;
  /** Null: a majority of the coordinators that are there. */
  readonly failureQuorum: number | null;
  readonly proxyAt: (address: NodeAddress) => ProxyModel | undefined;
  readonly tell: (text: () => string) => void;
  /** A mutation was carried out. */
  readonly onApply: (before: StoreState, after: StoreState, command: StoreCommand) => void;
}

interface Watcher {
  readonly since: BrokerCursor;
  readonly answer: (answer: WatchAnswer) => void;
}

const FAILURE_TTL_SECONDS = 60;
const WATCH_WAIT_MS = 10_000;
const HISTORY_MAX = 64;
const ASK_TIMEOUT_MS = 1000;
/** For how long a coordinator that is not heard of is taken to be there still. */
const PRESENT_MS = 3000;
const COPY_GAP_MS = 10_000;
const ADOPT_AGAIN_MS = 5000;

/** One broker. Its state is on its disk before it answers. */
export class BrokerModel {
  readonly process: Process;
  readonly #world: BrokerWorld;
  /** When each coordinator was heard of last. */
  readonly #heardAt = new Map<string, number>();
  state: StoreState = emptyStore(false);
  #stream = 0;
  #changes: StoreChanges[] = [];
  #baseEpoch: number = EPOCH_ZERO;
  #watchers = new Set<Watcher>();
  readonly #views = new WeakMap<object, ClusterMeta>();
  /** Whether it answers: it has found out whether its state is an old copy. */
  isListening = false;
  /** Proxies have newer metadata that does not fit. */
  #isBehind = false;

  constructor(machine: Machine, world: BrokerWorld) {
    this.process = new Process('broker', machine);
    this.#world = world;
  }

  /** Starts with what is stored, or with what somebody put in its place. */
  start(stored: StoreState = this.state): void {
    if (!this.process.start()) return;
    this.state = stored;
    this.#heardAt.clear();
    this.#restartChanges();
    this.isListening = false;
    this.#isBehind = false;
    this.#fetchRoles((reports) => {
      if (reports.some((each) => isAhead(this.state, each))) this.#adopt(reports);
      this.isListening = true;
    });
  }

  /** A coordinator named itself with a request. */
  hear(reporterId: string): void {
    this.#heardAt.set(reporterId, this.process.monotonicMs());
  }

  /** Carries out a mutation. */
  run(command: StoreCommand): StoreOutcome {
    if (this.#isBehind && !isAllowedWhileBehind(command)) {
      return { ok: false, code: 'ROLES_DIFFER', message: 'the state is an old copy' };
    }
    const before = this.state;
    const { state, events, outcome } = apply(before, command, this.#context());
    this.state = state;
    for (const { kind, ...fields } of events) {
      this.#world.tell(() => `broker: ${kind} ${Object.values(fields).join(' ')}`);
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

  /** Proxies that enough coordinators see as down. */
  failures(): readonly NodeAddress[] {
    const context = this.#context();
    if (hasExpiredReports(this.state, context)) this.run({ kind: 'purge-failures' });
    return reportedProxies(this.state, context);
  }

  /** PUT /clusters/balance: proxies are asked first which copies are in step. */
  balance(name: ClusterName, answer: (outcome: StoreOutcome) => void): void {
    const proxies = promotedInCluster(this.state, name).flatMap((promotion) => [
      promotion.proxyAddress,
      promotion.masterProxyAddress,
    ]);
    this.#ask(proxies, (statuses) => answer(this.run({ kind: 'balance', name, statuses })));
  }

  /** POST /failover: the partner is asked first what it has, and the reported proxy whether it is back. */
  failover(address: NodeAddress, answer: (outcome: StoreOutcome) => void): void {
    this.#ask([...survivorsOf(this.state, address), address], (statuses) =>
      answer(this.run({ kind: 'failover', address, statuses })),
    );
  }

  /** PUT /epoch/recovery: takes over the newer roles of the proxies, and goes above their epochs. */
  recoverEpochs(answer: (outcome: StoreOutcome) => void): void {
    this.#fetchRoles((reports) => answer(this.#adopt(reports)));
  }

  #adopt(reports: readonly RoleReport[]): StoreOutcome {
    const isOpen = isUnheard(this.state, reports);
    const outcome = this.run({ kind: 'adopt-roles', reports, isForced: false });
    this.#isBehind = !outcome.ok || (isOpen && this.#isBehind);
    if (this.#isBehind) {
      const { code, message } = outcome.ok ? { code: 'silent', message: '' } : outcome;
      this.#world.tell(() => `broker: ${code}: ${message}`);
      // Who was silent may answer by then.
      this.process.after(ADOPT_AGAIN_MS, () => {
        if (this.#isBehind) this.recoverEpochs(() => undefined);
      });
    }
    return outcome;
  }

  #fetchRoles(onTold: (reports: readonly RoleReport[]) => void): void {
    const reports: RoleReport[] = [];
    this.#each(
      [...this.state.proxies.keys()],
      (proxy) => proxy.heldRoles(),
      (proxy, metadata) => reports.push({ proxy, metadata, isNew: false }),
      () => onTold(reports),
    );
  }

  /** GET /watch: answers when something changes, or after a while. */
  watch(since: BrokerCursor | null, answer: (answer: WatchAnswer) => void): void {
    const isCovered =
      since !== null &&
      since.stream === this.#streamName &&
      since.epoch >= this.#baseEpoch &&
      since.epoch <= this.state.globalEpoch;
    if (!isCovered) return answer(this.#answer(null));
    if (since.epoch < this.state.globalEpoch) return answer(this.#answer(since));
    const watcher = { since, answer };
    this.#watchers.add(watcher);
    this.process.after(WATCH_WAIT_MS, () => {
      if (this.#watchers.delete(watcher)) answer(this.#answer(since));
    });
  }

  get #streamName(): string {
    return String(this.#stream);
  }

  #context(): ApplyContext {
    const { failureQuorum } = this.#world;
    const since = this.process.monotonicMs() - PRESENT_MS;
    const reporters = [...this.#heardAt].flatMap(([id, at]) => (at > since ? [id] : []));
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
    this.#changes.push(changesBetween(before, after));
    if (this.#changes.length > HISTORY_MAX) {
      const dropped = this.#changes.splice(0, HISTORY_MAX / 2);
      this.#baseEpoch = dropped.at(-1)?.epoch ?? this.#baseEpoch;
    }
    const watchers = [...this.#watchers];
    this.#watchers.clear();
    for (const { since, answer } of watchers) answer(this.#answer(since));
  }

  /** The documents of what changed since then; null: nobody can tell. */
  #answer(since: BrokerCursor | null): WatchAnswer {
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

  /** Asks proxies what they say of their servers. */
  #ask(
    addresses: readonly NodeAddress[],
    onSights: (statuses: readonly ProxyStatus[]) => void,
  ): void {
    const statuses: ProxyStatus[] = [];
    this.#each(
      [...new Set(addresses)],
      sightOf,
      (proxy, servers) => statuses.push({ proxy, servers }),
      () => onSights(statuses),
    );
  }

  #each<T>(
    addresses: readonly NodeAddress[],
    question: (proxy: ProxyModel) => T,
    onAnswer: (address: NodeAddress, value: T | null) => void,
    onEnd: () => void,
  ): void {
    let open = addresses.length;
    if (open === 0) return onEnd();
    const settle = (address: NodeAddress, value: T | null): void => {
      onAnswer(address, value);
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
        timeoutMs: ASK_TIMEOUT_MS,
        handle: (answer) => answer(question(proxy)),
        onAnswer: (value) => settle(address, value),
        onFailure: () => settle(address, null),
      });
    }
  }
}

function sightOf(proxy: ProxyModel): readonly BackendStatus[] {
  return proxy.statuses().map(toBackendStatus);
}
