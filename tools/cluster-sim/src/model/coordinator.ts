// The coordinator model: the real reducer, with its effects run over the simulated network.

import { HEARTBEAT_WATCH_MS } from '@undermoon/cluster-meta';
import { listBrokenClientLinks } from '@undermoon/failover/core/client-ports';
import { step } from '@undermoon/failover/core/coordinator';
import { listUnreachable } from '@undermoon/failover/core/detector';
import type { CoordinatorEffect } from '@undermoon/failover/core/effect';
import type { CoordinatorInput, PushReply } from '@undermoon/failover/core/event';
import { createFailureEvent } from '@undermoon/failover/core/failed-effect';
import { parsePushError } from '@undermoon/failover/core/proxy-replies';
import { DEFAULT_SETTINGS } from '@undermoon/failover/core/settings';
import { newCoordinatorState, type CoordinatorState } from '@undermoon/failover/core/state';
import { type Machine, Process } from '../engine/index.ts';
import type { World } from '../world.ts';
import { type BrokerEffect, handleBrokerEffect } from './broker-effects.ts';
import type { ProxyModel } from './proxy.ts';

type EffectOf<K extends CoordinatorEffect['kind']> = Extract<CoordinatorEffect, { kind: K }>;

/** Stands in for the repeated attempts of a real probe. */
const PROBE_TIMEOUT_MS = 700;
const PROXY_TIMEOUT_MS = 2000;
const BROKER_TIMEOUT_MS = 3000;
const REPORT_INTERVAL_MS = 1000;
const WATCH_TIMEOUT_MS = 13_000;

/** A coordinator. It keeps no state across restarts. */
export class CoordinatorModel {
  readonly process: Process;
  state: CoordinatorState = newCoordinatorState(DEFAULT_SETTINGS);
  readonly #world: World;

  constructor(machine: Machine, world: World) {
    this.process = new Process(machine.name, machine);
    this.#world = world;
  }

  start(): void {
    if (!this.process.start()) return;
    this.state = newCoordinatorState({
      ...DEFAULT_SETTINGS,
      leaseMs: this.#world.scenario.leaseMs,
      deadlines: this.#world.deadlines,
    });
    this.#dispatch({ kind: 'tick' });
    this.#reportLinks(false);
  }

  /** Models `LinkReporter`, for client ports only. */
  #reportLinks(hasReported: boolean): void {
    const { network, broker } = this.#world;
    const links = listBrokenClientLinks(this.state.clientPorts);
    this.process.after(REPORT_INTERVAL_MS, () => this.#reportLinks(links.length > 0));
    if (links.length === 0 && !hasReported) return;
    network.call<null>({
      from: this.process,
      to: broker.process,
      timeoutMs: BROKER_TIMEOUT_MS,
      handle: (respond) => {
        broker.addLinkReport({ kind: 'coordinator', name: this.process.name, links });
        respond(null);
      },
      onReply: () => undefined,
      onFailure: () => undefined,
    });
  }

  #dispatch(input: CoordinatorInput): void {
    const moment = { at: this.process.monotonicMs(), draw: this.#world.random.next() };
    const { state, effects } = step(this.state, Object.assign(input, moment));
    const { nextTickAt } = state.pacing;
    if (nextTickAt !== this.state.pacing.nextTickAt) {
      this.process.after(nextTickAt - moment.at, () => {
        if (this.state.pacing.nextTickAt === nextTickAt) this.#dispatch({ kind: 'tick' });
      });
    }
    this.state = state;
    for (const effect of effects) this.#perform(effect);
  }

  #perform(effect: CoordinatorEffect): void {
    switch (effect.kind) {
      case 'notice': {
        const { kind, ...fields } = effect.notice;
        if (kind !== 'metadata-pushed')
          this.#world.trace(
            () => `${this.process.name}: ${kind} ${JSON.stringify(fields).slice(0, 150)}`,
          );
        return;
      }
      case 'forget':
        return;
      case 'probe': {
        const { id, address } = effect;
        return this.#callProxy(effect, (proxy) => ({
          kind: 'probe-succeeded',
          id,
          address,
          heartbeat: proxy.getHeartbeat(),
        }));
      }
      case 'watch-proxy':
        return this.#watchProxy(effect);
      case 'check-client-ports':
        return this.#checkClientPorts(effect);
      case 'inspect': {
        const { id, address } = effect;
        return this.#callProxy(effect, ({ epoch, migrations }) => ({
          kind: 'inspected',
          id,
          address,
          epoch,
          tasks: migrations.listFinished(),
          code: null,
        }));
      }
      case 'push':
        return this.#push(effect, effect.parts.repl ? 'repl' : 'cluster', null);
      default:
        return this.#callBroker(effect);
    }
  }

  #watchProxy({ id, address }: EffectOf<'watch-proxy'>): void {
    const proxy = this.#world.getProxy(address);
    const known = JSON.stringify(this.state.detector.targets.get(address)?.heartbeat);
    const settle = (hasChanged: boolean): void =>
      this.#dispatch({ kind: 'proxy-watched', id, address, hasChanged });
    this.#world.network.call<boolean>({
      from: this.process,
      to: proxy.process,
      timeoutMs: HEARTBEAT_WATCH_MS + PROXY_TIMEOUT_MS,
      handle: (reply) => proxy.watch(known, reply),
      onReply: settle,
      onFailure: () => settle(true),
    });
  }

  #checkClientPorts({ id, address, ports }: EffectOf<'check-client-ports'>): void {
    const proxy = this.#world.getProxy(address);
    const settle = (isOpen: boolean): void => {
      const error = { kind: 'refused', message: 'connection refused' } as const;
      const failures = isOpen ? [] : [{ address, error, symptom: 'closed' } as const];
      this.#dispatch({ kind: 'client-ports-checked', id, address, ports, failures });
    };
    this.#world.network.call<boolean>({
      from: this.process,
      to: proxy.process,
      timeoutMs: PROBE_TIMEOUT_MS,
      handle: (reply) => reply(proxy.clientPortFaults === 0),
      onReply: settle,
      onFailure: () => settle(false),
    });
  }

  /** Sends SETREPL and, after its reply, SETCLUSTER. */
  #push(effect: EffectOf<'push'>, part: 'repl' | 'cluster', repl: PushReply | null): void {
    const { id, address, meta, parts, lease } = effect;
    const handle = (proxy: ProxyModel): CoordinatorInput => {
      const rejection =
        part === 'repl' ? proxy.setRoles(meta, { ...lease }) : proxy.setCluster(meta, { ...lease });
      const reply =
        rejection === null
          ? ({ ok: true, value: { kind: 'ok' } } as const)
          : parsePushError(rejection);
      if (!reply.ok) return { kind: 'push-failed', id, address, repl, code: reply.code };
      return { kind: 'pushed', id, address, repl, cluster: null, [part]: reply.value };
    };
    this.#callProxy(effect, handle, (input) => {
      if (input.kind === 'push-failed') this.#dispatch({ ...input, repl });
      else if (input.kind === 'pushed' && part === 'repl' && parts.cluster)
        this.#push(effect, 'cluster', input.repl);
      else this.#dispatch(input);
    });
  }

  #callProxy(
    effect: EffectOf<'probe' | 'inspect' | 'push'>,
    handle: (proxy: ProxyModel) => CoordinatorInput,
    onResult = (input: CoordinatorInput): void => this.#dispatch(input),
  ): void {
    const proxy = this.#world.getProxy(effect.address);
    this.#world.network.call<CoordinatorInput>({
      from: this.process,
      to: proxy.process,
      timeoutMs: effect.kind === 'probe' ? PROBE_TIMEOUT_MS : PROXY_TIMEOUT_MS,
      handle: (reply) => reply(handle(proxy)),
      onReply: onResult,
      onFailure: (failure) =>
        onResult(
          createFailureEvent(effect, failure === 'TIMEOUT' ? 'PROXY_TIMEOUT' : 'PROXY_UNREACHABLE'),
        ),
    });
  }

  #callBroker(effect: BrokerEffect): void {
    const { network, broker } = this.#world;
    const headers = {
      reporterId: this.process.name,
      unreachableProxies: listUnreachable(this.state.detector),
    };
    network.call<CoordinatorInput>({
      from: this.process,
      to: broker.process,
      timeoutMs: effect.kind === 'watch' ? WATCH_TIMEOUT_MS : BROKER_TIMEOUT_MS,
      handle: (respond) => handleBrokerEffect(broker, headers, effect, respond),
      onReply: (input) => this.#dispatch(input),
      onFailure: (failure) =>
        this.#dispatch(
          createFailureEvent(
            effect,
            failure === 'TIMEOUT' ? 'BROKER_TIMEOUT' : 'BROKER_UNREACHABLE',
          ),
        ),
    });
  }
}
