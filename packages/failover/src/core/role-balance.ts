// Moves masters back after a failover, once the proxies of both servers have been healthy with in-sync replicas for a
// while, and no replica of the cluster is being repaired. The broker decides what moves. If it changes nothing, for
// example because a proxy is drained or has failed too recently, the request is repeated.

import type { ClusterMeta, ClusterName, NodeMeta } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import { notify, type CoordinatorEffect } from './effect.ts';
import type { CoordinatorEvent } from './event.ts';
import { backoffMs, withEntries, type Retry } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

export interface BalanceState {
  readonly uneven: ReadonlyMap<ClusterName, Retry>;
  readonly nextId: number;
}

type BalanceStep = Step<BalanceState, CoordinatorEffect>;
type Balanced = Extract<CoordinatorEvent, { kind: 'balanced' }>;

/** How long a cluster must be unbalanced with in-sync replicas before it is rebalanced. */
const STABLE_MS = 10_000;
const PAUSE_MS_MAX = 20_000;

export function newBalances(): BalanceState {
  return { uneven: new Map(), nextId: 1 };
}

/** Finds masters with slots that are not on their preferred server. */
export function findDisplacedMasters({ nodes }: ClusterMeta): readonly NodeMeta[] {
  return nodes.filter(
    ({ role, slots, isDisplaced }) => role === 'master' && slots.length > 0 && isDisplaced === true,
  );
}

/** Asks the broker to balance clusters that have been ready for long enough. */
export function planBalances(
  state: BalanceState,
  settings: CoordinatorSettings,
  ready: readonly ClusterName[],
  moment: { readonly at: number; readonly draw: number },
): BalanceStep {
  if (ready.length === 0 && state.uneven.size === 0) return { state, effects: [] };
  const { at, draw } = moment;
  const uneven = new Map<ClusterName, Retry>();
  const effects: CoordinatorEffect[] = [];
  let { nextId } = state;
  for (const name of ready) {
    const pause = { minMs: STABLE_MS, maxMs: PAUSE_MS_MAX };
    const entry = state.uneven.get(name) ?? {
      runningId: null,
      attempts: 0,
      // Jitter lets the other coordinators see the result of the first one before they act.
      nextAt: at + backoffMs(1, pause, draw),
    };
    if (entry.runningId !== null || entry.nextAt > at) {
      uneven.set(name, entry);
      continue;
    }
    const attempts = entry.attempts + 1;
    uneven.set(name, {
      runningId: nextId,
      attempts,
      nextAt: at + backoffMs(attempts + 1, pause, draw),
    });
    effects.push({ kind: 'balance', id: nextId, name });
    nextId += 1;
  }
  return { state: { uneven, nextId }, effects };
}

/** Handles the result of a balance request. */
export function handleBalanced(state: BalanceState, event: Balanced): BalanceStep {
  const { id, name, code } = event;
  const entry = state.uneven.get(name);
  if (entry?.runningId !== id) return { state, effects: [] };
  const next = { ...entry, runningId: null };
  // Report only the first attempt, even if the cluster stays unbalanced.
  const effects = entry.attempts > 1 ? [] : [notify({ kind: 'roles-balanced', name, code })];
  return { state: { ...state, uneven: withEntries(state.uneven, [[name, next]]) }, effects };
}
