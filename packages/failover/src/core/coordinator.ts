// The coordinator's root reducer: it maps an event to the next state and effects. Each concern has its own
// state slice and file; this file dispatches events and connects the slices:
//
//   inventory   -> watched proxies, epoch alarm, failovers
//   heartbeat   -> restarts, relayed requests -> cluster read -> pushes -> next probe
//   documents   -> pushes            inspected -> pushes, commits
//   watched     -> pushes, and everything read again after a resync
//   report done -> failures read     failover, commit done -> cluster read ahead of the rest -> pushes

import type { ReplPeer } from '@undermoon/cluster-meta';
import { unreachable } from '@undermoon/runtime';
import * as view from './broker-view.ts';
import * as watching from './broker-watch.ts';
import { describeClusterChange } from './change-notices.ts';
import { applyCheck } from './client-ports.ts';
import * as detector from './detector.ts';
import { buildDocuments } from './documents.ts';
import { notify, type CoordinatorEffect } from './effect.ts';
import * as epochs from './epoch-recovery.ts';
import type { CoordinatorEvent } from './event.ts';
import * as failures from './failure-handler.ts';
import { listUnhealthyServers, trackIsolatedMasters } from './failures.ts';
import * as sync from './meta-sync.ts';
import * as migrations from './migration-sync.ts';
import { onHealing, planHealing } from './plan-healing.ts';
import {
  lift,
  planBrokerReads,
  planCommits,
  planFailovers,
  planInspections,
  planPortChecks,
  planProbes,
  planPushes,
  planWatch,
  noEffects,
  retargetAll,
  andThen,
  type CoordinatorStep,
} from './plan.ts';
import { onInspection } from './on-inspection.ts';
import { onProbe, onRepeatedProbes } from './on-probe.ts';
import { getLateMs, recordNews, startTick } from './pacing.ts';
import { applyRelayResult, applyUserRelayResult } from './relay.ts';
import type { CoordinatorState } from './state.ts';

type EventOf<K extends CoordinatorEvent['kind']> = Extract<CoordinatorEvent, { kind: K }>;

const RANK_FREE = 1;

/** Handles one event. Start the effects in order, without waiting for one to finish before the next. */
export function step(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  return andThen(dispatch(recordNews(state, event), event), (next) => ({
    state: next,
    effects: announceClusterChanges(state, next),
  }));
}

function dispatch(state: CoordinatorState, event: CoordinatorEvent): CoordinatorStep {
  switch (event.kind) {
    case 'tick':
      return onTick(state, event);
    case 'brokers-changed':
      return onBrokersChanged(state, event);
    case 'probe-succeeded':
    case 'probe-rejected':
    case 'probe-failed':
      return onProbe(state, event);
    case 'probes-repeated':
      return onRepeatedProbes(state, event.replies);
    case 'proxy-watched':
      return onProxyWatched(state, event);
    case 'client-ports-checked':
      return onPortCheck(state, event);
    case 'shards-synced':
    case 'shard-sync-failed':
      return lift(state, 'relay', applyRelayResult(state.relay, event));
    case 'user-request-relayed':
      return lift(state, 'relay', applyUserRelayResult(state.relay, event));
    case 'inspected':
    case 'inspection-failed':
      return onInspection(state, event);
    case 'pushed':
    case 'push-failed':
      return onPush(state, event);
    case 'inventory':
    case 'inventory-failed':
      return onInventory(state, event);
    case 'failures': {
      const confirmed = failures.confirmFailures(state.failures, event.addresses);
      return planFailovers({ ...state, failures: confirmed }, event.at);
    }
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
    case 'withdrawal-done':
    case 'withdrawal-failed':
    case 'failover-done':
    case 'failover-failed':
      return onFailureResult(state, event);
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

function announceClusterChanges(
  before: CoordinatorState,
  after: CoordinatorState,
): CoordinatorEffect[] {
  if (before.broker.clusters === after.broker.clusters) return [];
  const isFailing = ({ proxyAddress, nodeAddress }: ReplPeer): boolean =>
    before.failures.cases.has(proxyAddress) ||
    !detector.isResponding(before.detector, proxyAddress) ||
    listUnhealthyServers(before, proxyAddress).some(({ node }) => node === nodeAddress);
  return [...after.broker.clusters.values()].flatMap((cluster) => {
    const old = before.broker.clusters.get(cluster.name);
    if (old === undefined || old.epoch === cluster.epoch) return [];
    return describeClusterChange(old, cluster, isFailing).map(notify);
  });
}

function onBrokersChanged(
  state: CoordinatorState,
  event: EventOf<'brokers-changed'>,
): CoordinatorStep {
  const next = {
    ...state,
    broker: view.brokersChanged(state.broker),
    watch: watching.restartWatch(state.watch),
    sync: sync.clearDesired(state.sync),
    epochs: { ...state.epochs, lostEpoch: null },
  };
  return andThen(planBrokerReads(next, event), (last) => planWatch(last, event.at));
}

function onTick(state: CoordinatorState, event: EventOf<'tick'>): CoordinatorStep {
  const { settings } = state;
  const gapMs = event.at - (state.pacing.lastTickAt ?? event.at);
  const lateMs = getLateMs(state, event.at);
  const next: CoordinatorState = { ...state, pacing: startTick(state, event.at, event.wallMs) };
  const effects =
    lateMs > settings.stallMs ? [notify({ kind: 'stalled', lateMs: Math.round(gapMs) })] : [];
  return [
    (from: CoordinatorState) => planBrokerReads(from, event),
    (from: CoordinatorState) => planWatch(from, event.at),
    (from: CoordinatorState) =>
      lift(
        from,
        'detector',
        detector.review(from.detector, settings, from.broker.peersByProxy, {
          at: event.at,
          lateMs,
        }),
      ),
    (from: CoordinatorState) => planProbes(from, event),
    (from: CoordinatorState) => planInspections(from, event),
    (from: CoordinatorState) => planPortChecks(from, event),
    (from: CoordinatorState) =>
      planFailovers(trackIsolatedMasters(from, event.at, lateMs), event.at),
    (from: CoordinatorState) => planHealing(from, event),
    (from: CoordinatorState) => planCommits(from, event.at),
    (from: CoordinatorState) => planPushes(from, event.at),
    (from: CoordinatorState) =>
      lift(from, 'epochs', epochs.planRecovery(from.epochs, settings, event.at)),
  ].reduce<CoordinatorStep>(andThen, { state: next, effects });
}

function onProxyWatched(state: CoordinatorState, event: EventOf<'proxy-watched'>): CoordinatorStep {
  const applied = lift(state, 'detector', detector.applyWatchResult(state.detector, event));
  return event.hasChanged ? andThen(applied, (next) => planProbes(next, event)) : applied;
}

function onPortCheck(
  state: CoordinatorState,
  event: EventOf<'client-ports-checked'>,
): CoordinatorStep {
  const checked = applyCheck(state.clientPorts, state.settings, state.detector, event);
  return lift(state, 'clientPorts', checked);
}

function onPush(
  state: CoordinatorState,
  event: EventOf<'pushed' | 'push-failed'>,
): CoordinatorStep {
  const done =
    event.kind === 'pushed'
      ? sync.pushDone(state.sync, event)
      : sync.pushFailed(state.sync, state.settings, event);
  const pushed = andThen(lift(state, 'sync', done), (next) => planPushes(next, event.at));
  // New roles may lead to a request at once, and a new process has a new boot ID.
  const hasNews =
    event.kind === 'pushed'
      ? event.repl !== null && event.repl.kind !== 'old'
      : event.code === 'PROXY_RESTARTED';
  if (!hasNews) return pushed;
  return andThen(pushed, (next) =>
    planProbes({ ...next, detector: detector.hasten(next.detector, event.address) }, event),
  );
}

function onInventory(
  state: CoordinatorState,
  event: EventOf<'inventory' | 'inventory-failed'>,
): CoordinatorStep {
  const { broker } = state;
  const slot = broker.inventory;
  if (slot.runningId !== event.id) return noEffects(state);
  if (event.kind === 'inventory-failed') {
    return lift(state, 'broker', view.handleInventoryFailure(broker, state.settings, event));
  }
  const applied = view.applyInventory(state.broker, event);
  const failureState =
    event.failures === null
      ? state.failures
      : failures.confirmFailures(state.failures, event.failures, event.reported);
  const next: CoordinatorState = {
    ...state,
    broker: applied.state,
    watch: broker.reach === 'unreachable' ? watching.resumeWatch(state.watch) : state.watch,
    failures: failureState,
    epochs:
      applied.hasRegressed && broker.epoch !== null
        ? epochs.recordRegression(state.epochs, broker.epoch)
        : state.epochs,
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

function onProxyDocument(
  state: CoordinatorState,
  event: EventOf<'proxy-document'>,
): CoordinatorStep {
  const applied = sync.applyDocument(state.sync, state.settings, event);
  return planPushes({ ...state, sync: applied }, event.at);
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
    (from: CoordinatorState) => (from.pacing.isIdle ? noEffects(from) : planProbes(from, event)),
    (from: CoordinatorState) => planInspections(from, event),
    (from: CoordinatorState) => planBrokerReads(from, event),
  ].reduce<CoordinatorStep>(andThen, applied);
}

function onReadFailed(
  state: CoordinatorState,
  { what, code }: EventOf<'read-failed'>,
): CoordinatorStep {
  const broker = view.forgetEpoch(state.broker);
  return { state: { ...state, broker }, effects: view.reportReadFailure(broker, what, code) };
}

function onFailureResult(state: CoordinatorState, event: failures.FailureResult): CoordinatorStep {
  const applied = failures.applyResult(state.failures, state.settings, event);
  if (applied === null) return noEffects(state);
  const planned = andThen(lift(state, 'failures', applied), (next) =>
    planFailovers(next, event.at),
  );
  // Even a rejected request may have promoted a replica, for example if there is no spare.
  const isRejected = event.kind === 'failover-failed' && state.broker.reach === 'reachable';
  if (event.kind !== 'failover-done' && !isRejected) return planned;
  const name = state.broker.clusterByProxy.get(event.address);
  const first = [...(state.broker.peersByProxy.get(event.address) ?? [])];
  const reads: CoordinatorEffect[] =
    name === undefined ? [] : [{ kind: 'read-cluster', name, first }];
  const { broker, watch } = planned.state;
  const next = {
    ...planned.state,
    broker: watch.isWatching ? view.recheck(broker) : view.forgetEpoch(broker),
  };
  const effects = [...reads, ...planned.effects];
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
