// The broker model: the real state machine behind a simplified HTTP server.

import {
  isAllowedWhileBehind,
  isInconclusive,
} from '@undermoon/broker-core/core/operations/adopt-roles';
import { apply } from '@undermoon/broker-core/core/operations/apply';
import {
  listProxiesToCheckForClientPorts,
  reviewClientPorts,
} from '@undermoon/broker-core/core/operations/client-port-ops';
import {
  listProxiesToCheckForBalance,
  listProxiesToCheckForDrain,
} from '@undermoon/broker-core/core/operations/drain-ops';
import { listProxiesToCheckForFailover } from '@undermoon/broker-core/core/operations/failover-ops';
import { listProxiesToCheckForReconcile } from '@undermoon/broker-core/core/operations/reconcile';
import { isAhead } from '@undermoon/broker-core/core/placement/reported-shards';
import { diffStates, type StoreChanges } from '@undermoon/broker-core/core/state/changes';
import type {
  ApplyContext,
  StoreCommand,
  StoreOutcome,
} from '@undermoon/broker-core/core/state/command';
import {
  hasExpiredReports,
  reportedProxies,
} from '@undermoon/broker-core/core/state/failure-reports';
import { transitionViolations } from '@undermoon/broker-core/core/state/invariants';
import { emptyStore, type StoreState } from '@undermoon/broker-core/core/state/model';
import { type ProxyStatus, toBackendStatus } from '@undermoon/broker-core/core/state/proxy-status';
import { clusterView, proxyView } from '@undermoon/broker-core/core/state/query';
import type { RoleReport } from '@undermoon/broker-core/core/state/reported-roles';
import { listShards, type Shard as BrokerShard } from '@undermoon/broker-core/core/state/shard';
import {
  DEFAULT_CLUSTER_CONFIG,
  EPOCH_ZERO,
  type ClusterMeta,
  type ClusterName,
  type Durability,
  type LinkReport,
  type NodeAddress,
  type ProxyMeta,
} from '@undermoon/cluster-meta';
import type { BrokerCursor } from '@undermoon/failover/core/broker-cursor';
import type { CoordinatorInput } from '@undermoon/failover/core/event';
import { type Machine, Process } from '../engine/index.ts';
import type { Shape, ShardShape } from '../scenario.ts';
import { findAddressProblem, getReplicaAddress } from '../checks/addresses.ts';
import type { World } from '../world.ts';
import { CLUSTER } from './dataset.ts';
import type { ProxyModel } from './proxy.ts';
import { readRecord, type RecordView } from './shard-driver.ts';

type WatchResponse = Omit<Extract<CoordinatorInput, { kind: 'watched' }>, 'kind' | 'id'>;
type Respond = (outcome: StoreOutcome) => void;

interface Watcher {
  readonly since: BrokerCursor;
  readonly respond: (response: WatchResponse) => void;
}

const FAILURE_TTL_SECONDS = 60;
/** Shorter than the default, so that some faults end before it and some after. */
const REPLACEMENT_DELAY_MS = 3000;
const WATCH_WAIT_MS = 10_000;
const HISTORY_MAX = 64;
const REQUEST_TIMEOUT_MS = 1000;
/** A coordinator counts as live for this long after its last request. */
const ACTIVE_MS = 3000;
const LINK_REPORT_TTL_MS = 15_000;
const REVIEW_MS = 1000;
const RECOVERY_RETRY_MS = 5000;
/** The real interval starts at 50 ms after each change, and backs off to a second. */
const RECONCILE_MS = { low: 50, high: 600 };

/** A broker that persists its state before it responds. */
export class BrokerModel {
  readonly process: Process;
  state: StoreState = emptyStore(false);
  /** The state at the start of the last incident. */
  backup: StoreState = this.state;
  clusters: ReadonlyMap<ClusterName, ClusterMeta> = new Map();
  /** True while proxies have newer metadata that could not be adopted. */
  isBehind = false;
  /** The last shape that the broker has accepted for each cluster that does not consist of chunks. */
  readonly desiredShapes: Map<ClusterName, ShardShape> = new Map();
  /** The cluster whose clients know each proxy's address. The checks track this apart from the broker's assignments. */
  readonly knownTo: Map<NodeAddress, ClusterName> = new Map();
  readonly #world: World;
  /** Time of each coordinator's last request. */
  readonly #unreachable = new Map<string, readonly string[]>();
  readonly #lastSeenAt = new Map<string, number>();
  readonly #linkReports = new Map<string, { readonly report: LinkReport; readonly at: number }>();
  /** When each proxy was last failed over, in seconds on the broker's clock. */
  readonly #failedOverAt = new Map<NodeAddress, number>();
  #shards: readonly Shard[] = [];
  #wallOffsetMs = 0;
  #isStarted = false;
  #stream = 0;
  #changes: StoreChanges[] = [];
  #baseEpoch: number = EPOCH_ZERO;
  #watchers = new Set<Watcher>();

  constructor(machine: Machine, world: World) {
    this.process = new Process('broker', machine);
    this.#world = world;
  }

  /** False until the broker has checked at startup whether its state is stale. */
  get isListening(): boolean {
    return this.#isStarted && this.process.isActive;
  }

  /** Returns the durability of the cluster that a server is in. */
  getDurability(server: NodeAddress): Durability | undefined {
    for (const { nodes, config } of this.clusters.values())
      if (nodes.some(({ address }) => address === server)) return config.durability;
    return undefined;
  }

  /** Starts with the persisted state, or with a backup. */
  start(stored: StoreState = this.state): void {
    if (!this.process.start()) return;
    if (stored !== this.state) this.#failedOverAt.clear();
    // An assignment that is newer than a backup survives only if its proxy responds during the recovery.
    for (const [address, name] of stored === this.state ? [] : this.knownTo) {
      const { cluster, assignedTo } = stored.proxies.get(address) ?? {};
      if ((cluster ?? assignedTo) !== name) this.knownTo.delete(address);
    }
    this.#setState(stored);
    this.#lastSeenAt.clear();
    this.#linkReports.clear();
    this.#restartChanges();
    this.#isStarted = this.isBehind = false;
    const listen = (): void => {
      this.#isStarted = true;
      for (const name of this.#world.clusterNames) this.#scheduleReconcile(name);
      this.#scheduleReview();
    };
    this.#fetchRoles((reports) =>
      reports.some((each) => isAhead(this.state, each)) ? this.recover(listen) : listen(),
    );
  }

  /** Lists the shards of one cluster, or of one after the other, in the order of their IDs. */
  listShards(name?: ClusterName): readonly Shard[] {
    return name ? this.#shards.filter(({ clusterName }) => clusterName === name) : this.#shards;
  }

  markActive(reporterId: string, unreachable: readonly string[]): void {
    this.#unreachable.set(reporterId, unreachable);
    this.#lastSeenAt.set(reporterId, this.process.monotonicMs());
  }

  addLinkReport(report: LinkReport): void {
    this.#linkReports.set(report.name, { report, at: this.process.monotonicMs() });
  }

  /** Applies a mutation. */
  run(command: StoreCommand): StoreOutcome {
    if (this.isBehind && !isAllowedWhileBehind(command)) {
      return { ok: false, code: 'ROLES_DIFFER', message: 'the state is stale' };
    }
    const [before, shards] = [this.state, this.#shards];
    const { state, events, outcome } = apply(before, command, this.#getContext());
    this.#setState(state);
    for (const event of events) this.#world.recordBrokerEvent(event);
    this.#checkCalm(command, shards);
    if (state === before) return outcome;
    const violations = transitionViolations(before, state, 1);
    const hasOlderRecord = this.#shards.some(({ label, sync }) =>
      shards.some((earlier) => earlier.label === label && sync.version < earlier.sync.version),
    );
    if (hasOlderRecord) violations.push('the version of a shard decreased');
    for (const violation of violations) this.#world.fail('epochs', `${command.kind}: ${violation}`);
    this.#checkAddresses(command);
    for (const cluster of this.clusters.values()) {
      const problem = findAddressProblem(cluster);
      if (problem !== null) this.#world.fail('addresses', problem);
    }
    this.#world.checkReplicas();
    this.#publish(before, state);
    return outcome;
  }

  #checkCalm(command: StoreCommand, before: readonly Shard[]): void {
    const context = this.#getContext();
    if (command.kind === 'undrain') this.#failedOverAt.delete(command.address);
    // A jump of the clock may end the wait.
    if (this.process.machine.wallOffsetMs !== this.#wallOffsetMs) this.#failedOverAt.clear();
    this.#wallOffsetMs = this.process.machine.wallOffsetMs;
    if (command.kind !== 'failover' && command.kind !== 'balance') return;
    for (const { label, masterProxy: to } of this.#shards) {
      const { masterProxy: from = to, replicas = [] } =
        before.find((each) => each.label === label) ?? {};
      if (from === to || replicas.length === 0) continue;
      if (command.kind === 'failover') {
        const isUnplanned =
          reportedProxies(this.state, context).includes(from) &&
          !this.state.proxies.get(from)?.isDrained;
        if (isUnplanned) this.#failedOverAt.set(from, context.nowSeconds);
        continue;
      }
      const seconds = context.nowSeconds - (this.#failedOverAt.get(to) ?? -Infinity);
      if (command.skipDamped && 1000 * seconds < 5 * REPLACEMENT_DELAY_MS)
        this.#world.fail('calm', `${to} has got a master back ${seconds} s after its failover`);
    }
  }

  releaseSpares(): void {
    for (const [address, { cluster }] of this.state.proxies)
      if (cluster === null) this.run({ kind: 'assign-proxy', address, cluster });
  }

  #checkAddresses(command: StoreCommand): void {
    if (command.kind === 'assign-proxy') this.knownTo.delete(command.address);
    for (const [address, { cluster }] of this.state.proxies) {
      if (cluster === null) continue;
      const former = this.knownTo.get(address) ?? cluster;
      // A request by node count may take any spare, as in undermoon 0.6.2.
      if (former !== cluster && command.kind !== 'add-nodes')
        this.#world.fail(
          'isolation',
          `${address} joined ${cluster}, but clients of ${former} know it`,
        );
      this.knownTo.set(address, cluster);
    }
  }

  findProxy(address: NodeAddress): ProxyMeta | null {
    return proxyView(this.state, address, 1);
  }

  /** Returns the proxies that a quorum of coordinators reports as down. */
  listFailures(): readonly NodeAddress[] {
    const context = this.#getContext();
    if (hasExpiredReports(this.state, context)) this.run({ kind: 'purge-failures' });
    return reportedProxies(this.state, context);
  }

  /** Registers a proxy with all of its servers, as an operator does. Returns false if it is still unknown. */
  register({ address, servers }: ProxyModel): boolean {
    this.addProxy(
      address,
      servers.map((server) => server.address),
    );
    return this.state.proxies.has(address);
  }

  /** POST /proxies/meta. */
  addProxy(address: NodeAddress, nodeAddresses: readonly NodeAddress[]): StoreOutcome {
    const { name: host, zone } = this.#world.getProxy(address).process.machine;
    return this.run({
      kind: 'add-proxy',
      address,
      nodeAddresses,
      host,
      zone,
      index: null,
      weight: null,
      replicaAddress: getReplicaAddress(address),
    });
  }

  create(name: ClusterName, shape: Shape): void {
    const size =
      'chunks' in shape ? ({ nodeNumber: 4 * shape.chunks, durability: 'async' } as const) : shape;
    const outcome = this.run({ kind: 'create-cluster', name, ...size });
    if (!outcome.ok) throw new Error(`cannot create ${JSON.stringify(shape)}: ${outcome.message}`);
    if (!('chunks' in shape)) this.desiredShapes.set(name, shape);
  }

  /** Requests a shape, and converts a cluster of chunks. `vacate` lists the proxies to move all servers away from. */
  changeShape(change: Partial<ShardShape>, vacate: readonly NodeAddress[] = []): void {
    const current = this.desiredShapes.get(CLUSTER) ?? {
      shards: this.listShards(CLUSTER).length,
      replicas: 1,
    };
    const shape = { ...current, ...change };
    const request = { ...shape, layout: 'shards', vacate } as const;
    const outcome = this.run({ kind: 'change-shape', name: CLUSTER, ...request });
    if (outcome.ok) this.desiredShapes.set(CLUSTER, shape);
    else this.#world.trace(() => `broker: ${outcome.message}`);
  }

  /** Changes a cluster setting. Returns false if that is rejected. */
  configure(field: string, value: string, name: ClusterName = CLUSTER): boolean {
    return this.run({ kind: 'change-config', name, changes: [[field, value]] }).ok;
  }

  balance(name: ClusterName, skipDamped: boolean, respond: Respond): void {
    this.#fetchStatuses(listProxiesToCheckForBalance(this.state, name), (statuses) =>
      respond(this.run({ kind: 'balance', name, statuses, isForced: false, skipDamped })),
    );
  }

  drain(address: NodeAddress): void {
    this.#fetchStatuses(listProxiesToCheckForDrain(this.state, address), (statuses) =>
      this.run({ kind: 'drain', address, statuses }),
    );
  }

  failover(
    request: Omit<Extract<StoreCommand, { kind: 'failover' }>, 'kind' | 'statuses'>,
    respond: Respond,
  ): void {
    const proxies = listProxiesToCheckForFailover(this.state, request.address, request);
    this.#fetchStatuses(proxies, (statuses) =>
      respond(this.run({ kind: 'failover', statuses, ...request })),
    );
  }

  /** Migrates slots to the last chunk if it has none, and otherwise away from it. A single chunk first gets a second. */
  scale(): void {
    if (this.listShards(CLUSTER).length === 2)
      this.run({ kind: 'add-nodes', name: CLUSTER, nodeNumber: 4 });
    if (this.listShards(CLUSTER).at(-1)?.hasSlots === false)
      this.run({ kind: 'expand', name: CLUSTER });
    else
      this.run({
        kind: 'shrink',
        name: CLUSTER,
        nodeNumber: 2 * this.listShards(CLUSTER).length - 4,
      });
  }

  /** Adopts newer roles from the proxies and advances past their epochs. */
  recover(respond: Respond): void {
    this.#fetchRoles((reports) => {
      const isUndecided = isInconclusive(this.state, reports);
      const outcome = this.run({ kind: 'adopt-roles', reports, isForced: false });
      this.isBehind = !outcome.ok || (isUndecided && this.isBehind);
      if (!outcome.ok) this.#world.trace(() => `broker: ${outcome.message}`);
      if (this.isBehind) this.process.after(RECOVERY_RETRY_MS, () => this.recover(() => undefined));
      respond(outcome);
    });
  }

  /** GET /watch. Responds on the next change or after a timeout. */
  watch(since: BrokerCursor | null, respond: (response: WatchResponse) => void): void {
    const isCovered =
      since !== null &&
      since.stream === this.#streamName &&
      since.epoch >= this.#baseEpoch &&
      since.epoch <= this.state.globalEpoch;
    if (!isCovered) return respond(this.#buildWatchResponse(null));
    if (since.epoch < this.state.globalEpoch) return respond(this.#buildWatchResponse(since));
    const watcher = { since, respond };
    this.#watchers.add(watcher);
    this.process.after(WATCH_WAIT_MS, () => {
      if (this.#watchers.delete(watcher)) respond(this.#buildWatchResponse(since));
    });
  }

  /** Models `ReconcileLoop`. */
  #scheduleReconcile(name: ClusterName): void {
    this.process.after(this.#world.random.between(RECONCILE_MS.low, RECONCILE_MS.high), () => {
      const stored = this.state.clusters.get(name);
      const proxies = stored ? listProxiesToCheckForReconcile(this.state, stored) : [];
      if (proxies.length === 0) return this.#scheduleReconcile(name);
      this.#queryAll(
        stored?.plannedShards ? proxies : [],
        ({ epoch }) => epoch,
        (epochs) =>
          this.#fetchStatuses(proxies, (statuses) => {
            this.run({
              kind: 'reconcile',
              name,
              epochs: Object.fromEntries(epochs),
              statuses,
            });
            this.#scheduleReconcile(name);
          }),
      );
    });
  }

  /** Models `ClientPortLoop`. */
  #scheduleReview(): void {
    this.process.after(REVIEW_MS, () => {
      const since = this.process.monotonicMs() - LINK_REPORT_TTL_MS;
      const reports = this.#listActive().map((name): LinkReport => {
        const { report, at = -Infinity } = this.#linkReports.get(name) ?? {};
        return report && at > since ? report : { kind: 'coordinator', name, links: [] };
      });
      const proxies = listProxiesToCheckForClientPorts(this.state, reports, this.#getContext());
      this.#fetchStatuses(proxies, (statuses) => {
        const command = { kind: 'review-client-ports', reports, statuses } as const;
        if (reviewClientPorts(this.state, command, this.#getContext()).state !== this.state)
          this.run(command);
        this.#scheduleReview();
      });
    });
  }

  #listActive(): string[] {
    const since = this.process.monotonicMs() - ACTIVE_MS;
    return [...this.#lastSeenAt].flatMap(([id, at]) => (at > since ? [id] : []));
  }

  get #streamName(): string {
    return String(this.#stream);
  }

  #getContext(): ApplyContext {
    const { failureQuorum } = this.#world.scenario;
    const reporters = this.#listActive();
    return {
      nowSeconds: Math.floor(this.process.now() / 1000),
      failureTimeoutMs: this.#world.scenario.failureTimeoutMs,
      replacementDelayMs: REPLACEMENT_DELAY_MS,
      failureTtlSeconds: FAILURE_TTL_SECONDS,
      failureQuorum: failureQuorum ?? Math.floor(reporters.length / 2) + 1,
      reporters: failureQuorum === null ? reporters : null,
      unreachable: reporters.map((id) => this.#unreachable.get(id) ?? []),
      defaultClusterConfig: DEFAULT_CLUSTER_CONFIG,
      migrationLimit: 16,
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
    for (const { since, respond } of watchers) respond(this.#buildWatchResponse(since));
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
      clusters: [...names].flatMap((name) => this.clusters.get(name) ?? []),
      removedClusters: later.flatMap(({ removedClusters }) => removedClusters),
      freeProxies: [...addresses].flatMap((address) => {
        const document = this.findProxy(address);
        return document === null || document.clusterName !== null ? [] : [document];
      }),
      removedProxies: [...removed].filter((address) => !this.state.proxies.has(address)),
    };
  }

  #setState(state: StoreState): void {
    if (state.clusters !== this.state.clusters) {
      const stored = [...state.clusters.values()];
      this.clusters = new Map(stored.map((each) => [each.name, clusterView(state, each, 1)]));
      this.#shards = stored.flatMap((each) =>
        listShards(each).map((shard) => toShard(each.name, shard)),
      );
    }
    this.state = state;
  }

  #fetchRoles(onReports: (reports: readonly RoleReport[]) => void): void {
    this.#queryAll(
      [...this.state.proxies.keys()],
      (proxy) => proxy.getReportedRoles(),
      (replies) =>
        onReports(replies.map(([proxy, metadata]) => ({ proxy, metadata, isNew: false }))),
    );
  }

  #fetchStatuses(
    addresses: readonly NodeAddress[],
    onStatuses: (statuses: readonly ProxyStatus[]) => void,
  ): void {
    const { ledger } = this.#world;
    const crashCount = ledger.crashes.length;
    this.#queryAll(
      [...new Set(addresses)],
      ({ nodes }) => [...nodes.values()].map(({ info }) => toBackendStatus(info)),
      (replies) => {
        onStatuses(replies.map(([proxy, servers]) => ({ proxy, servers })));
        // No broker can know that a master has died since it replied, so that counts as a crash after the command.
        for (const crash of ledger.crashes.slice(crashCount)) {
          const hasReplied = replies.some(
            ([proxy, servers]) =>
              servers !== null &&
              this.#world.getProxy(proxy).servers.some(({ address }) => address === crash.address),
          );
          if (hasReplied) ledger.markDestroyed(crash.values);
        }
      },
    );
  }

  /** Queries proxies in parallel. The value is `null` for those that do not reply. */
  #queryAll<T>(
    addresses: readonly NodeAddress[],
    query: (proxy: ProxyModel) => T,
    onReplies: (replies: readonly (readonly [NodeAddress, T | null])[]) => void,
  ): void {
    const replies: (readonly [NodeAddress, T | null])[] = [];
    if (addresses.length === 0) return onReplies(replies);
    for (const address of addresses) {
      const proxy = this.#world.getProxy(address);
      const settle = (value: T | null): void => {
        if (replies.push([address, value]) === addresses.length) onReplies(replies);
      };
      this.#world.network.call<T>({
        from: this.process,
        to: proxy.process,
        timeoutMs: REQUEST_TIMEOUT_MS,
        handle: (reply) => reply(query(proxy)),
        onReply: settle,
        onFailure: () => settle(null),
      });
    }
  }
}

export interface Shard extends BrokerShard {
  readonly clusterName: ClusterName;
  /** Unlike the ID, it is unique across clusters. */
  readonly label: string;
  readonly record: RecordView;
}

function toShard(clusterName: ClusterName, shard: BrokerShard): Shard {
  return {
    ...shard,
    clusterName,
    label: `${clusterName}/${shard.id}`,
    record: readRecord(shard.sync),
  };
}
