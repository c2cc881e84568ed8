// Connects the monitoring of Redis servers to the other state slices.

import type { NodeAddress } from '@undermoon/cluster-meta';
import * as detector from './detector.ts';
import { isServing, listServingMasters } from './documents.ts';
import type { CoordinatorEvent } from './event.ts';
import { andThen, lift, planFailovers, planWithdrawals } from './plan.ts';
import type { CoordinatorStep } from './plan.ts';
import { openWithdrawal } from './report-withdrawal.ts';
import * as servers from './server-watch.ts';
import type { FailingCount } from './settings.ts';
import type { CoordinatorState } from './state.ts';
import type { BlockedReason } from './blocked-reason.ts';

type Inspection = Extract<CoordinatorEvent, { kind: 'inspected' | 'inspection-failed' }>;

/** Updates the circuit breaker and the suspension of server monitoring. */
export function reviewServers(state: CoordinatorState, at: number): CoordinatorStep {
  const inputs = {
    isSuspended: detector.isSuspended(state.detector),
    count: () => countServing(state),
  };
  return lift(state, 'servers', servers.reviewServers(state.servers, state.settings, inputs, at));
}

/** Evaluates the server status that a proxy reported, and plans the resulting failover or withdrawal. */
export function evaluateServers(state: CoordinatorState, event: Inspection): CoordinatorStep {
  const { address: proxy, at } = event;
  const report = { proxy, servers: event.kind === 'inspected' ? event.servers : null, at };
  const wasReported = servers.isReported(state.servers, proxy);
  const evaluated = lift(
    state,
    'servers',
    servers.applyServerStatus(state.servers, state.settings, buildConditions(state), report),
  );
  const isReported = servers.isReported(evaluated.state.servers, proxy);
  if (!wasReported && !isReported) return evaluated;
  if (isReported) return andThen(evaluated, (next) => planFailovers(next, at));
  return andThen(evaluated, (next) => {
    const withdrawals = openWithdrawal(next.withdrawals, proxy, at);
    return planWithdrawals({ ...next, withdrawals }, at);
  });
}

/** Returns the reason this proxy cannot be failed over now, or `null` if it can. */
export function getFailoverBlocker(
  state: CoordinatorState,
  proxy: NodeAddress,
  at: number,
): BlockedReason | null {
  return servers.findFailoverBlocker(state.servers, state.settings, buildConditions(state), {
    proxy,
    at,
  });
}

function buildConditions(state: CoordinatorState): servers.ServerConditions {
  const { broker } = state;
  return {
    isSpare: (address) =>
      !broker.clusterByProxy.has(address) && broker.registered.includes(address),
    getMasters: (address) => listMasters(state, address),
    isAlive: (address) => detector.isAlive(state.detector, address),
    isMarkedFailed: (address) => state.broker.failed.has(address),
  };
}

function listMasters(
  { broker }: CoordinatorState,
  address: NodeAddress,
): readonly servers.WatchedMaster[] {
  const name = broker.clusterByProxy.get(address);
  const cluster = name === undefined ? undefined : broker.clusters.get(name);
  return cluster === undefined ? [] : listServingMasters(cluster, address);
}

/**
 * Counts the proxies with masters, and how many of them are unresponsive or cannot reach a master. Proxies that are
 * marked as failed do not count.
 */
function countServing(state: CoordinatorState): FailingCount {
  const serving = new Set<NodeAddress>();
  for (const { nodes } of state.broker.clusters.values()) {
    for (const node of nodes) if (isServing(node)) serving.add(node.proxyAddress);
  }
  let targets = 0;
  let failing = 0;
  for (const address of serving) {
    if (state.broker.failed.has(address)) continue;
    targets += 1;
    const isFailing =
      state.servers.cases.has(address) || detector.isUnresponsive(state.detector, address);
    if (isFailing) failing += 1;
  }
  return { targets, failing };
}
