// Plans the due work of each state slice, and provides helpers to compose their steps.

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import * as view from './broker-view.ts';
import * as watching from './broker-watch.ts';
import * as detector from './detector.ts';
import type { CoordinatorEffect } from './effect.ts';
import * as epochs from './epoch-recovery.ts';
import type { CoordinatorEvent } from './event.ts';
import * as failures from './failure-handler.ts';
import * as leases from './lease.ts';
import * as sync from './meta-sync.ts';
import * as migrations from './migration-sync.ts';
import * as withdrawals from './report-withdrawal.ts';
import { dueJobs, jittered, newJob, retarget, drawAt, withEntries } from './schedule.ts';
import * as servers from './server-watch.ts';
import type { CoordinatorState } from './state.ts';

export type CoordinatorStep = Step<CoordinatorState, CoordinatorEffect>;

/** Starts the broker reads that are due. */
export function planBrokerReads(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  const moment = { at: event.at, draw: event.draw, isWatching: state.watch.isWatching };
  return lift(state, 'broker', view.planReads(state.broker, state.settings, moment));
}

export function planWatch(state: CoordinatorState, at: number): CoordinatorStep {
  return lift(state, 'watch', watching.planWatch(state.watch, state.settings, at));
}

/** Starts the inspections of live proxies that are due. */
export function planInspections(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  const { settings } = state;
  const due = dueJobs(state.inspections, event.at, settings.inspectionsMax, (address) =>
    detector.isAlive(state.detector, address),
  );
  let nextInspectionId = state.nextInspectionId;
  const effects: CoordinatorEffect[] = [];
  const entries = due.map((address, index) => {
    const id = nextInspectionId;
    nextInspectionId += 1;
    effects.push({ kind: 'inspect', id, address });
    const nextAt = event.at + jittered(settings.tickMs, drawAt(event.draw, index));
    return [address, { runningId: id, startedAt: event.at, nextAt }] as const;
  });
  return {
    state: {
      ...state,
      nextInspectionId,
      inspections: withEntries(state.inspections, entries),
    },
    effects,
  };
}

/** Starts the report withdrawals that are due. */
export function planWithdrawals(state: CoordinatorState, at: number): CoordinatorStep {
  const proxies = {
    isAlive: (address: NodeAddress) => detector.isAlive(state.detector, address),
    isReported: (address: NodeAddress) => isReported(state, address),
  };
  return lift(
    state,
    'withdrawals',
    withdrawals.planWithdrawals(state.withdrawals, state.settings, proxies, at),
  );
}

/** Checks whether this coordinator has reported the proxy, because it or one of its Redis masters is down. */
export function isReported(state: CoordinatorState, address: NodeAddress): boolean {
  return detector.isReported(state.detector, address) || servers.isReported(state.servers, address);
}

export function reportedProxies(state: CoordinatorState): readonly NodeAddress[] {
  return [...state.detector.targets.keys()].filter((address) => isReported(state, address));
}

export function planFailovers(state: CoordinatorState, at: number): CoordinatorStep {
  // No failover is requested while the detector is suspended.
  const isActive = !detector.isSuspended(state.detector);
  const conditions: failures.FailureConditions = {
    unreplaced: view.unreplacedProxies(state.broker),
    isDown: (address) => isActive && isReported(state, address),
    missAgeMs: (address) =>
      Math.min(
        detector.missAgeMs(state.detector, address, at),
        servers.getStatusAgeMs(state.servers, address, at),
      ),
    isBlocked: (address) => isBlocked(state, address),
  };
  return lift(
    state,
    'failures',
    failures.planFailovers(state.failures, state.settings, conditions, at),
  );
}

export function planCommits(state: CoordinatorState, at: number): CoordinatorStep {
  const planned = migrations.planCommits(
    state.migrations,
    state.settings,
    (task) => state.epochs.suspendedClusters.has(task.clusterName),
    at,
  );
  return lift(state, 'migrations', planned);
}

export function planPushes(state: CoordinatorState, at: number): CoordinatorStep {
  const conditions: sync.PushConditions = {
    isAlive: (address) => detector.isAlive(state.detector, address),
    isBlocked: (address) => isBlocked(state, address) && !predatesRegression(state, address),
  };
  return lift(state, 'sync', sync.planPushes(state.sync, state.settings, conditions, at));
}

/**
 * Checks whether the cached document for this proxy predates the broker's epoch regression. It may be the only
 * up-to-date version, for example if all proxies restarted, so it is still pushed; the broker can then recover it
 * from them.
 */
function predatesRegression(
  { broker, epochs: { lostEpoch }, sync: documents }: CoordinatorState,
  address: NodeAddress,
): boolean {
  const { epoch } = broker;
  return lostEpoch !== null && epoch !== null && sync.getDesiredEpoch(documents, address) > epoch;
}

/** Checks whether pushes and failovers for this proxy are suspended because of its epoch. */
export function isBlocked(state: CoordinatorState, address: NodeAddress): boolean {
  const name = state.broker.clusterByProxy.get(address) ?? null;
  return epochs.isSuspendedByEpoch(state.epochs, address, name);
}

/** Adds new proxies to all parts of the state, and removes those that no longer exist. */
export function retargetAll(state: CoordinatorState, at: number): CoordinatorStep {
  const addresses = view.knownProxies(state.broker);
  const kept = sync.keepProxies(state.sync, addresses);
  const inspections = retarget(state.inspections, addresses, () => newJob(at));
  return {
    state: {
      ...state,
      sync: kept.state,
      inspections: inspections.map,
      inspectionMisses: retarget(state.inspectionMisses, addresses, () => 0).map,
      servers: servers.keepServers(state.servers, addresses),
      leases: leases.keepLeases(state.leases, addresses),
      withdrawals: withdrawals.keepWithdrawals(state.withdrawals, addresses),
      detector: detector.watch(state.detector, addresses, state.broker.failed, at),
      epochs: epochs.watchEpochs(state.epochs, addresses),
    },
    effects: kept.gone.map((address) => ({ kind: 'forget', address })),
  };
}

export function noEffects(state: CoordinatorState): CoordinatorStep {
  return { state, effects: [] };
}

export function withDetector(
  state: CoordinatorState,
  next: detector.DetectorState,
): CoordinatorState {
  return { ...state, detector: next };
}

type Slice =
  | 'broker'
  | 'watch'
  | 'detector'
  | 'servers'
  | 'leases'
  | 'returns'
  | 'balances'
  | 'withdrawals'
  | 'sync'
  | 'migrations'
  | 'failures'
  | 'epochs';

/** Lifts the step of one slice to a step of the entire state. */
export function lift<K extends Slice>(
  state: CoordinatorState,
  slice: K,
  part: Step<CoordinatorState[K], CoordinatorEffect>,
): CoordinatorStep {
  return { state: { ...state, [slice]: part.state }, effects: part.effects };
}

/** Runs one step after another. */
export function andThen(
  before: CoordinatorStep,
  next: (state: CoordinatorState) => CoordinatorStep,
): CoordinatorStep {
  const after = next(before.state);
  return { state: after.state, effects: [...before.effects, ...after.effects] };
}
