// Recovery after a failover: registers failed proxies again and rebalances masters.

import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { unreachable } from '@undermoon/runtime';
import { recheck } from './broker-view.ts';
import * as detector from './detector.ts';
import type { CoordinatorEvent } from './event.ts';
import { andThen, isBlocked, isReported, lift, noEffects } from './plan.ts';
import type { CoordinatorStep } from './plan.ts';
import { getFailoverBlocker } from './plan-servers.ts';
import * as returns from './proxy-return.ts';
import * as balances from './role-balance.ts';
import { reachesAll } from './server-watch.ts';
import type { CoordinatorState } from './state.ts';

/** Registers failed proxies again and balances masters, as far as that is due. */
export function planHealing(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  const { settings, broker } = state;
  // Throttled, because it scans all clusters and is not urgent.
  if (event.at < state.nextHealingAt) return noEffects(state);
  const isActive = !detector.isSuspended(state.detector);
  const conditions: returns.ReturnConditions = {
    failed: broker.failed,
    isHealthy: (address) => isActive && isHealthy(state, address, event.at),
    getDocument: (address) => state.sync.entries.get(address)?.desired ?? null,
  };
  const planned = returns.planReturns(state.returns, settings, conditions, event.at);
  const begun = { ...state, nextHealingAt: event.at + settings.tickMs / 2 };
  return andThen(lift(begun, 'returns', planned), (next) => {
    const ready = findUnbalancedClusters(next, event.at);
    return lift(next, 'balances', balances.planBalances(next.balances, settings, ready, event));
  });
}

/** Handles the result of a registration or balance request. */
export function onHealing(
  state: CoordinatorState,
  event: Extract<CoordinatorEvent, { kind: 'registered' | 'register-failed' | 'balanced' }>,
): CoordinatorStep {
  const { settings } = state;
  switch (event.kind) {
    case 'registered': {
      const step = lift(state, 'returns', returns.handleRegistered(state.returns, settings, event));
      return { ...step, state: { ...step.state, broker: recheck(step.state.broker) } };
    }
    case 'register-failed':
      return lift(state, 'returns', returns.registerFailed(state.returns, settings, event));
    case 'balanced':
      return lift(state, 'balances', balances.handleBalanced(state.balances, event));
    default:
      return unreachable(event);
  }
}

/** Finds clusters in which one proxy has both masters of a chunk although the other has in-sync replicas. */
function findUnbalancedClusters(state: CoordinatorState, at: number): readonly ClusterName[] {
  const { settings, broker, watch } = state;
  // The undermoon 0.6.2 broker balances without checking the replicas, which can lose data. It is recognized by its
  // lack of watch support.
  if (!settings.isBalancing || !watch.isWatching || detector.isSuspended(state.detector)) return [];
  const isReady = (address: NodeAddress): boolean =>
    !broker.failed.has(address) && !isReported(state, address) && isHealthy(state, address, at);
  return [...broker.clusters.values()]
    .filter((cluster) =>
      balances
        .findUnbalancedPairs(cluster)
        .some(
          ({ holder, partner }) =>
            isReady(holder) && isReady(partner) && getFailoverBlocker(state, holder, at) === null,
        ),
    )
    .map(({ name }) => name);
}

function isHealthy(state: CoordinatorState, address: NodeAddress, at: number): boolean {
  return (
    detector.isAlive(state.detector, address) &&
    reachesAll(state.servers, state.settings, address, at) &&
    !isBlocked(state, address)
  );
}
