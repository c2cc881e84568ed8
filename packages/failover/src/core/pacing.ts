// Decides when the next tick is due. The coordinator is idle while every proxy replies in time and no event has brought
// news for a while. It then ticks rarely, probes all proxies together, and keeps a watch open on each. A proxy that exits
// or has something to say ends its watch, and such news brings the next tick forward. Silence counts only from a probe.

import { getAlignedDelayMs } from '@undermoon/runtime';
import { isTakingOver, isUnchanged } from './detector.ts';
import type { CoordinatorEvent, CoordinatorInput, ProbeReply } from './event.ts';
import type { CoordinatorSettings } from './settings.ts';
import type { CoordinatorState, Pacing } from './state.ts';

const TICKS_PER_PROBE = 4;
/** The quiet time after which the coordinator is idle, as a multiple of `tickMs`. It allows one complete inventory. */
const IDLE_AFTER_FACTOR = 2;

/** Plans the next tick: by default in 50 ms, in 25 ms while a proxy is taking over, and in 1 s while idle. */
export function startTick(state: CoordinatorState, at: number, wallMs: number = at): Pacing {
  const { pacing, settings } = state;
  const targets = [...state.detector.targets.values()];
  const isIdle =
    at - pacing.newsAt >= IDLE_AFTER_FACTOR * settings.tickMs &&
    state.broker.reach === 'reachable' &&
    targets.every(({ health, probe }) => health === 'alive' && probe === null) &&
    [...state.clientPorts.checks.values()].every(({ outage }) => outage === null);
  const busyMs = getBusyDelayMs(settings) / (targets.some(isTakingOver) ? 2 : 1);
  // Proxies of undermoon 0.6.2 cannot be watched, and one that returns after a failure must not flap unnoticed.
  const maySleep =
    state.returns.returning.size === 0 && targets.every(({ heartbeat }) => heartbeat !== null);
  const idleMs = maySleep ? getAlignedDelayMs(wallMs, settings.idleProbeIntervalMs) : 0;
  return {
    isIdle,
    newsAt: pacing.isIdle && !isIdle ? at : pacing.newsAt,
    lastTickAt: at,
    nextTickAt: at + (isIdle ? Math.max(idleMs, settings.probeIntervalMs) : busyMs),
  };
}

/** Returns how long this process was stalled before a tick. Timers are never exact, so some delay does not count. */
export function getLateMs({ pacing, settings }: CoordinatorState, at: number): number {
  const delayMs = getBusyDelayMs(settings);
  const dueAt = Math.max(pacing.nextTickAt, (pacing.lastTickAt ?? at) + delayMs);
  return Math.max(at - dueAt - delayMs, 0);
}

/** Ends idleness unless the event is routine. Call it before the event is handled. */
export function recordNews(state: CoordinatorState, event: CoordinatorEvent): CoordinatorState {
  if (isRoutine(state, event)) return state;
  const { pacing, settings } = state;
  const dueAt = Math.max(event.at, (pacing.lastTickAt ?? event.at) + getBusyDelayMs(settings));
  const nextTickAt = Math.min(pacing.nextTickAt, dueAt);
  return { ...state, pacing: { ...pacing, isIdle: false, newsAt: event.at, nextTickAt } };
}

/** Checks for a probe reply that repeats the last one and asks for nothing. It can wait until the next other event. */
export function isRoutineReply(
  state: CoordinatorState,
  input: CoordinatorInput,
): input is Extract<CoordinatorInput, { kind: 'probe-succeeded' }> {
  return input.kind === 'probe-succeeded' && isRepetition(state, input);
}

function isRepetition({ detector }: CoordinatorState, { address, heartbeat }: ProbeReply): boolean {
  const target = detector.targets.get(address);
  if (target === undefined || !isUnchanged(target, heartbeat)) return false;
  return (
    heartbeat === null ||
    (!heartbeat.isTakingOver &&
      heartbeat.requests.length === 0 &&
      heartbeat.userRequest === undefined &&
      // A copy can take hours, and its end changes the heartbeat.
      heartbeat.incomingMigration !== 'finished' &&
      heartbeat.servers.every(({ problem }) => problem === null))
  );
}

function isRoutine(state: CoordinatorState, event: CoordinatorEvent): boolean {
  switch (event.kind) {
    case 'tick':
    case 'probes-repeated':
      return true;
    case 'client-ports-checked':
      // Another port may be one that coordinators can never reach. If it has an outage, the next tick sees that.
      return event.failures.every(({ address }) => address !== event.address);
    case 'proxy-watched':
      return !event.hasChanged;
    case 'probe-succeeded':
      return isRepetition(state, event);
    case 'inspected':
      return event.code === null && event.tasks.length === 0;
    case 'inventory':
      return event.epoch === state.broker.epoch && (event.failures ?? []).length === 0;
    case 'watched': {
      const { clusters, freeProxies, removedClusters, removedProxies } = event;
      const changes = [clusters, freeProxies, removedClusters, removedProxies];
      const isSame = !event.isResync && event.cursor.epoch === state.broker.epoch;
      return isSame && changes.every(({ length }) => length === 0);
    }
    default:
      return false;
  }
}

function getBusyDelayMs({ probeIntervalMs }: CoordinatorSettings): number {
  return probeIntervalMs / TICKS_PER_PROBE;
}
