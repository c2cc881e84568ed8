// The coordinator model: the real reducer, with its effects run over the simulated network.

import { step } from '@undermoon/failover/core/coordinator';
import type { CoordinatorEffect } from '@undermoon/failover/core/effect';
import type { CoordinatorInput, PushReply } from '@undermoon/failover/core/event';
import { createFailureEvent } from '@undermoon/failover/core/failed-effect';
import { toServerStatuses } from '@undermoon/failover/core/server-status';
import type { CoordinatorSettings } from '@undermoon/failover/core/settings';
import { newCoordinatorState, type CoordinatorState } from '@undermoon/failover/core/state';
import { EPOCH_ZERO, type NodeAddress } from '@undermoon/cluster-meta';
import { unreachable } from '@undermoon/runtime';
import {
  Process,
  type CallFailure,
  type Machine,
  type Network,
  type SeededRandom,
} from '../engine/index.ts';
import { handleBrokerEffect, type BrokerEffect } from './broker-effects.ts';
import type { BrokerModel } from './broker.ts';
import type { ProxyModel } from './proxy.ts';

export interface CoordinatorWorld {
  readonly network: Network;
  readonly random: SeededRandom;
  readonly settings: CoordinatorSettings;
  readonly broker: BrokerModel;
  readonly proxyAt: (address: NodeAddress) => ProxyModel | undefined;
  readonly trace: (text: () => string) => void;
}

type EffectOf<K extends CoordinatorEffect['kind']> = Extract<CoordinatorEffect, { kind: K }>;

const PROXY_TIMEOUT_MS = 2000;
const BROKER_TIMEOUT_MS = 3000;
const WATCH_TIMEOUT_MS = 13_000;
/** The real coordinator ticks twice as often, which only improves timer precision. */
const TICK_MS = 100;

/** A coordinator. It keeps no state across restarts. */
export class CoordinatorModel {
  readonly process: Process;
  readonly #world: CoordinatorWorld;
  #state: CoordinatorState;
  #queue: CoordinatorInput[] = [];
  #isStepping = false;

  constructor(name: string, machine: Machine, world: CoordinatorWorld) {
    this.process = new Process(name, machine);
    this.#world = world;
    this.#state = newCoordinatorState(world.settings);
  }

  start(): void {
    if (!this.process.start()) return;
    this.#state = newCoordinatorState(this.#world.settings);
    this.#queue = [];
    this.#isStepping = false;
    this.#tick();
  }

  #tick(): void {
    this.process.after(TICK_MS, () => this.#tick());
    this.#dispatch({ kind: 'tick' });
  }

  #dispatch(input: CoordinatorInput): void {
    this.#queue.push(input);
    if (this.#isStepping) return;
    this.#isStepping = true;
    for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
      const moment = { at: this.process.monotonicMs(), draw: this.#world.random.next() };
      const { state, effects } = step(this.#state, { ...next, ...moment });
      this.#state = state;
      for (const effect of effects) this.#perform(effect);
    }
    this.#isStepping = false;
  }

  #perform(effect: CoordinatorEffect): void {
    switch (effect.kind) {
      case 'notice':
        return this.#traceNotice(effect);
      case 'forget':
        return;
      case 'probe':
      case 'inspect':
      case 'push':
        return this.#toProxy(effect);
      default:
        return this.#toBroker(effect);
    }
  }

  #traceNotice({ notice }: EffectOf<'notice'>): void {
    const { kind, ...fields } = notice;
    if (kind === 'metadata-pushed') return;
    this.#world.trace(() => `${this.process.name}: ${kind} ${Object.values(fields).join(' ')}`);
  }

  #toProxy(effect: EffectOf<'probe' | 'inspect' | 'push'>): void {
    const { id, address } = effect;
    const proxy = this.#world.proxyAt(address);
    if (proxy === undefined) throw new Error(`unknown proxy ${address}`);
    switch (effect.kind) {
      case 'probe':
        return this.#callProxy(
          proxy,
          () => {
            const token = proxy.lease.onLease(effect.lease);
            return { kind: 'probe-succeeded', id, address, token };
          },
          () => ({ kind: 'probe-failed', id, address }),
        );
      case 'inspect':
        return this.#callProxy(
          proxy,
          () => ({
            kind: 'inspected',
            id,
            address,
            epoch: proxy.clusterEpoch,
            tasks: [],
            servers: toServerStatuses(proxy.statuses()),
            code: null,
          }),
          (code) => ({ kind: 'inspection-failed', id, address, code }),
        );
      case 'push':
        return this.#push(proxy, effect);
      default:
        return unreachable(effect);
    }
  }

  /** Sends SETREPL and, after its reply, SETCLUSTER. */
  #push(proxy: ProxyModel, { id, address, meta, parts }: EffectOf<'push'>): void {
    const sendCluster = (repl: PushReply | null): void =>
      this.#callProxy(
        proxy,
        () => {
          const cluster = parts.cluster ? toPushReply(proxy.setCluster(meta)) : null;
          return { kind: 'pushed', id, address, repl, cluster };
        },
        (code) => ({ kind: 'push-failed', id, address, repl, code }),
      );
    if (!parts.repl) return sendCluster(null);
    const { network } = this.#world;
    network.call<PushReply>({
      from: this.process,
      to: proxy.process,
      timeoutMs: PROXY_TIMEOUT_MS,
      handle: (respond) => {
        const { leaseMs } = this.#state.settings;
        if (leaseMs > 0) {
          proxy.lease.onLease({
            token: 0,
            leaseMs,
            epoch: EPOCH_ZERO,
            isAlone: false,
            downSlots: 0,
          });
        }
        respond(toPushReply(proxy.setRoles(meta)));
      },
      onReply: sendCluster,
      onFailure: (failure) => {
        const code = toProxyErrorCode(failure);
        this.#dispatch({ kind: 'push-failed', id, address, repl: null, code });
      },
    });
  }

  #callProxy(
    proxy: ProxyModel,
    handleRequest: () => CoordinatorInput,
    fail: (code: string) => CoordinatorInput,
  ): void {
    this.#world.network.call<CoordinatorInput>({
      from: this.process,
      to: proxy.process,
      timeoutMs: PROXY_TIMEOUT_MS,
      handle: (respond) => respond(handleRequest()),
      onReply: (input) => this.#dispatch(input),
      onFailure: (failure) => this.#dispatch(fail(toProxyErrorCode(failure))),
    });
  }

  #toBroker(effect: BrokerEffect): void {
    this.#world.network.call<CoordinatorInput>({
      from: this.process,
      to: this.#world.broker.process,
      timeoutMs: effect.kind === 'watch' ? WATCH_TIMEOUT_MS : BROKER_TIMEOUT_MS,
      handle: (respond) =>
        handleBrokerEffect(this.#world.broker, this.process.name, effect, respond),
      onReply: (input) => this.#dispatch(input),
      onFailure: (failure) => {
        const code = failure === 'TIMEOUT' ? 'BROKER_TIMEOUT' : 'BROKER_UNREACHABLE';
        this.#dispatch(createFailureEvent(effect, code));
      },
    });
  }
}

function toPushReply(isAccepted: boolean): PushReply {
  return { kind: isAccepted ? 'ok' : 'old' };
}

function toProxyErrorCode(failure: CallFailure): string {
  return failure === 'TIMEOUT' ? 'PROXY_TIMEOUT' : 'PROXY_UNREACHABLE';
}
