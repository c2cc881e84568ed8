// Failure detector for proxies. A failed probe (a miss) counts only `missSpacingMs` after the previous one, so
// that one lost connection with several probes in flight counts once. Any reply marks the proxy alive.
//
//   state     reply    miss                        breaker closes   marked failed    mark cleared
//   unknown   alive    suspect (1)                 -                -                unknown
//   alive     alive    suspect (1)                 -                -                -
//   suspect   alive    suspect (n+1); at           suspect (0)      reported,        unknown
//                      `missesToReport` (five                       without a
//                      times as many if it never                    report
//                      replied): reported
//   reported  alive    reported; every             -                -                unknown
//                      `reportIntervalMs` a
//                      report
//
// The broker clears the mark when the proxy is registered again. Earlier probes say nothing about the
// newly registered process, so it is treated as a new proxy.
//
// The transition to `reported` is suspended while the coordinator itself may be partitioned: when most targets fail at
// once (the circuit breaker), or while the broker is unreachable. The miss counts are reset afterwards.

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import type { CoordinatorEffect, LeaseGrant } from './effect.ts';
import { notify } from './effect.ts';
import type { Moment } from './event.ts';
import { jittered, retarget, drawAt, withEntries } from './schedule.ts';
import { type CoordinatorSettings, type FailingCount, isMassFailure } from './settings.ts';

export type Health =
  | { readonly kind: 'unknown' }
  | { readonly kind: 'alive' }
  | { readonly kind: 'suspect'; readonly misses: number; readonly lastMissAt: number }
  | {
      readonly kind: 'reported';
      readonly nextReportAt: number;
      readonly lastFailedAt: number;
      /** A report has reached the broker. */
      readonly isAcknowledged: boolean;
    };

/** A monitored proxy. */
export interface Target {
  readonly health: Health;
  readonly repliedAt: number;
  readonly watchedSince: number;
  readonly nextProbeAt: number;
  /** Probes in flight. */
  readonly probes: readonly { readonly id: number; readonly startedAt: number }[];
  /** True if the broker lists the proxy as failed. */
  readonly isMarkedFailed: boolean;
}

export interface DetectorState {
  readonly targets: ReadonlyMap<NodeAddress, Target>;
  /** The counts that keep the circuit breaker open, which suspends reports, or `null` while it is closed. */
  readonly circuitBreaker: FailingCount | null;
  readonly isBrokerLost: boolean;
  readonly nextId: number;
  /** Failures of probes that started before this time are ignored. */
  readonly distrustBefore: number;
}

/** Multiplies the miss threshold for a proxy that has never responded, since it may still be starting. */
const STARTUP_GRACE_FACTOR = 5;

type DetectorStep = Step<DetectorState, CoordinatorEffect>;

/** A detector without targets. */
export function newDetector(): DetectorState {
  return {
    targets: new Map(),
    circuitBreaker: null,
    isBrokerLost: false,
    nextId: 1,
    distrustBefore: -Infinity,
  };
}

/** Checks whether the proxy replied to its last probe. */
export function isAlive(state: DetectorState, address: NodeAddress): boolean {
  return state.targets.get(address)?.health.kind === 'alive';
}

/** Checks whether this coordinator has reported the proxy, or has confirmed the broker's failure mark. */
export function isReported(state: DetectorState, address: NodeAddress): boolean {
  return state.targets.get(address)?.health.kind === 'reported';
}

/** Checks whether the last probe of the proxy failed. */
export function isUnresponsive(state: DetectorState, address: NodeAddress): boolean {
  const kind = state.targets.get(address)?.health.kind;
  return kind === 'suspect' || kind === 'reported';
}

/** Returns the proxies that have reached the miss threshold, even while reports are suspended. */
export function listDownProxies(
  state: DetectorState,
  { missesToReport }: CoordinatorSettings,
): readonly NodeAddress[] {
  const gone: NodeAddress[] = [];
  for (const [address, { health }] of state.targets) {
    const isGone = health.kind === 'suspect' && health.misses >= missesToReport;
    if (isGone || health.kind === 'reported') gone.push(address);
  }
  return gone;
}

/** Returns the time since the last failed probe of a reported proxy, or `Infinity` for other proxies. */
export function missAgeMs(state: DetectorState, address: NodeAddress, at: number): number {
  const health = state.targets.get(address)?.health;
  return health?.kind === 'reported' ? at - health.lastFailedAt : Infinity;
}

/** Checks whether reports and failovers are suspended. */
export function isSuspended(state: DetectorState): boolean {
  return state.circuitBreaker !== null || state.isBrokerLost;
}

/** Sets the monitored proxies. New ones are probed immediately. */
export function watch(
  state: DetectorState,
  addresses: ReadonlySet<NodeAddress>,
  failed: ReadonlySet<NodeAddress>,
  at: number,
): DetectorState {
  const { map } = retarget(state.targets, addresses, () => newTarget(at));
  const changed: [NodeAddress, Target][] = [];
  for (const [address, target] of map) {
    const isMarkedFailed = failed.has(address);
    if (isMarkedFailed === target.isMarkedFailed) continue;
    const isMarkCleared = !isMarkedFailed && target.health.kind !== 'alive';
    changed.push([address, isMarkCleared ? newTarget(at) : { ...target, isMarkedFailed }]);
  }
  return { ...state, targets: withEntries(map, changed) };
}

/** Starts the probes that are due. Live proxies have priority under the concurrency limit. */
export function planProbes(
  state: DetectorState,
  settings: CoordinatorSettings,
  moment: Moment,
  getGrant: (address: NodeAddress) => LeaseGrant,
): DetectorStep {
  let running = 0;
  const due: [NodeAddress, Target][] = [];
  for (const [address, target] of state.targets) {
    running += target.probes.length;
    const max = target.health.kind === 'reported' ? 1 : settings.probesPerProxyMax;
    if (target.nextProbeAt <= moment.at && target.probes.length < max) due.push([address, target]);
  }
  due.sort((a, b) => urgency(a[1]) - urgency(b[1]));
  const chosen = due.slice(0, Math.max(settings.probesMax - running, 0));
  let nextId = state.nextId;
  const effects: CoordinatorEffect[] = [];
  const entries = chosen.map(([address, target], index): [NodeAddress, Target] => {
    const id = nextId;
    nextId += 1;
    effects.push({ kind: 'probe', id, address, lease: getGrant(address) });
    const pause = jittered(probePause(target.health, settings), drawAt(moment.draw, index));
    return [
      address,
      {
        ...target,
        probes: [...target.probes, { id, startedAt: moment.at }],
        nextProbeAt: moment.at + pause,
      },
    ];
  });
  return { state: { ...state, targets: withEntries(state.targets, entries), nextId }, effects };
}

/** Marks the proxy alive. A late reply counts as long as its probe is still tracked. */
export function handleProbeReply(
  state: DetectorState,
  probe: { readonly id: number; readonly address: NodeAddress },
  at: number,
): DetectorStep {
  const target = state.targets.get(probe.address);
  if (target === undefined || !target.probes.some((entry) => entry.id === probe.id)) {
    return { state, effects: [] };
  }
  const next: Target = {
    ...target,
    health: { kind: 'alive' },
    repliedAt: at,
    probes: target.probes.filter((entry) => entry.id !== probe.id),
  };
  const isReturn =
    target.health.kind === 'reported' || (target.isMarkedFailed && target.health.kind !== 'alive');
  const effects = isReturn
    ? [
        notify({
          kind: 'proxy-returned',
          address: probe.address,
          isMarkedFailed: target.isMarkedFailed,
        }),
      ]
    : [];
  return { state: withTarget(state, probe.address, next), effects };
}

/** Counts a miss, unless the proxy has replied since the probe started or the probe is distrusted. */
export function probeFailed(
  state: DetectorState,
  settings: CoordinatorSettings,
  probe: { readonly id: number; readonly address: NodeAddress },
  at: number,
): DetectorState {
  const target = state.targets.get(probe.address);
  const started = target?.probes.find((entry) => entry.id === probe.id);
  if (target === undefined || started === undefined) return state;
  const probes = target.probes.filter((entry) => entry.id !== probe.id);
  const isStale = started.startedAt < target.repliedAt || started.startedAt < state.distrustBefore;
  if (isStale) return withTarget(state, probe.address, { ...target, probes });
  const health = afterMiss(target.health, settings, at);
  const nextProbeAt = Math.min(target.nextProbeAt, at + probePause(health, settings));
  return withTarget(state, probe.address, { ...target, probes, health, nextProbeAt });
}

/** Ignores failures of the probes in flight. Called after this process stalled. */
export function distrustRunningProbes(state: DetectorState, at: number): DetectorState {
  return { ...state, distrustBefore: at };
}

/** Records whether the broker is reachable. Miss counts are reset when it recovers. */
export function setBrokerUnreachable(
  state: DetectorState,
  isBrokerLost: boolean,
  at: number,
): DetectorState {
  if (isBrokerLost === state.isBrokerLost) return state;
  const next = { ...state, isBrokerLost };
  return isBrokerLost ? next : resetMisses(next, at);
}

/** Updates the circuit breaker, then sends the reports that are due unless reporting is suspended. */
export function planReports(
  state: DetectorState,
  settings: CoordinatorSettings,
  at: number,
): DetectorStep {
  const reviewed = updateCircuitBreaker(state, settings, at);
  const effects = [...reviewed.effects];
  const changed: [NodeAddress, Target][] = [];
  let capacity = settings.reportsMax;
  for (const [address, target] of reviewed.state.targets) {
    const decision = evaluateTarget(
      target,
      settings,
      at,
      isSuspended(reviewed.state) || capacity === 0,
    );
    if (decision === null) continue;
    changed.push([address, { ...target, health: decision.health }]);
    if (!decision.isReport) continue;
    capacity -= 1;
    const downMs = at - Math.max(target.repliedAt, target.watchedSince);
    effects.push({ kind: 'report-failure', address, downMs });
  }
  return {
    state: { ...reviewed.state, targets: withEntries(reviewed.state.targets, changed) },
    effects,
  };
}

/** Records that the broker acknowledged the report. */
export function reportDone(state: DetectorState, address: NodeAddress): DetectorStep {
  const target = state.targets.get(address);
  if (target?.health.kind !== 'reported' || target.health.isAcknowledged) {
    return { state, effects: [] };
  }
  const health = { ...target.health, isAcknowledged: true };
  return {
    state: withTarget(state, address, { ...target, health }),
    effects: [notify({ kind: 'failure-reported', address })],
  };
}

/** Schedules a retry of a failed report after one tick. */
export function reportFailed(
  state: DetectorState,
  settings: CoordinatorSettings,
  report: { readonly address: NodeAddress; readonly code: string },
  at: number,
): DetectorStep {
  const { address, code } = report;
  const target = state.targets.get(address);
  if (target?.health.kind !== 'reported') return { state, effects: [] };
  const health = { ...target.health, nextReportAt: at + settings.tickMs };
  return {
    state: withTarget(state, address, { ...target, health }),
    effects: [notify({ kind: 'report-failed', address, code })],
  };
}

/** Creates a target without history. Results of earlier probes are ignored. */
function newTarget(at: number): Target {
  return {
    health: { kind: 'unknown' },
    repliedAt: -Infinity,
    watchedSince: at,
    nextProbeAt: at,
    probes: [],
    isMarkedFailed: false,
  };
}

function withTarget(state: DetectorState, address: NodeAddress, target: Target): DetectorState {
  return { ...state, targets: withEntries(state.targets, [[address, target]]) };
}

function urgency(target: Target): number {
  return target.health.kind === 'reported' ? 2 : target.health.kind === 'suspect' ? 1 : 0;
}

function probePause(health: Health, settings: CoordinatorSettings): number {
  if (health.kind === 'reported') return settings.tickMs / 2;
  return health.kind === 'suspect' ? settings.suspectIntervalMs : settings.probeIntervalMs;
}

function afterMiss(health: Health, settings: CoordinatorSettings, at: number): Health {
  if (health.kind === 'reported') return { ...health, lastFailedAt: at };
  if (health.kind !== 'suspect') return { kind: 'suspect', misses: 1, lastMissAt: at };
  if (at - health.lastMissAt < settings.missSpacingMs) return health;
  return { kind: 'suspect', misses: health.misses + 1, lastMissAt: at };
}

/** Discards the evidence from a suspension: the miss counts and the probes in flight. */
function resetMisses(state: DetectorState, at: number): DetectorState {
  const changed: [NodeAddress, Target][] = [];
  for (const [address, target] of state.targets) {
    if (target.health.kind === 'suspect') {
      changed.push([address, { ...target, health: { ...target.health, misses: 0 } }]);
    }
  }
  return { ...state, targets: withEntries(state.targets, changed), distrustBefore: at };
}

function updateCircuitBreaker(
  state: DetectorState,
  settings: CoordinatorSettings,
  at: number,
): DetectorStep {
  let targets = 0;
  let missing = 0;
  let failing = 0;
  for (const target of state.targets.values()) {
    // The broker has already handled marked proxies, so they do not indicate a sudden mass failure.
    if (target.isMarkedFailed) continue;
    targets += 1;
    const isMissing = target.health.kind === 'suspect' || target.health.kind === 'reported';
    if (isMissing) missing += 1;
    if (isMissing || isOverdue(target, settings, at)) failing += 1;
  }
  const isOpen = missing > 0 && isMassFailure({ failing, targets }, settings);
  const next = { ...state, circuitBreaker: isOpen ? { failing, targets } : null };
  if (isOpen === (state.circuitBreaker !== null))
    return { state: isOpen ? next : state, effects: [] };
  const kind = isOpen ? 'circuit-breaker-opened' : 'circuit-breaker-closed';
  return {
    state: isOpen ? next : resetMisses(next, at),
    effects: [notify({ kind, failing, targets })],
  };
}

/** Checks for a probe pending for several probe intervals. It is not a miss yet, but counts for the circuit breaker. */
function isOverdue(target: Target, settings: CoordinatorSettings, at: number): boolean {
  const oldest = target.probes[0];
  if (oldest === undefined) return false;
  return at - Math.max(oldest.startedAt, target.repliedAt) > 3 * settings.probeIntervalMs;
}

function evaluateTarget(
  target: Target,
  settings: CoordinatorSettings,
  at: number,
  isBlocked: boolean,
): { readonly health: Health; readonly isReport: boolean } | null {
  const { health, isMarkedFailed } = target;
  const needed =
    settings.missesToReport * (target.repliedAt === -Infinity ? STARTUP_GRACE_FACTOR : 1);
  const isDead = health.kind === 'suspect' && health.misses >= needed;
  // Repeat a report only after a fresh miss, since the proxy may have recovered.
  const isDueAgain =
    health.kind === 'reported' &&
    health.nextReportAt <= at &&
    at - health.lastFailedAt < settings.missSpacingMs &&
    !isMarkedFailed;
  if (!isDead && !isDueAgain) return null;
  if (isDead && isMarkedFailed) {
    return {
      health: { kind: 'reported', nextReportAt: at, lastFailedAt: at, isAcknowledged: true },
      isReport: false,
    };
  }
  if (isBlocked) return null;
  const nextReportAt = at + settings.reportIntervalMs;
  const isRepeated = health.kind === 'reported';
  const lastFailedAt = isRepeated ? health.lastFailedAt : at;
  const isAcknowledged = isRepeated && health.isAcknowledged;
  return {
    health: { kind: 'reported', nextReportAt, lastFailedAt, isAcknowledged },
    isReport: true,
  };
}
