// Registers recovered proxies again, since the broker does not use a failed proxy until then. A proxy must first
// stay healthy for a while: it must respond and reach its Redis servers. The timer restarts on any failure, and the
// required time grows for a flapping proxy.

import type { NodeAddress, ProxyMeta } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import { notify, type CoordinatorEffect } from './effect.ts';
import type { CoordinatorEvent } from './event.ts';
import { backoffMs, withEntries } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

export interface ReturningProxy {
  readonly healthySince: number;
  /** How long the proxy must stay healthy. */
  readonly neededMs: number;
  readonly runningId: number | null;
  readonly attempts: number;
  readonly nextAt: number;
}

export interface ReturnState {
  readonly returning: ReadonlyMap<NodeAddress, ReturningProxy>;
  /** The times within `FLAP_WINDOW_MS` at which each proxy was newly marked as failed. */
  readonly failures: ReadonlyMap<NodeAddress, readonly number[]>;
  readonly nextId: number;
}

export interface ReturnConditions {
  readonly failed: ReadonlySet<NodeAddress>;
  /** Checks whether the proxy responds and reports no unreachable Redis server. */
  readonly isHealthy: (address: NodeAddress) => boolean;
}

type ReturnStep = Step<ReturnState, CoordinatorEffect>;
type RegisterFailed = Extract<CoordinatorEvent, { kind: 'register-failed' }>;

const FLAP_WINDOW_MS = 600_000;
const NEEDED_MS_MAX = 600_000;

export function newReturns(): ReturnState {
  return { returning: new Map(), failures: new Map(), nextId: 1 };
}

/** Records the proxies that the broker has marked as failed since the last poll. */
export function recordFailures(
  state: ReturnState,
  before: ReadonlySet<NodeAddress>,
  failed: ReadonlySet<NodeAddress>,
  at: number,
): ReturnState {
  const marked = [...failed].filter((address) => !before.has(address));
  if (marked.length === 0) return state;
  const failures = new Map<NodeAddress, readonly number[]>();
  for (const [address, times] of state.failures) {
    const recent = times.filter((time) => time > at - FLAP_WINDOW_MS);
    if (recent.length > 0) failures.set(address, recent);
  }
  for (const address of marked) failures.set(address, [...(failures.get(address) ?? []), at]);
  return { ...state, failures };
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
  const returning = new Map<NodeAddress, ReturningProxy>();
  const effects: CoordinatorEffect[] = [];
  let { nextId } = state;
  for (const address of conditions.failed) {
    if (!conditions.isHealthy(address)) continue;
    const entry = state.returning.get(address) ?? beginReturn(state, settings, address, at);
    if (entry.healthySince === at && entry.neededMs > settings.returnAfterMs) {
      const { neededMs } = entry;
      effects.push(notify({ kind: 'rejoin-delayed', address, neededMs }));
    }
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
  const limits = { minMs: settings.backoffMinMs, maxMs: NEEDED_MS_MAX };
  const retryInMs = backoffMs(entry.attempts, limits, event.draw);
  const next = { ...entry, runningId: null, nextAt: event.at + retryInMs };
  return {
    state: { ...state, returning: withEntries(state.returning, [[address, next]]) },
    effects: [notify({ kind: 'register-failed', address, code, retryInMs })],
  };
}

/** Starts the health timer. Its duration doubles for each earlier failure (flap damping). */
function beginReturn(
  state: ReturnState,
  settings: CoordinatorSettings,
  address: NodeAddress,
  at: number,
): ReturningProxy {
  const times = state.failures.get(address) ?? [];
  const earlier = times.filter((time) => time > at - FLAP_WINDOW_MS).length - 1;
  const doubled = settings.returnAfterMs * 2 ** Math.max(earlier, 0);
  const neededMs = Math.max(Math.min(doubled, NEEDED_MS_MAX), settings.returnAfterMs);
  return { healthySince: at, neededMs, runningId: null, attempts: 0, nextAt: at + neededMs };
}
