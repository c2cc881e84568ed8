// Registers recovered proxies again, since the broker does not use a failed proxy until then. A proxy must first
// stay healthy for a while: it must respond and reach its Redis servers. The timer restarts on any failure.

import type { NodeAddress, ProxyMeta } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import { notify, type CoordinatorEffect } from './effect.ts';
import type { CoordinatorEvent } from './event.ts';
import { backoffMs, withEntries, type Retry } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

export interface ReturnState {
  readonly returning: ReadonlyMap<NodeAddress, Retry>;
  readonly nextId: number;
}

export interface ReturnConditions {
  readonly failed: ReadonlySet<NodeAddress>;
  /** Checks whether the proxy responds and reports no unreachable Redis server. */
  readonly isHealthy: (address: NodeAddress) => boolean;
}

type ReturnStep = Step<ReturnState, CoordinatorEffect>;
type RegisterFailed = Extract<CoordinatorEvent, { kind: 'register-failed' }>;

const RETRY_MS_MAX = 600_000;

export function newReturns(): ReturnState {
  return { returning: new Map(), nextId: 1 };
}

/** Registers the proxies that have been healthy for long enough. */
export function planReturns(
  state: ReturnState,
  settings: CoordinatorSettings,
  conditions: ReturnConditions,
  at: number,
): ReturnStep {
  if (settings.returnAfterMs === 0) return { state, effects: [] };
  if (conditions.failed.size === 0 && state.returning.size === 0) return { state, effects: [] };
  const returning = new Map<NodeAddress, Retry>();
  const effects: CoordinatorEffect[] = [];
  let { nextId } = state;
  for (const address of conditions.failed) {
    if (!conditions.isHealthy(address)) continue;
    const entry = state.returning.get(address) ?? {
      runningId: null,
      attempts: 0,
      nextAt: at + settings.returnAfterMs,
    };
    if (entry.runningId !== null || entry.nextAt > at) {
      returning.set(address, entry);
      continue;
    }
    effects.push({ kind: 'register', id: nextId, address });
    returning.set(address, { ...entry, runningId: nextId, attempts: entry.attempts + 1 });
    nextId += 1;
  }
  return { state: { ...state, returning, nextId }, effects };
}

/** Builds the request that registers a proxy again. The broker drops any server or replica address that it omits. */
export function buildRegistration({ address, nodes, replicaAddress }: ProxyMeta): {
  readonly proxyAddress: NodeAddress;
  readonly nodes: readonly NodeAddress[];
  readonly replicaAddress: NodeAddress | undefined;
} {
  const servers = nodes.map((node) => node.address);
  return { proxyAddress: address, nodes: servers, replicaAddress: replicaAddress ?? undefined };
}

/** Handles a successful registration. */
export function handleRegistered(
  state: ReturnState,
  settings: CoordinatorSettings,
  event: { readonly id: number; readonly address: NodeAddress; readonly at: number },
): ReturnStep {
  const { address } = event;
  const entry = state.returning.get(address);
  if (entry?.runningId !== event.id) return { state, effects: [] };
  // The next inventory will show that the mark is cleared.
  const next = { ...entry, runningId: null, nextAt: event.at + settings.backoffMaxMs };
  return {
    state: { ...state, returning: withEntries(state.returning, [[address, next]]) },
    effects: [notify({ kind: 'proxy-registered', address })],
  };
}

/** Schedules a retry of a failed registration with backoff. */
export function registerFailed(
  state: ReturnState,
  settings: CoordinatorSettings,
  event: RegisterFailed,
): ReturnStep {
  const { address, code } = event;
  const entry = state.returning.get(address);
  if (entry?.runningId !== event.id) return { state, effects: [] };
  const limits = { minMs: settings.backoffMinMs, maxMs: RETRY_MS_MAX };
  const retryInMs = backoffMs(entry.attempts, limits, event.draw);
  const next = { ...entry, runningId: null, nextAt: event.at + retryInMs };
  return {
    state: { ...state, returning: withEntries(state.returning, [[address, next]]) },
    effects: [notify({ kind: 'register-failed', address, code, retryInMs })],
  };
}
