// Sends probes with their leases and handles the results.

import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { coveredEpoch, recheck } from './broker-view.ts';
import * as detector from './detector.ts';
import { findPartners, countServedSlots } from './documents.ts';
import type { CoordinatorEvent } from './event.ts';
import * as leases from './lease.ts';
import * as sync from './meta-sync.ts';
import {
  andThen,
  lift,
  planFailovers,
  planInspections,
  planPushes,
  planWithdrawals,
  noEffects,
} from './plan.ts';
import type { CoordinatorStep } from './plan.ts';
import { openWithdrawal } from './report-withdrawal.ts';
import { newJob, withEntries } from './schedule.ts';
import type { CoordinatorState } from './state.ts';

type EventOf<K extends CoordinatorEvent['kind']> = Extract<CoordinatorEvent, { kind: K }>;

/** Sends the probes that are due, and polls the broker for the epoch that the next leases need. */
export function planProbes(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  const { settings, broker } = state;
  const conditions: leases.LeaseConditions = {
    coveredEpoch: coveredEpoch(broker),
    desiredEpoch: (address) => sync.getDesiredEpoch(state.sync, address),
    isUpToDate: (address) => sync.isUpToDate(state.sync, address),
    isAlone: (address) => isAlone(state, address),
    downSlots: createDownSlotCounter(state),
  };
  const getGrant = (address: NodeAddress) =>
    leases.computeGrant(state.leases, settings, conditions, address);
  const probed = detector.planProbes(state.detector, settings, event, getGrant);
  return andThen(lift(state, 'detector', probed), (next) =>
    lift(next, 'leases', leases.planExchange(next.leases, settings, event.at)),
  );
}

/** Handles a probe reply or failure. */
export function onProbe(
  state: CoordinatorState,
  event: EventOf<'probe-succeeded' | 'probe-failed'>,
): CoordinatorStep {
  const { settings } = state;
  if (event.kind === 'probe-failed') {
    // After a stall, the probe timeouts may fire before the tick that detects it.
    const isStalled = state.lastTickAt !== null && event.at - state.lastTickAt > settings.stallMs;
    const trusted = isStalled
      ? detector.distrustRunningProbes(state.detector, event.at)
      : state.detector;
    const failed = detector.probeFailed(trusted, settings, event, event.at);
    const reported = lift(state, 'detector', detector.planReports(failed, settings, event.at));
    return andThen(reported, (next) => planFailovers(next, event.at));
  }
  const wasAlive = detector.isAlive(state.detector, event.address);
  const wasReported = detector.isReported(state.detector, event.address);
  const replied = lift(
    withToken(state, event),
    'detector',
    detector.handleProbeReply(state.detector, event, event.at),
  );
  if (wasAlive || !detector.isAlive(replied.state.detector, event.address)) return replied;
  return andThen(replied, (next) => {
    const job = next.inspections.get(event.address);
    const soon = job?.runningId === null ? [[event.address, newJob(event.at)] as const] : [];
    const { withdrawals } = next;
    const recovered = {
      ...next,
      withdrawals: wasReported ? openWithdrawal(withdrawals, event.address, event.at) : withdrawals,
      sync: sync.resetBackoff(next.sync, event.address),
      inspections: withEntries(next.inspections, soon),
    };
    const withdrawn = planWithdrawals(recovered, event.at);
    const inspected = andThen(withdrawn, (last) => planInspections(last, event));
    return andThen(inspected, (last) => planPushes(last, event.at));
  });
}

/** Handles the broker's epoch, on which the next leases depend. */
export function onEpoch(
  state: CoordinatorState,
  { id, epoch, at }: EventOf<'epoch'>,
): CoordinatorStep {
  const { broker, settings, watch } = state;
  if (state.leases.runningId !== id) return noEffects(state);
  const leaseState = { ...state.leases, runningId: null };
  if (epoch === null) return noEffects({ ...state, leases: leaseState });
  const exchange = { startedAt: leaseState.startedAt, epoch };
  // Without a watch at the broker, this is the first sign of a change.
  const hasChanged = !watch.isWatching && broker.epoch !== null && epoch > broker.epoch;
  return noEffects({
    ...state,
    broker: hasChanged ? recheck(broker) : broker,
    leases: leases.recordExchange(leaseState, settings, exchange, at),
  });
}

function withToken(
  state: CoordinatorState,
  { address, token, at }: EventOf<'probe-succeeded'>,
): CoordinatorState {
  if (token === null || !state.detector.targets.has(address)) return state;
  return {
    ...state,
    leases: leases.recordToken(state.leases, state.settings, { address, token }, at),
  };
}

/** Checks whether the broker has marked all proxies with replicas of this one as failed. */
function isAlone({ broker }: CoordinatorState, address: NodeAddress): boolean {
  const name = broker.clusterByProxy.get(address);
  const cluster = name === undefined ? undefined : broker.clusters.get(name);
  if (cluster === undefined) return false;
  const partners = findPartners(cluster, address);
  return partners.length > 0 && partners.every((partner) => broker.failed.has(partner));
}

/**
 * Counts the unserved slots on other proxies of the same cluster: those of unresponsive proxies and of masters that
 * have been down for long. This includes slots whose failover is blocked.
 */
function createDownSlotCounter(state: CoordinatorState): (address: NodeAddress) => number {
  const { broker, servers, settings } = state;
  const own = new Map<NodeAddress, number>();
  const all = new Map<ClusterName, number>();
  const add = (address: NodeAddress, node: NodeAddress | null): void => {
    const name = broker.clusterByProxy.get(address);
    const cluster = name === undefined ? undefined : broker.clusters.get(name);
    if (name === undefined || cluster === undefined) return;
    const count = countServedSlots(cluster, address, node);
    own.set(address, count);
    all.set(name, (all.get(name) ?? 0) + count);
  };
  for (const address of detector.listDownProxies(state.detector, settings)) add(address, null);
  for (const [address, { kind, node }] of servers.cases) {
    if (kind !== 'down' && !own.has(address)) add(address, node);
  }
  return (address) => {
    const name = broker.clusterByProxy.get(address);
    return name === undefined ? 0 : (all.get(name) ?? 0) - (own.get(address) ?? 0);
  };
}
