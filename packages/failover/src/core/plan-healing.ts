// Recovery after a failover: registers failed proxies again and rebalances masters.

import {
  type ClusterMeta,
  type ClusterName,
  getReplicaState,
  hasServerFailed,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { unreachable } from '@undermoon/runtime';
import { recheck } from './broker-view.ts';
import { isProxyBlamed } from './client-ports.ts';
import * as detector from './detector.ts';
import type { CoordinatorEvent } from './event.ts';
import { hasSynced, listUnhealthyServers } from './failures.ts';
import { andThen, isBlocked, lift, noEffects, type CoordinatorStep } from './plan.ts';
import * as returns from './proxy-return.ts';
import * as balances from './role-balance.ts';
import type { CoordinatorState } from './state.ts';

/** Registers failed proxies again and balances masters, as far as that is due. */
export function planHealing(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  const { settings, broker } = state;
  // Throttled, because it scans all clusters and is not urgent.
  if (event.at < state.nextHealingAt) return noEffects(state);
  const conditions: returns.ReturnConditions = {
    failed: broker.failed,
    isHealthy: (address) => isHealthy(state, address),
  };
  const planned = returns.planReturns(state.returns, settings, conditions, event.at);
  const begun = { ...state, nextHealingAt: event.at + settings.tickMs / 2 };
  return andThen(lift(begun, 'returns', planned), (next) => {
    const ready = findUnbalancedClusters(next);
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

/** Finds clusters with a master that is out of place and can be moved back to its in-sync replica. */
function findUnbalancedClusters(state: CoordinatorState): readonly ClusterName[] {
  const { settings, broker } = state;
  // The broker of undermoon 0.6.2 balances without checking the replicas, which can lose data.
  if (!settings.balanceRoles || broker.isLegacy !== false) return [];
  const isReady = (address: NodeAddress): boolean =>
    !broker.failed.has(address) && isHealthy(state, address);
  // The preferred master is the first peer.
  const isMovable = ({ proxyAddress, peers: [replica], sync }: NodeMeta): boolean => {
    if (replica === undefined || !isReady(proxyAddress) || !isReady(replica.proxyAddress)) {
      return false;
    }
    const recorded = getReplicaState(sync, replica.nodeAddress);
    return recorded === 'untracked'
      ? hasSynced(state, replica.proxyAddress, replica.nodeAddress)
      : recorded === 'in-sync';
  };
  return [...broker.clusters.values()]
    .filter((cluster) => balances.findDisplacedMasters(cluster).some(isMovable))
    .filter((cluster) => !isRepairing(state, cluster) && !isMigrating(cluster))
    .map(({ name }) => name);
}

/** A switchover makes the migrations of its shard start over. */
function isMigrating({ nodes }: ClusterMeta): boolean {
  return nodes.some(({ slots }) => slots.some(({ tag }) => tag.kind !== 'none'));
}

/** Checks for a replica that is syncing or queued. One that is down, or whose master is, may stay so for days. */
function isRepairing(state: CoordinatorState, { nodes }: ClusterMeta): boolean {
  const isUp = (proxy: NodeAddress, node: NodeAddress): boolean =>
    detector.isAlive(state.detector, proxy) &&
    !listUnhealthyServers(state, proxy).some(
      (server) => server.node === node && hasServerFailed(server, state.settings.deadlines),
    );
  return nodes.some(
    ({ role, address, proxyAddress, peers, sync }) =>
      role === 'master' &&
      isUp(proxyAddress, address) &&
      peers.some(
        (peer) =>
          getReplicaState(sync, peer.nodeAddress) === 'out-of-sync' &&
          isUp(peer.proxyAddress, peer.nodeAddress),
      ),
  );
}

function isHealthy(state: CoordinatorState, address: NodeAddress): boolean {
  return (
    detector.isAlive(state.detector, address) &&
    listUnhealthyServers(state, address).length === 0 &&
    !isProxyBlamed(state.clientPorts, address) &&
    !isBlocked(state, address)
  );
}
