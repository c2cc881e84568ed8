// Handles inspection results: a proxy's epoch and its finished migrations.

import type { NodeAddress } from '@undermoon/cluster-meta';
import * as detector from './detector.ts';
import { notify } from './effect.ts';
import * as epochs from './epoch-recovery.ts';
import type { CoordinatorEvent } from './event.ts';
import * as sync from './meta-sync.ts';
import * as migrations from './migration-sync.ts';
import { andThen, lift, planCommits, planInspections, planPushes, noEffects } from './plan.ts';
import type { CoordinatorStep } from './plan.ts';
import { withEntries } from './schedule.ts';
import type { CoordinatorState } from './state.ts';

type EventOf<K extends CoordinatorEvent['kind']> = Extract<CoordinatorEvent, { kind: K }>;

/** Handles a completed or failed inspection. */
export function onInspection(
  state: CoordinatorState,
  event: EventOf<'inspected' | 'inspection-failed'>,
): CoordinatorStep {
  const { address } = event;
  const job = state.inspections.get(address);
  if (job === undefined || job.runningId !== event.id) return noEffects(state);
  const isFailed = event.kind === 'inspection-failed';
  const code = event.code;
  const misses = code === null ? 0 : (state.inspectionMisses.get(address) ?? 0) + 1;
  const next: CoordinatorState = {
    ...state,
    inspectionMisses: withEntries(state.inspectionMisses, [[address, misses]]),
    inspections: withEntries(state.inspections, [[address, { ...job, runningId: null }]]),
  };
  const epoch = isFailed ? null : event.epoch;
  const seen = sync.observeEpoch(next.sync, { address, epoch, startedAt: job.startedAt });
  // Do not report the first failure: the proxy may be down, which the detector reports.
  const shouldNotify = misses === 2 && detector.isAlive(state.detector, address);
  const lifted = andThen(lift(next, 'sync', seen), (from) => readIfAhead(from, address));
  const notified: CoordinatorStep =
    code === null || !shouldNotify
      ? lifted
      : {
          ...lifted,
          effects: [...lifted.effects, notify({ kind: 'inspection-failed', address, code })],
        };
  if (isFailed) return andThen(notified, replan);
  const tasks = event.tasks.filter((task) => migrations.isParticipant(task, address));
  return andThen(notified, (from) => {
    const reported: CoordinatorState = {
      ...from,
      epochs:
        epoch === null
          ? from.epochs
          : epochs.recordEpoch(from.epochs, address, epoch, job.startedAt),
      migrations: migrations.reportFinished(from.migrations, state.settings, tasks, event.at),
    };
    return andThen(planCommits(reported, event.at), replan);
  });

  function replan(from: CoordinatorState): CoordinatorStep {
    return andThen(planInspections(from, event), (last) => planPushes(last, event.at));
  }
}

// A free proxy may have leftover metadata that is newer than its cached document, because the watch does not
// deliver that document again when only the epoch rises. Fetch it explicitly.
function readIfAhead(state: CoordinatorState, address: NodeAddress): CoordinatorStep {
  const isFree = !state.broker.clusterByProxy.has(address);
  const { epoch } = state.broker;
  const isAhead = epoch !== null && sync.hasLeftoverMetadata(state.sync, address, epoch);
  if (!isFree || !isAhead) return noEffects(state);
  return lift(state, 'sync', sync.readDocument(state.sync, address));
}
