// Handles probe results. A heartbeat carries the proxy's boot ID, its requests for the broker and its servers' health.

import { describeServerChanges } from './change-notices.ts';
import * as detector from './detector.ts';
import { notify } from './effect.ts';
import type { ProbeReply } from './event.ts';
import * as sync from './meta-sync.ts';
import { andThen, getLeaseMs, lift, noEffects, planInspections, planPushes } from './plan.ts';
import type { CoordinatorStep } from './plan.ts';
import { relayRequests, relayUserRequest } from './relay.ts';
import { newJob, withEntries } from './schedule.ts';
import type { CoordinatorState } from './state.ts';

/** Handles a probe reply or failure. Failures are acted on with the next tick. */
export function onProbe(state: CoordinatorState, event: detector.ProbeResult): CoordinatorStep {
  const { address, at } = event;
  const target = state.detector.targets.get(address);
  if (target?.probe?.id !== event.id) return noEffects(state);
  const probed = lift(state, 'detector', detector.applyProbeResult(state.detector, target, event));
  if (event.kind !== 'probe-succeeded') return probed;

  const { heartbeat } = event;
  const notices = describeServerChanges(address, target.heartbeat, heartbeat).map(notify);
  // A broker of undermoon 0.6.2 has no use for the requests.
  const received = state.broker.isLegacy === true ? [] : (heartbeat?.requests ?? []);
  // The broker trusts what coordinators relay, so a proxy must not be able to speak for another one.
  const requests = received.filter(({ proxy }) => proxy === address);
  const { sentAt } = target.probe;
  const handled = [
    (from: CoordinatorState) => ({ state: from, effects: notices }),
    (from: CoordinatorState) => lift(from, 'relay', relayRequests(from.relay, requests)),
    (from: CoordinatorState) =>
      lift(from, 'relay', relayUserRequest(from.relay, address, heartbeat?.userRequest)),
    (from: CoordinatorState) => observeHeartbeat(from, event, sentAt),
  ].reduce<CoordinatorStep>(andThen, probed);

  const isNewProcess =
    handled.state.sync.entries.get(address)?.process !== state.sync.entries.get(address)?.process;
  // Not on every heartbeat: if the commit fails, the regular inspections retry it.
  const hasJustFinished =
    heartbeat?.incomingMigration === 'finished' &&
    target.heartbeat?.incomingMigration !== 'finished';
  if (target.health === 'alive' && !isNewProcess) {
    if (hasJustFinished) return andThen(handled, inspectNow);
    return requests.length === 0 ? handled : andThen(handled, (next) => planPushes(next, at));
  }
  return andThen(handled, (next) =>
    inspectNow({ ...next, sync: sync.resetBackoff(next.sync, address) }),
  );

  function inspectNow(from: CoordinatorState): CoordinatorStep {
    // An inspection in flight is dropped if it may describe the previous process, or predate the migration's end.
    const isDue =
      isNewProcess || hasJustFinished || from.inspections.get(address)?.runningId === null;
    const inspections = withEntries(from.inspections, isDue ? [[address, newJob(at)]] : []);
    return andThen(planInspections({ ...from, inspections }, event), (last) =>
      planPushes(last, at),
    );
  }
}

/** Does what `onProbe` would do for each of these routine replies. */
export function onRepeatedProbes(
  state: CoordinatorState,
  replies: readonly ProbeReply[],
): CoordinatorStep {
  let step = noEffects({ ...state, detector: detector.applyRepetitions(state.detector, replies) });
  for (const reply of replies) {
    const probe = state.detector.targets.get(reply.address)?.probe;
    if (probe?.id !== reply.id) continue;
    const observed = observeHeartbeat(step.state, reply, probe.sentAt);
    step = andThen(step, () => observed);
  }
  return step;
}

function observeHeartbeat(
  state: CoordinatorState,
  { address, heartbeat }: ProbeReply,
  sentAt: number,
): CoordinatorStep {
  const storesUsers = state.broker.isLegacy === false;
  const seen = { address, heartbeat, sentAt, leaseMs: getLeaseMs(state), storesUsers };
  const observed = sync.observeHeartbeat(state.sync, seen);
  return observed.state === state.sync ? noEffects(state) : lift(state, 'sync', observed);
}
