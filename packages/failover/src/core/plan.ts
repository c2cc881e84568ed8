// Plans the due work of each state slice, and provides helpers to compose their steps.

import type { NodeAddress, SpareAssignment } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import * as view from './broker-view.ts';
import * as watching from './broker-watch.ts';
import { isProxyBlamed, planChecks } from './client-ports.ts';
import * as detector from './detector.ts';
import type { CoordinatorEffect } from './effect.ts';
import * as epochs from './epoch-recovery.ts';
import type { CoordinatorEvent } from './event.ts';
import * as failures from './failure-handler.ts';
import { createDownSlotCounter, describeOutage, findFailures } from './failures.ts';
import * as sync from './meta-sync.ts';
import * as migrations from './migration-sync.ts';
import { dueJobs, jittered, newJob, retarget, drawAt, withEntries, type Job } from './schedule.ts';
import type { CoordinatorState } from './state.ts';

/** A proxy that shows no change is inspected once in this many `tickMs`, or less often in a large installation. */
const SETTLED_INSPECTION_TICKS = 10;
const SETTLED_INSPECTIONS_PER_TICK = 10;

export type CoordinatorStep = Step<CoordinatorState, CoordinatorEffect>;

/** Starts the broker reads that are due. */
export function planBrokerReads(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  const { cases, confirmed } = state.failures;
  // The quorum can be reached without a new report: it shrinks when another coordinator has failed too.
  const awaitsQuorum = [...cases].some(
    ([address, { report }]) =>
      report === 'done' && !confirmed.has(address) && !state.broker.failed.has(address),
  );
  const isUrgent = awaitsQuorum && !state.settings.disableFailover;
  const { isWatching } = state.watch;
  const moment = {
    at: event.at,
    draw: event.draw,
    isWatching,
    isUrgent,
    isIdle: state.pacing.isIdle,
    // The broker counts a coordinator as down soon after a missed poll, so an idle one polls early rather than late.
    earlyMs: state.pacing.isIdle && event.kind === 'tick' ? state.pacing.nextTickAt - event.at : 0,
  };
  return lift(state, 'broker', view.planReads(state.broker, state.settings, moment));
}

export function planWatch(state: CoordinatorState, at: number): CoordinatorStep {
  return lift(state, 'watch', watching.planWatch(state.watch, state.settings, at));
}

/** Starts the inspections of live proxies that are due. */
export function planInspections(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  const { settings } = state;
  const ticks = Math.max(
    SETTLED_INSPECTION_TICKS,
    state.inspections.size / SETTLED_INSPECTIONS_PER_TICK,
  );
  const isNeeded = (address: NodeAddress, { startedAt }: Job): boolean =>
    detector.isAlive(state.detector, address) &&
    (event.at - startedAt >= ticks * settings.tickMs || !isSettled(state, address, startedAt));
  const due = dueJobs(state.inspections, event.at, settings.inspectionsMax, isNeeded);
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

/** Checks that a proxy has its metadata and no migration, and that its heartbeats would have shown a change since then. */
function isSettled(state: CoordinatorState, address: NodeAddress, since: number): boolean {
  const target = state.detector.targets.get(address);
  const { desired, ackedCluster, appliedEpoch, isInspected } =
    state.sync.entries.get(address) ?? {};
  if (!target?.heartbeat || !desired || !isInspected) return false;
  return (
    target.changedAt < since &&
    target.heartbeat.leaseEpoch === ackedCluster &&
    // Another coordinator may since have sent a spare the same metadata under a later epoch.
    (ackedCluster === desired.epoch || appliedEpoch === desired.epoch) &&
    state.inspectionMisses.get(address) === 0 &&
    desired.nodes.every(({ slots }) => slots.every(({ tag }) => tag.kind === 'none'))
  );
}

/** Starts the checks of client ports that are due. */
export function planPortChecks(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  const isIdleSpare = (address: NodeAddress): boolean =>
    state.pacing.isIdle && !state.broker.clusterByProxy.has(address);
  const { clientPorts, settings } = state;
  return lift(
    state,
    'clientPorts',
    planChecks(clientPorts, settings, state.detector, event, isIdleSpare),
  );
}

/** Starts the probes that are due. */
export function planProbes(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  let count: ((address: NodeAddress) => number) | undefined;
  const countDownSlots = (address: NodeAddress): number =>
    (count ??= createDownSlotCounter(state))(address);
  const planned = detector.planProbes(
    state.detector,
    state.settings,
    event,
    countDownSlots,
    state.pacing.isIdle,
  );
  const effects = planned.effects.map((effect) => {
    if (effect.kind !== 'probe') return effect;
    const spare = findAssignment(state, effect.address);
    const probe = spare === null ? effect : Object.assign({ spare }, effect);
    return isProxyBlamed(state.clientPorts, effect.address)
      ? Object.assign({ isUnusable: true }, probe)
      : probe;
  });
  return lift(state, 'detector', { ...planned, effects });
}

/** Returns `null` unless the proxy is known to be a spare. A broker of undermoon 0.6.2 stores no assignments. */
function findAssignment(state: CoordinatorState, address: NodeAddress): SpareAssignment | null {
  const { desired } = state.sync.entries.get(address) ?? {};
  if (desired?.clusterName !== null || state.broker.isLegacy !== false) return null;
  const { epoch, assignedTo: clusterName = null } = desired;
  const members = clusterName === null ? [] : state.broker.members.get(clusterName);
  const member = members?.find(
    (proxy) => proxy !== address && detector.isResponding(state.detector, proxy),
  );
  return { epoch, clusterName, member: member ?? null };
}

/** Starts the reports, failovers and withdrawals that are due. */
export function planFailovers(state: CoordinatorState, at: number): CoordinatorStep {
  const { broker, settings } = state;
  const conditions: failures.FailureConditions = {
    failures: findFailures(state, at),
    describeOutage: (address, scope) => describeOutage(state, address, scope, at),
    isKnown: (address) => state.detector.targets.has(address),
    isResponding: (address) => detector.isResponding(state.detector, address),
    isMarkedFailed: (address) => broker.failed.has(address),
    isMember: (address) => broker.clusterByProxy.has(address),
    isBlocked: (address) => settings.disableFailover || isBlocked(state, address),
  };
  return lift(state, 'failures', failures.planRequests(state.failures, settings, conditions, at));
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

/** Starts the pushes that are due, and the reads that must precede them. */
export function planPushes(state: CoordinatorState, at: number): CoordinatorStep {
  const { settings } = state;
  // Roles without a lease would switch off the protection against split brain, so do not guess.
  if (state.broker.isLegacy === null) return noEffects(state);
  const conditions: sync.PushConditions = {
    isAlive: (address) => detector.isAlive(state.detector, address),
    isBlocked: (address) => isBlocked(state, address) && !predatesRegression(state, address),
    isUrgent: (address) =>
      (detector.getHeartbeat(state.detector, address)?.requests.length ?? 0) > 0,
    leaseMs: getLeaseMs(state),
    storesUsers: !state.broker.isLegacy,
  };
  return andThen(
    lift(state, 'sync', sync.planReads(state.sync, settings, conditions, at)),
    (next) => lift(next, 'sync', sync.planPushes(next.sync, settings, conditions, at)),
  );
}

/** Returns the lease duration for proxies, or 0 if leases are disabled or the broker does not track shards. */
export function getLeaseMs({ broker, settings }: CoordinatorState): number {
  return broker.isLegacy === false ? settings.leaseMs : 0;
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
      detector: detector.watch(state.detector, addresses, state.broker.failed),
      epochs: epochs.watchEpochs(state.epochs, addresses),
    },
    effects: kept.gone.map((address) => ({ kind: 'forget', address })),
  };
}

export function noEffects(state: CoordinatorState): CoordinatorStep {
  return { state, effects: [] };
}

type Slice =
  | 'broker'
  | 'watch'
  | 'detector'
  | 'clientPorts'
  | 'relay'
  | 'returns'
  | 'balances'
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
