// Handles coordinator effects as the broker's HTTP server would.

import type { StoreOutcome } from '@undermoon/broker-core/core/state/command';
import type { CoordinatorInput } from '@undermoon/failover/core/event';
import { createFailureEvent, type RequestEffect } from '@undermoon/failover/core/failed-effect';
import { buildRegistration } from '@undermoon/failover/core/proxy-return';
import { unreachable } from '@undermoon/runtime';
import type { BrokerModel } from './broker.ts';

/** An effect that goes to the broker. */
export type BrokerEffect = Exclude<
  RequestEffect,
  { kind: 'probe' | 'watch-proxy' | 'check-client-ports' | 'inspect' | 'push' }
>;

type ReadEffect = Extract<BrokerEffect, { kind: `read-${string}` }>;

/** Runs an effect on the broker, which may respond asynchronously. */
export function handleBrokerEffect(
  broker: BrokerModel,
  { reporterId, unreachableProxies }: { reporterId: string; unreachableProxies: readonly string[] },
  effect: BrokerEffect,
  respond: (input: CoordinatorInput) => void,
): void {
  if (!broker.isListening) return respond(createFailureEvent(effect, 'BROKER_UNREACHABLE'));
  broker.markActive(reporterId, unreachableProxies);
  const settle = (input: CoordinatorInput, outcome: StoreOutcome): void => {
    if (outcome.ok) return respond(input);
    const { code, reason = null, message } = outcome;
    respond(createFailureEvent(effect, code, { reason, message, command: null }));
  };
  switch (effect.kind) {
    case 'watch':
      return broker.watch(effect.since, (changes) =>
        respond({ kind: 'watched', id: effect.id, ...changes }),
      );
    case 'relay-user-request':
      throw new Error('simulated proxies do not change users');
    case 'sync-shards': {
      const before = broker.state.clusters;
      const outcome = broker.run({ kind: 'sync-shards', requests: effect.requests });
      const clusters = [...broker.state.clusters.values()].flatMap(({ name, epoch }) =>
        epoch === before.get(name)?.epoch ? [] : name,
      );
      return settle({ kind: 'shards-synced', id: effect.id, clusters }, outcome);
    }
    case 'report-failure':
    case 'withdraw-report': {
      const { kind, id, address } = effect;
      const outcome = broker.run({ kind, address, reporterId });
      return settle(
        { kind: kind === 'report-failure' ? 'report-done' : 'withdrawal-done', id, address },
        outcome,
      );
    }
    case 'failover': {
      const { id, address, node, outage } = effect;
      const request = { address, node, ...outage, isForced: false, onlyIfDown: true };
      return broker.failover(request, (outcome) =>
        settle({ kind: 'failover-done', id, address }, outcome),
      );
    }
    case 'commit': {
      const outcome = broker.run({ kind: 'commit-migration', task: effect.task });
      const done = { kind: 'commit-done', id: effect.id, key: effect.key } as const;
      return !outcome.ok && outcome.code.endsWith('NOT_FOUND')
        ? respond(done)
        : settle(done, outcome);
    }
    case 'register':
      return respond(register(broker, effect));
    case 'balance':
      return broker.balance(effect.name, true, (outcome) =>
        settle({ kind: 'balanced', id: effect.id, name: effect.name, code: null }, outcome),
      );
    case 'recover-epochs':
      return broker.recover((outcome) => settle({ kind: 'recovery-done', code: null }, outcome));
    default:
      return respond(read(broker, effect));
  }
}

/** Models `BrokerGateway.register`. */
function register(
  broker: BrokerModel,
  effect: Extract<BrokerEffect, { kind: 'register' }>,
): CoordinatorInput {
  const { id, address } = effect;
  const document = broker.findProxy(address);
  const outcome = document && broker.addProxy(address, buildRegistration(document).nodes);
  // Registering an existing proxy fails, but still clears its failure marks.
  if (outcome?.ok === false && outcome.code !== 'ALREADY_EXISTED')
    return createFailureEvent(effect, outcome.code);
  return { kind: 'registered', id, address };
}

function read(broker: BrokerModel, effect: ReadEffect): CoordinatorInput {
  const { state, clusters } = broker;
  switch (effect.kind) {
    case 'read-inventory': {
      const isBrief = effect.isBrief && state.globalEpoch === effect.knownEpoch;
      return {
        kind: 'inventory',
        id: effect.id,
        epoch: state.globalEpoch,
        addresses: state.globalEpoch === effect.knownEpoch ? null : [...state.proxies.keys()],
        failed: isBrief ? null : [...state.failedProxies],
        failures: effect.withFailures && !isBrief ? broker.listFailures() : null,
        isLegacy: effect.withVersion ? false : null,
      };
    }
    case 'read-failures':
      return { kind: 'failures', addresses: broker.listFailures() };
    case 'read-documents':
      return {
        kind: 'documents',
        id: effect.id,
        names: [...clusters.keys()],
        clusters: [...clusters.values()],
        unread: [],
      };
    case 'read-free-documents': {
      const documents = effect.addresses.flatMap((address) => broker.findProxy(address) ?? []);
      return { kind: 'free-documents', id: effect.id, documents, unread: [] };
    }
    case 'read-cluster':
      return {
        kind: 'cluster-document',
        cluster: clusters.get(effect.name) ?? null,
        first: effect.first,
      };
    case 'read-proxy':
      return {
        kind: 'proxy-document',
        id: effect.id,
        address: effect.address,
        document: broker.findProxy(effect.address),
      };
    default:
      return unreachable(effect);
  }
}
