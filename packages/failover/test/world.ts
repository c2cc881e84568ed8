import type { NodeAddress, ProxyMeta, ServerHealth, SyncRequest } from '@undermoon/cluster-meta';
import { EPOCH_ZERO, HEARTBEAT_WATCH_MS } from '@undermoon/cluster-meta';
import { step } from '../src/core/coordinator.ts';
import type { CoordinatorEffect } from '../src/core/effect.ts';
import type { CoordinatorInput, PushReply } from '../src/core/event.ts';
import type { CoordinatorNotice } from '../src/core/notice.ts';
import type { CoordinatorSettings } from '../src/core/settings.ts';
import { DEFAULT_SETTINGS } from '../src/core/settings.ts';
import { newCoordinatorState } from '../src/core/state.ts';
import type { CoordinatorState } from '../src/core/state.ts';
import { createFailureEvent } from '../src/core/failed-effect.ts';
import { BrokerModel } from './broker-model.ts';
import { createHeartbeat, epoch } from './fixtures.ts';
import { SeededRandom } from './seeded-random.ts';

export interface ProxyModel {
  mode: 'up' | 'dead' | 'frozen' | 'rejecting';
  /** `null` for a proxy of undermoon 0.6.2. */
  bootId: string | null;
  /** The epoch of its document at the broker when the process started. */
  readonly startEpoch: number;
  leaseEpoch: number;
  replEpoch: number;
  clusterEpoch: number;
  meta: ProxyMeta | null;
  /** When its metadata changed last. */
  changedAt: number;
  /** Repeated in heartbeats until metadata confirms them. */
  requests: readonly SyncRequest[];
  servers: () => readonly ServerHealth[];
  incomingMigration?: 'running' | 'finished';
}

/** Network faults. `drop` and `duplicate` are probabilities from 0 to 1. */
export interface Faults {
  drop: number;
  duplicate: number;
  /** Longest delay of a message, in milliseconds. */
  delayMs: number;
}

export interface SimulatedCoordinator {
  readonly name: string;
  state: CoordinatorState;
  /** Cannot reach any proxy. */
  isCutOff: boolean;
  isCrashed: boolean;
}

export interface Observation {
  readonly at: number;
  readonly by: string;
  readonly effect: CoordinatorEffect;
}

type EffectOf<K extends CoordinatorEffect['kind']> = Extract<CoordinatorEffect, { kind: K }>;
type Request = Exclude<CoordinatorEffect, { kind: 'notice' | 'forget' }>;

const PROXY_TIMEOUT_MS = 2000;
const PROBE_TIMEOUT_MS = 900;
const BROKER_TIMEOUT_MS = 3000;
const WATCH_MS = 10_000;
const WATCH_STEP_MS = 5;
const PROXY_WATCH_STEP_MS = 50;

/**
 * Simulates a broker, proxies and coordinators in virtual time, on a network that drops, delays and duplicates
 * messages.
 */
export class World {
  now = 0;
  readonly random: SeededRandom;
  readonly broker: BrokerModel;
  readonly proxies: Map<NodeAddress, ProxyModel> = new Map();
  readonly coordinators: SimulatedCoordinator[] = [];
  /** Enables the broker's watch route. */
  offersWatch = false;
  readonly faults: Faults = { drop: 0, duplicate: 0, delayMs: 5 };
  readonly log: Observation[] = [];
  /** Called with each effect before it is carried out, and with each event before it is delivered. */
  onEffect: (by: SimulatedCoordinator, effect: CoordinatorEffect) => void = () => undefined;
  onDeliver: (to: SimulatedCoordinator, input: CoordinatorInput) => void = () => undefined;
  #boots = 0;
  readonly #queue: { at: number; run: () => void }[] = [];

  constructor(seed: number, quorum = 1) {
    this.random = new SeededRandom(seed);
    this.broker = new BrokerModel(quorum);
    this.broker.isLegacy = false;
  }

  addProxy(proxy: NodeAddress): void {
    this.broker.register(proxy);
    this.restart(proxy);
  }

  addCoordinator(name: string, settings: Partial<CoordinatorSettings> = {}): SimulatedCoordinator {
    const state = newCoordinatorState({ ...DEFAULT_SETTINGS, ...settings });
    const coordinator = { name, state, isCutOff: false, isCrashed: false };
    this.coordinators.push(coordinator);
    const delayMs = (this.random.next() * state.settings.probeIntervalMs) / 4;
    this.#at(this.now + delayMs, () => this.#deliver(coordinator, { kind: 'tick' }));
    return coordinator;
  }

  proxy(proxy: NodeAddress): ProxyModel {
    return this.proxies.get(proxy)!;
  }

  restart(proxy: NodeAddress): void {
    this.#boots += 1;
    const startEpoch = this.broker.document(proxy)?.epoch ?? 0;
    this.proxies.set(proxy, newProxy(`boot-${this.#boots}`, startEpoch));
  }

  /** Runs until a point in time. */
  runUntil(end: number): void {
    for (let next = this.#next(end); next !== undefined; next = this.#next(end)) {
      this.now = Math.max(this.now, next.at);
      next.run();
    }
    this.now = end;
  }

  run(ms: number): void {
    this.runUntil(this.now + ms);
  }

  notices<K extends CoordinatorNotice['kind']>(
    kind: K,
  ): { at: number; by: string; notice: Extract<CoordinatorNotice, { kind: K }> }[] {
    return this.log.flatMap(({ at, by, effect }) =>
      effect.kind === 'notice' && effect.notice.kind === kind
        ? [{ at, by, notice: effect.notice as Extract<CoordinatorNotice, { kind: K }> }]
        : [],
    );
  }

  #next(end: number): { at: number; run: () => void } | undefined {
    const last = this.#queue.at(-1);
    return last !== undefined && last.at <= end ? this.#queue.pop() : undefined;
  }

  /** Schedules a task. The queue is sorted with the next task last; ties run in insertion order. */
  #at(at: number, run: () => void): void {
    let low = 0;
    let high = this.#queue.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#queue[middle]!.at > at) low = middle + 1;
      else high = middle;
    }
    this.#queue.splice(low, 0, { at, run });
  }

  #deliver(to: SimulatedCoordinator, input: CoordinatorInput): void {
    if (to.isCrashed) return;
    this.onDeliver(to, input);
    const { state, effects } = step(to.state, {
      ...input,
      at: this.now,
      draw: this.random.next(),
    });
    const { nextTickAt } = state.pacing;
    if (nextTickAt !== to.state.pacing.nextTickAt) {
      this.#at(nextTickAt, () => {
        if (to.state.pacing.nextTickAt === nextTickAt) this.#deliver(to, { kind: 'tick' });
      });
    }
    to.state = state;
    for (const effect of effects) {
      this.log.push({ at: this.now, by: to.name, effect });
      this.onEffect(to, effect);
      if (effect.kind !== 'notice' && effect.kind !== 'forget') this.#start(to, effect);
    }
  }

  /** Sends a request. It or its response may be dropped, which results in a timeout. */
  #start(by: SimulatedCoordinator, effect: Request): void {
    if (effect.kind === 'watch-proxy') return this.#watchProxy(by, effect);
    const isToProxy =
      effect.kind === 'probe' || effect.kind === 'inspect' || effect.kind === 'push';
    const proxyLimitMs = effect.kind === 'probe' ? PROBE_TIMEOUT_MS : PROXY_TIMEOUT_MS;
    const limitMs = isToProxy ? proxyLimitMs : BROKER_TIMEOUT_MS;
    const startedAt = this.now;
    const expire = (): void => {
      const code = isToProxy ? 'PROXY_TIMEOUT' : 'BROKER_TIMEOUT';
      this.#at(startedAt + limitMs, () => this.#deliver(by, createFailureEvent(effect, code)));
    };
    if (this.random.chance(this.faults.drop) || (isToProxy && by.isCutOff)) {
      expire();
      return;
    }
    if (effect.kind === 'watch' && this.offersWatch) {
      this.#at(this.now + this.#delay(), () => this.#watch(by, effect, this.now + WATCH_MS));
      return;
    }
    this.#at(this.now + this.#delay(), () => {
      const response = isToProxy ? this.#handleAtProxy(effect) : this.#handleAtBroker(by, effect);
      if (response === null || this.random.chance(this.faults.drop)) {
        expire();
        return;
      }
      const arrivesAt = this.now + this.#delay();
      if (arrivesAt - startedAt >= limitMs) {
        expire();
        return;
      }
      this.#at(arrivesAt, () => this.#deliver(by, response));
      if (this.random.chance(this.faults.duplicate)) {
        this.#at(arrivesAt + this.#delay() * 10, () => this.#deliver(by, response));
      }
    });
  }

  // Polls the model until there is a change. The response may include unchanged documents.
  #watch(by: SimulatedCoordinator, effect: EffectOf<'watch'>, until: number): void {
    const { broker } = this;
    const { id, since } = effect;
    const response = (input: CoordinatorInput): void => {
      if (!this.random.chance(this.faults.drop)) {
        this.#at(this.now + this.#delay(), () => this.#deliver(by, input));
        return;
      }
      this.#at(until + BROKER_TIMEOUT_MS, () =>
        this.#deliver(by, createFailureEvent(effect, 'BROKER_TIMEOUT')),
      );
    };
    if (broker.isDown) {
      response(createFailureEvent(effect, 'BROKER_UNREACHABLE'));
    } else if (since === null || since.epoch < broker.epoch || this.now >= until) {
      const isResync = since === null || since.epoch > broker.epoch;
      const cursor = { epoch: epoch(broker.epoch), stream: 's' };
      const isEmpty = isResync || since.epoch === broker.epoch;
      const names = isEmpty ? [] : [...broker.clusters.keys()];
      const clusters = names.map((name) => broker.cluster(name)!);
      const free = isEmpty ? [] : [...broker.registered].map((one) => broker.document(one));
      const freeProxies = free.filter((one) => one !== null && one.clusterName === null);
      const changes = {
        isResync,
        isComplete: true,
        clusters,
        removedClusters: [],
        freeProxies,
        removedProxies: [],
      };
      response({ kind: 'watched', id, cursor, ...changes } as CoordinatorInput);
    } else {
      this.#at(this.now + WATCH_STEP_MS, () => this.#watch(by, effect, until));
    }
  }

  #watchProxy(by: SimulatedCoordinator, { id, address }: EffectOf<'watch-proxy'>): void {
    const known = JSON.stringify(by.state.detector.targets.get(address)?.heartbeat);
    const until = this.now + HEARTBEAT_WATCH_MS;
    const isDropped = this.random.chance(this.faults.drop);
    const poll = (): void => {
      const probe = { kind: 'probe', id, address, downSlots: 0 } as const;
      const reply = isDropped || by.isCutOff ? null : this.#handleAtProxy(probe);
      const hasChanged =
        reply?.kind !== 'probe-succeeded' || JSON.stringify(reply.heartbeat) !== known;
      if ((hasChanged && reply !== null) || this.now >= until)
        this.#deliver(by, { kind: 'proxy-watched', id, address, hasChanged });
      else this.#at(this.now + PROXY_WATCH_STEP_MS, poll);
    };
    this.#at(this.now + this.#delay(), poll);
  }

  #delay(): number {
    return this.random.next() * this.faults.delayMs;
  }

  #handleAtProxy(effect: Request): CoordinatorInput | null {
    if (effect.kind !== 'probe' && effect.kind !== 'inspect' && effect.kind !== 'push') return null;
    const model = this.proxies.get(effect.address);
    if (model === undefined || model.mode === 'dead') {
      return createFailureEvent(effect, 'PROXY_UNREACHABLE');
    }
    if (model.mode === 'frozen') return null;
    const { id, address } = effect;
    if (effect.kind === 'probe') {
      if (model.mode === 'rejecting')
        return { kind: 'probe-rejected', id, address, message: 'NOAUTH' };
      const { bootId, requests, incomingMigration } = model;
      const fields = { leaseEpoch: epoch(model.leaseEpoch), requests, servers: model.servers() };
      const heartbeat =
        bootId === null ? null : createHeartbeat({ bootId, incomingMigration, ...fields });
      return { kind: 'probe-succeeded', id, address, heartbeat };
    }
    if (effect.kind === 'inspect') {
      return {
        kind: 'inspected',
        id,
        address,
        epoch: epoch(model.clusterEpoch),
        tasks: [],
        code: null,
      };
    }
    const { meta, parts, lease } = effect;
    if (lease !== null && lease.bootId !== model.bootId) {
      return createFailureEvent(effect, 'PROXY_RESTARTED');
    }
    let repl: PushReply | null = null;
    let cluster: PushReply | null = null;
    if (parts.repl) {
      repl = { kind: meta.epoch > model.replEpoch ? 'ok' : 'old' };
      model.replEpoch = Math.max(model.replEpoch, meta.epoch);
      if (lease !== null && meta.epoch === model.replEpoch) model.leaseEpoch = meta.epoch;
      const confirmed = new Set(meta.nodes.map(({ sync }) => sync?.requestId));
      model.requests = model.requests.filter((request) => !confirmed.has(request.id));
    }
    if (parts.cluster) {
      cluster = { kind: meta.epoch > model.clusterEpoch ? 'ok' : 'old' };
      if (meta.epoch > model.clusterEpoch) {
        model.clusterEpoch = meta.epoch;
        // The broker's documents omit the empty users that a coordinator adds.
        model.meta = { ...meta, users: undefined };
        model.changedAt = this.now;
      }
    }
    return { kind: 'pushed', id, address, repl, cluster };
  }

  #handleAtBroker(by: SimulatedCoordinator, effect: Request): CoordinatorInput | null {
    const { broker } = this;
    if (broker.isDown) return createFailureEvent(effect, 'BROKER_UNREACHABLE');
    switch (effect.kind) {
      case 'read-inventory': {
        const isBrief = effect.isBrief && effect.knownEpoch === broker.epoch;
        return {
          kind: 'inventory',
          id: effect.id,
          epoch: epoch(broker.epoch),
          addresses: effect.knownEpoch === broker.epoch ? null : [...broker.registered],
          failed: isBrief ? null : [...broker.failed],
          failures: effect.withFailures && !isBrief ? broker.failures() : null,
          isLegacy: effect.withVersion ? broker.isLegacy : null,
        };
      }
      case 'sync-shards':
        return {
          kind: 'shards-synced',
          id: effect.id,
          clusters: broker.syncShards(effect.requests),
        };
      case 'relay-user-request':
        return { kind: 'user-request-relayed', address: effect.address, cluster: null, code: null };
      case 'read-failures':
        return { kind: 'failures', addresses: broker.failures() };
      case 'read-documents': {
        const names = [...broker.clusters.keys()];
        const clusters = names.map((name) => broker.cluster(name)!);
        return { kind: 'documents', id: effect.id, names, clusters, unread: [] };
      }
      case 'read-free-documents': {
        const documents = effect.addresses
          .map((proxy) => broker.document(proxy))
          .filter((document) => document !== null);
        return { kind: 'free-documents', id: effect.id, documents, unread: [] };
      }
      case 'read-cluster':
        return {
          kind: 'cluster-document',
          cluster: broker.cluster(effect.name),
          first: effect.first,
        };
      case 'read-proxy':
        return { ...effect, kind: 'proxy-document', document: broker.document(effect.address) };
      case 'watch':
        return createFailureEvent(effect, 'ROUTE_NOT_FOUND');
      case 'report-failure':
        broker.report(effect.address, by.name);
        return { kind: 'report-done', id: effect.id, address: effect.address };
      case 'withdraw-report':
        broker.withdraw(effect.address, by.name);
        return { kind: 'withdrawal-done', id: effect.id, address: effect.address };
      case 'failover': {
        const outcome = broker.failover(effect.address);
        return 'code' in outcome
          ? createFailureEvent(effect, outcome.code)
          : { kind: 'failover-done', id: effect.id, address: effect.address };
      }
      case 'commit':
        return { kind: 'commit-done', id: effect.id, key: effect.key };
      case 'recover-epochs': {
        const highest = [...this.proxies.values()].map((model) => model.clusterEpoch);
        broker.epoch = Math.max(Math.max(...highest) + 2, broker.epoch + 1);
        for (const cluster of broker.clusters.values()) cluster.epoch = broker.epoch;
        return { kind: 'recovery-done', code: null };
      }
      default:
        return null;
    }
  }
}

function newProxy(bootId: string, startEpoch: number): ProxyModel {
  return {
    mode: 'up',
    bootId,
    startEpoch,
    leaseEpoch: EPOCH_ZERO,
    replEpoch: EPOCH_ZERO,
    clusterEpoch: EPOCH_ZERO,
    meta: null,
    changedAt: -Infinity,
    requests: [],
    servers: () => [],
  };
}
