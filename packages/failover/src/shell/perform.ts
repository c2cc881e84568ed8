import { BrokerClientError } from '@undermoon/broker-api/client';
import { unreachable } from '@undermoon/runtime';
import type { RequestEffect } from '../core/failed-effect.ts';
import type { CoordinatorInput, ErrorDetail } from '../core/event.ts';
import { FailoverError } from '../errors.ts';
import type { BrokerGateway } from './broker-gateway.ts';
import type { ProxyGateway } from './proxy-gateway.ts';

/** The clients through which effects reach the proxies and the broker. */
export interface Gateways {
  readonly proxies: ProxyGateway;
  readonly broker: BrokerGateway;
}

type ProxyEffect = Extract<
  RequestEffect,
  { kind: 'probe' | 'watch-proxy' | 'check-client-ports' | 'inspect' | 'push' }
>;

/** Runs an effect and returns its result event. If it rejects, use `createFailureEvent` to build the event. */
export function perform(effect: RequestEffect, gateways: Gateways): Promise<CoordinatorInput> {
  return effect.kind === 'probe' ||
    effect.kind === 'watch-proxy' ||
    effect.kind === 'check-client-ports' ||
    effect.kind === 'inspect' ||
    effect.kind === 'push'
    ? callProxy(effect, gateways.proxies)
    : callBroker(effect, gateways.broker);
}

async function callProxy(effect: ProxyEffect, proxies: ProxyGateway): Promise<CoordinatorInput> {
  switch (effect.kind) {
    case 'probe': {
      const { id, address } = effect;
      const reply = await proxies.probe(address, effect.downSlots, effect.spare, effect.isUnusable);
      return reply.ok
        ? { kind: 'probe-succeeded', id, address, heartbeat: reply.value }
        : { kind: 'probe-rejected', id, address, message: reply.message };
    }
    case 'watch-proxy': {
      const { id, address } = effect;
      return { kind: 'proxy-watched', id, address, hasChanged: await proxies.watch(address) };
    }
    case 'check-client-ports': {
      const { id, address, ports } = effect;
      const failures = await proxies.checkClientPorts(ports);
      return { kind: 'client-ports-checked', id, address, ports, failures };
    }
    case 'inspect': {
      const inspection = await proxies.inspect(effect.address);
      return { kind: 'inspected', id: effect.id, address: effect.address, ...inspection };
    }
    case 'push': {
      const { id, address, meta, parts, lease } = effect;
      const { repl, cluster, code } = await proxies.push(address, meta, parts, lease);
      return code === null
        ? { kind: 'pushed', id, address, repl, cluster }
        : { kind: 'push-failed', id, address, repl, code };
    }
    default:
      return unreachable(effect);
  }
}

async function callBroker(
  effect: Exclude<RequestEffect, ProxyEffect>,
  broker: BrokerGateway,
): Promise<CoordinatorInput> {
  switch (effect.kind) {
    case 'read-inventory':
      return { kind: 'inventory', id: effect.id, ...(await broker.inventory(effect)) };
    case 'sync-shards': {
      const clusters = await broker.syncShards(effect.requests);
      return { kind: 'shards-synced', id: effect.id, clusters };
    }
    case 'relay-user-request': {
      const { address, request } = effect;
      const cluster = await broker.relayUserRequest(address, request);
      return { kind: 'user-request-relayed', address, cluster, code: null };
    }
    case 'read-failures':
      return { kind: 'failures', addresses: await broker.failures() };
    case 'read-documents':
      return { kind: 'documents', id: effect.id, ...(await broker.documents()) };
    case 'read-free-documents': {
      const listing = await broker.freeDocuments(effect.addresses);
      return { kind: 'free-documents', id: effect.id, ...listing };
    }
    case 'read-cluster': {
      const cluster = await broker.cluster(effect.name);
      return { kind: 'cluster-document', cluster, first: effect.first };
    }
    case 'read-proxy': {
      const { id, address } = effect;
      return { kind: 'proxy-document', id, address, document: await broker.proxy(address) };
    }
    case 'watch':
      return { kind: 'watched', id: effect.id, ...(await broker.watch(effect.since)) };
    case 'report-failure':
      await broker.report(effect.address);
      return { kind: 'report-done', id: effect.id, address: effect.address };
    case 'withdraw-report':
      await broker.withdrawReport(effect.address);
      return { kind: 'withdrawal-done', id: effect.id, address: effect.address };
    case 'failover':
      await broker.failover(effect.address, effect.node, effect.outage);
      return { kind: 'failover-done', id: effect.id, address: effect.address };
    case 'register':
      await broker.register(effect.address);
      return { kind: 'registered', id: effect.id, address: effect.address };
    case 'balance':
      await broker.balance(effect.name);
      return { kind: 'balanced', id: effect.id, name: effect.name, code: null };
    case 'commit':
      await broker.commit(effect.task);
      return { kind: 'commit-done', id: effect.id, key: effect.key };
    case 'recover-epochs':
      await broker.recoverEpochs();
      return { kind: 'recovery-done', code: null };
    default:
      return unreachable(effect);
  }
}

/** Returns the broker's explanation of an error, if it is one from the broker. */
export function getErrorDetail(error: unknown): ErrorDetail | undefined {
  if (!(error instanceof BrokerClientError)) return undefined;
  return { reason: error.reason, message: error.explanation, command: error.command };
}

/** Returns the code of an expected error, or `null` for any other error, which indicates a bug. */
export function expectedCode(error: unknown): string | null {
  if (error instanceof FailoverError || error instanceof BrokerClientError) return error.code;
  return null;
}
