// Handles coordinator effects as the broker's HTTP server would.

import type { StoreOutcome } from '@undermoon/broker-core/core/state/command';
import type { CoordinatorInput } from '@undermoon/failover/core/event';
import { createFailureEvent, type RequestEffect } from '@undermoon/failover/core/failed-effect';
import type { BrokerModel } from './broker.ts';

/** An effect that goes to the broker. */
export type BrokerEffect = Exclude<RequestEffect, { kind: 'probe' | 'inspect' | 'push' }>;

/** Runs an effect on the broker, which may respond asynchronously. */
export function handleBrokerEffect(
  broker: BrokerModel,
  reporterId: string,
  effect: BrokerEffect,
  respond: (input: CoordinatorInput) => void,
): void {
  if (!broker.isListening) return;
  broker.hear(reporterId);
  const settle =
    (input: CoordinatorInput) =>
    (outcome: StoreOutcome): void =>
      respond(outcome.ok ? input : createFailureEvent(effect, outcome.code));
  switch (effect.kind) {
    case 'watch':
      return broker.watch(effect.since, (changes) =>
        respond({ kind: 'watched', id: effect.id, ...changes }),
      );
    case 'report-failure': {
      const { address, downMs } = effect;
      const outcome = broker.run({ kind: 'report-failure', address, reporterId, downMs });
      return settle({ kind: 'report-done', address })(outcome);
    }
    case 'withdraw-report': {
      const { id, address } = effect;
      broker.run({ kind: 'withdraw-report', address, reporterId });
      return respond({ kind: 'withdrawal-done', id, address });
    }
    case 'failover': {
      const { id, address } = effect;
      return broker.failover(address, (outcome) => {
        const replacement =
          outcome.ok && outcome.value !== null ? broker.proxy(outcome.value) : null;
        settle({ kind: 'failover-done', id, address, replacement })(outcome);
      });
    }
    case 'commit':
      return respond({ kind: 'commit-done', id: effect.id, key: effect.key });
    case 'register': {
      const { id, address } = effect;
      const proxy = broker.state.proxies.get(address);
      if (proxy === undefined) return respond(createFailureEvent(effect, 'PROXY_NOT_FOUND'));
      // Registering an existing proxy fails, but still clears its failure marks.
      broker.run({ ...proxy, kind: 'add-proxy', address });
      return respond({ kind: 'registered', id, address });
    }
    case 'balance': {
      const { id, name } = effect;
      return broker.balance(name, settle({ kind: 'balanced', id, name, code: null }));
    }
    case 'recover-epochs':
      return broker.recoverEpochs(settle({ kind: 'recovery-done', code: null }));
    default:
      // Reject unmodelled effects as an older broker would.
      return respond(readFrom(broker, effect) ?? createFailureEvent(effect, 'ROUTE_NOT_FOUND'));
  }
}

function readFrom(broker: BrokerModel, effect: BrokerEffect): CoordinatorInput | null {
  const { state } = broker;
  switch (effect.kind) {
    case 'read-inventory':
      return {
        kind: 'inventory',
        id: effect.id,
        epoch: state.globalEpoch,
        addresses: state.globalEpoch === effect.knownEpoch ? null : [...state.proxies.keys()],
        failed: [...state.failedProxies],
        failures: effect.withFailures ? broker.failures() : null,
      };
    case 'read-epoch':
      return { kind: 'epoch', id: effect.id, epoch: state.globalEpoch };
    case 'read-failures':
      return { kind: 'failures', addresses: broker.failures() };
    case 'read-documents': {
      const names = [...state.clusters.keys()];
      return {
        kind: 'documents',
        id: effect.id,
        names,
        clusters: broker.clusters(),
        unread: [],
      };
    }
    case 'read-free-documents': {
      const documents = effect.addresses.flatMap((address) => broker.proxy(address) ?? []);
      return { kind: 'free-documents', id: effect.id, documents, unread: [] };
    }
    case 'read-cluster':
      return {
        kind: 'cluster-document',
        cluster: broker.cluster(effect.name),
        first: effect.first,
      };
    case 'read-proxy':
      return { kind: 'proxy-document', document: broker.proxy(effect.address) };
    default:
      return null;
  }
}
