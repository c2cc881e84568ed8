// The coordinator's root reducer: it maps an event to the next state and effects. Each concern has its own
// state slice and file; this file dispatches events and connects the slices:
//
//   inventory   -> watched proxies, epoch alarm, failovers
//   documents   -> pushes            inspected -> restarts, pushes, commits, reports
//   watched     -> pushes, and everything read again after a resync
//   report done -> failures read     failover, commit done -> cluster read ahead of the rest -> pushes

import { unreachable } from '@undermoon/runtime';
import * as view from './broker-view.ts';
import * as watching from './broker-watch.ts';
import * as detector from './detector.ts';
import { buildDocuments, findPartners } from './documents.ts';
import type { CoordinatorEffect } from './effect.ts';
import { notify } from './effect.ts';
import * as epochs from './epoch-recovery.ts';
import type { CoordinatorEvent } from './event.ts';
import * as failures from './failure-handler.ts';
import * as sync from './meta-sync.ts';
import * as leases from './lease.ts';
import * as migrations from './migration-sync.ts';
import { onHealing, planHealing } from './plan-healing.ts';
import { reviewServers } from './plan-servers.ts';
import {
  lift,
  planBrokerReads,
  planCommits,
  planFailovers,
  planInspections,
  planPushes,
  planWatch,
  planWithdrawals,
  noEffects,
  retargetAll,
  andThen,
  withDetector,
} from './plan.ts';
import type { CoordinatorStep } from './plan.ts';
import { onInspection } from './on-inspection.ts';
import { onEpoch, onProbe, planProbes } from './on-probe.ts';
import { onReport, onWithdrawal } from './on-report.ts';
import * as returns from './proxy-return.ts';
import { distrustPast } from './server-watch.ts';
import type { CoordinatorState } from './state.ts';

type EventOf<K extends CoordinatorEvent['kind']> = Extract<CoordinatorEvent, { kind: K }>;

const RANK_FREE = 1;

/** Handles one event. Start the effects in order, without waiting for one to finish before the next. */
export function step(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  switch (event.kind) {
    case 'tick':
      return onTick(state, event);
    case 'brokers-changed':
      return onBrokersChanged(state, event);
    case 'probe-succeeded':
    case 'probe-failed':
      return onProbe(state, event);
    case 'inspected':
    case 'inspection-failed':
      return onInspection(state, event);
    case 'pushed':
    case 'push-failed':
      return onPush(state, event);
    case 'inventory':
    case 'inventory-failed':
      return onInventory(state, event);
    case 'epoch':
      return onEpoch(state, event);
    case 'failures':
      return andThen(
        noEffects({
          ...state,
          failures: failures.confirmFailures(state.failures, event.addresses),
        }),
        (next) => planFailovers(next, event.at),
      );
    case 'documents':
    case 'documents-failed':
    case 'free-documents':
      return onDocuments(state, event);
    case 'cluster-document':
      return onCluster(state, event);
    case 'proxy-document':
      return onProxyDocument(state, event);
    case 'watched':
    case 'watch-failed':
      return onWatch(state, event);
    case 'report-done':
    case 'report-failed':
      return onReport(state, event);
    case 'withdrawal-done':
    case 'withdrawal-failed':
      return onWithdrawal(state, event);
    case 'failover-done':
    case 'failover-failed':
      return onFailover(state, event);
    case 'registered':
    case 'register-failed':
    case 'balanced':
      return onHealing(state, event);
    case 'commit-done':
    case 'commit-failed':
      return onCommit(state, event);
    case 'recovery-done': {
      const notice = notify({ kind: 'epoch-recovery', code: event.code });
      return { state: { ...state, broker: view.forgetEpoch(state.broker) }, effects: [notice] };
    }
    case 'read-failed':
      return onReadFailed(state, event);
    default:
      return unreachable(event);
  }
}

function onBrokersChanged(
  state: CoordinatorState,
  event: EventOf<'brokers-changed'>,
): CoordinatorStep {
  const next = {
    ...state,
    broker: view.brokersChanged(state.broker),
    watch: watching.restartWatch(state.watch),
    leases: leases.forgetExchanges(state.leases),
    sync: sync.clearDesired(state.sync),
    epochs: { ...state.epochs, lostEpoch: null },
  };
  return andThen(planBrokerReads(next, event), (last) => planWatch(last, event.at));
}

function onTick(state: CoordinatorState, event: EventOf<'tick'>): CoordinatorStep {
  const { settings } = state;
  const lateMs = state.lastTickAt === null ? 0 : event.at - state.lastTickAt;
  let next: CoordinatorState = { ...state, lastTickAt: event.at };
  const effects: CoordinatorEffect[] = [];
  if (lateMs > settings.stallMs) {
    effects.push(notify({ kind: 'stalled', lateMs: Math.round(lateMs) }));
    next = withDetector(next, detector.distrustRunningProbes(next.detector, event.at));
    next = { ...next, servers: distrustPast(next.servers, event.at) };
  }
  return [
    (from: CoordinatorState) => planBrokerReads(from, event),
    (from: CoordinatorState) => planWatch(from, event.at),
    (from: CoordinatorState) =>
      lift(from, 'detector', detector.planReports(from.detector, settings, event.at)),
    (from: CoordinatorState) => reviewServers(from, event.at),
    (from: CoordinatorState) => planProbes(from, event),
    (from: CoordinatorState) => planWithdrawals(from, event.at),
    (from: CoordinatorState) => planInspections(from, event),
    (from: CoordinatorState) => planFailovers(from, event.at),
    (from: CoordinatorState) => planHealing(from, event),
    (from: CoordinatorState) => planCommits(from, event.at),
    (from: CoordinatorState) => planPushes(from, event.at),
    (from: CoordinatorState) =>
      lift(from, 'epochs', epochs.planRecovery(from.epochs, settings, event.at)),
  ].reduce<CoordinatorStep>(andThen, { state: next, effects });
}

function onPush(
  state: CoordinatorState,
  event: EventOf<'pushed' | 'push-failed'>,
): CoordinatorStep {
  const done =
    event.kind === 'pushed'
      ? sync.pushDone(state.sync, event)
      : sync.pushFailed(state.sync, state.settings, event);
  return andThen(lift(state, 'sync', done), (next) => planPushes(next, event.at));
}

function onInventory(
  state: CoordinatorState,
  event: EventOf<'inventory' | 'inventory-failed'>,
): CoordinatorStep {
  const { broker } = state;
  const slot = broker.inventory;
  if (slot.runningId !== event.id) return noEffects(state);
  if (event.kind === 'inventory-failed') {
    const failed = lift(state, 'broker', view.handleInventoryFailure(state.broker, event.code));
    return andThen(failed, (next) =>
      noEffects(withDetector(next, detector.setBrokerUnreachable(next.detector, true, event.at))),
    );
  }
  const applied = view.applyInventory(state.broker, event);
  const failureState =
    event.failures === null
      ? state.failures
      : failures.confirmFailures(state.failures, event.failures);
  const exchange = { startedAt: slot.startedAt, epoch: event.epoch };
  const trusted = applied.hasRegressed ? leases.forgetExchanges(state.leases) : state.leases;
  const next: CoordinatorState = {
    ...state,
    broker: applied.state,
    leases: leases.recordExchange(trusted, state.settings, exchange, event.at),
    returns: returns.recordFailures(state.returns, broker.failed, applied.state.failed, event.at),
    failures: failureState,
    epochs:
      applied.hasRegressed && broker.epoch !== null
        ? epochs.recordRegression(state.epochs, broker.epoch)
        : state.epochs,
    detector: detector.setBrokerUnreachable(state.detector, false, event.at),
  };
  const polled = { epoch: event.epoch, requestedAt: slot.startedAt };
  return [
    (from: CoordinatorState) => retargetAll(from, event.at),
    (from: CoordinatorState) =>
      lift(from, 'epochs', epochs.compareEpochs(from.epochs, polled, from.broker.members)),
    (from: CoordinatorState) => planBrokerReads(from, event),
    (from: CoordinatorState) => planFailovers(from, event.at),
  ].reduce<CoordinatorStep>(andThen, { state: next, effects: applied.effects });
}

function onDocuments(
  state: CoordinatorState,
  event: EventOf<'documents' | 'documents-failed' | 'free-documents'>,
): CoordinatorStep {
  const { settings } = state;
  if (state.broker.documents.runningId !== event.id) return noEffects(state);
  if (event.kind === 'documents-failed') {
    return lift(state, 'broker', view.handleDocumentsFailure(state.broker, settings, event));
  }
  if (event.kind === 'free-documents') {
    const documents = event.documents.map((meta) => ({ meta, rank: RANK_FREE }));
    const next: CoordinatorState = {
      ...state,
      broker: view.applyFreeDocuments(state.broker, settings, event),
      sync: sync.setDesiredDocuments(state.sync, documents, event.at),
    };
    return planPushes(next, event.at);
  }
  const applied = lift(state, 'broker', view.applyDocuments(state.broker, settings, event));
  return andThen(
    andThen(applied, (next) => retargetAll(next, event.at)),
    (next) => {
      const documents = event.clusters.flatMap((cluster) => buildDocuments(cluster, []));
      const desired = sync.setDesiredDocuments(next.sync, documents, event.at);
      return planPushes({ ...next, sync: desired }, event.at);
    },
  );
}

function onCluster(state: CoordinatorState, event: EventOf<'cluster-document'>): CoordinatorStep {
  const { cluster, first } = event;
  if (cluster === null) return noEffects({ ...state, broker: view.forgetEpoch(state.broker) });
  const applied = retargetAll(
    { ...state, broker: view.applyCluster(state.broker, cluster) },
    event.at,
  );
  return andThen(applied, (next) => {
    const desired = sync.setDesiredDocuments(next.sync, buildDocuments(cluster, first), event.at);
    return planPushes({ ...next, sync: desired }, event.at);
  });
}

function onProxyDocument(
  state: CoordinatorState,
  { document, at }: EventOf<'proxy-document'>,
): CoordinatorStep {
  // A cluster member gets its metadata from the cluster document.
  if (document === null || document.clusterName !== null) return noEffects(state);
  const desired = sync.setDesiredDocuments(state.sync, [{ meta: document, rank: RANK_FREE }], at);
  return planPushes({ ...state, sync: desired }, at);
}

function onWatch(
  state: CoordinatorState,
  event: EventOf<'watched' | 'watch-failed'>,
): CoordinatorStep {
  const { settings, watch } = state;
  if (watch.runningId !== event.id) return noEffects(state);
  if (event.kind === 'watch-failed') {
    return lift(state, 'watch', watching.handleWatchFailure(watch, settings, event));
  }
  const needsFullRead = watching.needsFullRead(watch.cursor, state.broker.epoch, event);
  const isGapless = !needsFullRead && !event.isResync;
  const applied = andThen(lift(state, 'watch', watching.applyWatchResponse(watch, event)), (next) =>
    planWatch(next, event.at),
  );
  const seen = view.applyChanges(applied.state.broker, { ...event, isGapless });
  const broker = needsFullRead ? view.forgetEpoch(seen) : seen;
  return [
    (from: CoordinatorState) => retargetAll({ ...from, broker }, event.at),
    (from: CoordinatorState) => {
      const free = event.freeProxies.map((meta) => ({ meta, rank: RANK_FREE }));
      const members = event.clusters.flatMap((cluster) => buildDocuments(cluster, []));
      const desired = sync.setDesiredDocuments(from.sync, [...members, ...free], event.at);
      return planPushes({ ...from, sync: desired }, event.at);
    },
    (from: CoordinatorState) => planInspections(from, event),
    (from: CoordinatorState) => planBrokerReads(from, event),
  ].reduce<CoordinatorStep>(andThen, applied);
}

function onReadFailed(
  state: CoordinatorState,
  { what, code }: EventOf<'read-failed'>,
): CoordinatorStep {
  // A proxy document that is still needed is read again after the next inspection of that proxy.
  const broker = what === 'read-proxy' ? state.broker : view.forgetEpoch(state.broker);
  const notice = notify({ kind: 'broker-read-failed', what, code });
  return { state: { ...state, broker }, effects: [notice] };
}

function onFailover(
  state: CoordinatorState,
  event: EventOf<'failover-done' | 'failover-failed'>,
): CoordinatorStep {
  const running = state.failures.cases.get(event.address)?.runningId ?? null;
  if (running !== event.id) return noEffects(state);
  const done =
    event.kind === 'failover-done'
      ? failures.failoverDone(state.failures, state.settings, event)
      : failures.failoverFailed(state.failures, state.settings, event);
  // Even a failed request may have changed roles: without a spare, the partner proxy is still promoted.
  const lifted = lift(state, 'failures', done);
  const name = state.broker.clusterByProxy.get(event.address);
  const cluster = name === undefined ? undefined : state.broker.clusters.get(name);
  const { broker, watch } = lifted.state;
  const next = {
    ...lifted.state,
    broker: watch.isWatching ? view.recheck(broker) : view.forgetEpoch(broker),
  };
  const reads: CoordinatorEffect[] =
    cluster === undefined
      ? []
      : [
          {
            kind: 'read-cluster',
            name: cluster.name,
            first: findPartners(cluster, event.address),
          },
        ];
  const effects = [...lifted.effects, ...reads];
  return andThen({ state: next, effects }, (from) => planBrokerReads(from, event));
}

function onCommit(
  state: CoordinatorState,
  event: EventOf<'commit-done' | 'commit-failed'>,
): CoordinatorStep {
  const done =
    event.kind === 'commit-done'
      ? migrations.commitDone(state.migrations, state.settings, event)
      : migrations.commitFailed(state.migrations, state.settings, event);
  return andThen(lift(state, 'migrations', done), (next) => planCommits(next, event.at));
}
