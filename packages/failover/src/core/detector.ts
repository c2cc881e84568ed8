// Failure detector for proxies. It only decides when to try a failover; safety does not depend on it. Each proxy has
// at most one probe in flight, so heartbeats are applied in the order in which they were requested.
//
//   unknown, alive -- a probe fails or is overdue --> suspect -- no reply by the deadline --> down
//   any state      -- heartbeat --> alive
//   any state      -- error reply --> rejecting, which is never failed over
//
// When most proxies fail at once, this coordinator may be the one that is cut off. The circuit breaker then limits it
// to proxies whose partner it can reach.

import type { MassFailure } from '@undermoon/broker-api';
import type { Heartbeat, NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import { notify, type CoordinatorEffect } from './effect.ts';
import type { CoordinatorEvent, Moment, ProbeReply } from './event.ts';
import { jittered, retarget, drawAt, withEntries } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

/** A monitored proxy. */
export interface Target {
  readonly health: 'unknown' | 'alive' | 'rejecting' | 'suspect' | 'down';
  /** The last heartbeat, or `null` if there is none. Proxies of undermoon 0.6.2 send none. */
  readonly heartbeat: Heartbeat | null;
  /** When it last became alive or sent a different heartbeat. */
  readonly changedAt: number;
  readonly hasReplied: boolean;
  /** When the first probe since the last reply was sent, moved forward by this process's own stalls. */
  readonly waitingSince: number | null;
  /** True if the connection of the last probe was refused. */
  readonly isRefusing: boolean;
  /** The last time at which its silence proved nothing. It must be down for the full time after that. */
  readonly suspendedAt: number;
  readonly probe: { readonly id: number; readonly sentAt: number } | null;
  readonly nextProbeAt: number;
  /** The ID of the `watch-proxy` effect in flight, if any. */
  readonly watchId: number | null;
  /** True if the broker lists the proxy as failed. */
  readonly isMarkedFailed: boolean;
}

export interface DetectorState {
  readonly targets: ReadonlyMap<NodeAddress, Target>;
  /** The counts that keep the circuit breaker open, or `null` while it is closed. */
  readonly circuitBreaker: MassFailure | null;
  readonly nextId: number;
}

export type ProbeResult = Extract<CoordinatorEvent, { kind: `probe-${string}` }>;
type DetectorStep = Step<DetectorState, CoordinatorEffect>;

const NEW_TARGET: Target = {
  health: 'unknown',
  heartbeat: null,
  changedAt: -Infinity,
  hasReplied: false,
  waitingSince: null,
  isRefusing: false,
  suspendedAt: -Infinity,
  probe: null,
  nextProbeAt: -Infinity,
  watchId: null,
  isMarkedFailed: false,
};

/** The list of unreachable proxies has to fit into an HTTP header. */
const UNREACHABLE_MAX = 32;

const REPLIED = { hasReplied: true, waitingSince: null, isRefusing: false, probe: null } as const;

/** Creates a detector without targets. */
export function newDetector(): DetectorState {
  return { targets: new Map(), circuitBreaker: null, nextId: 1 };
}

/** Checks whether the proxy accepted its last probe and the next one is not overdue. */
export function isAlive(state: DetectorState, address: NodeAddress): boolean {
  return state.targets.get(address)?.health === 'alive';
}

/** Checks whether the proxy replies to probes, even if only with errors. */
export function isResponding(state: DetectorState, address: NodeAddress): boolean {
  const health = state.targets.get(address)?.health;
  return health === 'alive' || health === 'rejecting';
}

/** Returns the last heartbeat of a live proxy, or `null` if there is none. */
export function getHeartbeat(state: DetectorState, address: NodeAddress): Heartbeat | null {
  const target = state.targets.get(address);
  return target?.health === 'alive' ? target.heartbeat : null;
}

/** Lists the proxies that have missed their last probe, and that the broker does not list as failed yet. */
export function listUnreachable({ targets }: DetectorState): NodeAddress[] {
  const failing = [...targets].filter(([, target]) => isFailing(target) && !target.isMarkedFailed);
  return failing.slice(0, UNREACHABLE_MAX).map(([address]) => address);
}

/** Checks whether the proxy is down and the circuit breaker allows acting on that. */
export function hasFailed(target: Target, settings: CoordinatorSettings, at: number): boolean {
  return target.health === 'down' && at - target.suspendedAt >= getDownMs(target, settings);
}

/**
 * Sets the monitored proxies. The broker clears a failure mark when the proxy is registered again. Earlier probes
 * say nothing about that process, so it is treated as new.
 */
export function watch(
  state: DetectorState,
  addresses: ReadonlySet<NodeAddress>,
  failed: ReadonlySet<NodeAddress>,
): DetectorState {
  const { map } = retarget(state.targets, addresses, () => NEW_TARGET);
  const changed: [NodeAddress, Target][] = [];
  for (const [address, target] of map) {
    const isMarkedFailed = failed.has(address);
    if (isMarkedFailed === target.isMarkedFailed) continue;
    const isNew = !isMarkedFailed && isFailing(target);
    changed.push([
      address,
      isNew ? { ...NEW_TARGET, watchId: target.watchId } : { ...target, isMarkedFailed },
    ]);
  }
  return { ...state, targets: withEntries(map, changed) };
}

/** Makes the next probe of a proxy due. */
export function hasten(state: DetectorState, address: NodeAddress): DetectorState {
  const target = state.targets.get(address);
  if (target === undefined) return state;
  return withTargets(state, [[address, { ...target, nextProbeAt: -Infinity }]]);
}

/**
 * Starts the probes that are due. A proxy that is taking over or receiving slots is probed on every tick.
 * @param isIdle Set on an idle tick, which probes every proxy, and watches those that support it.
 */
export function planProbes(
  state: DetectorState,
  settings: CoordinatorSettings,
  moment: Moment & { readonly kind: string },
  countDownSlots: (address: NodeAddress) => number,
  isIdle: boolean,
): DetectorStep {
  const { at, draw } = moment;
  let { nextId } = state;
  const effects: CoordinatorEffect[] = [];
  const changed: [NodeAddress, Target][] = [];
  for (const [address, target] of state.targets) {
    const isUrgent = isTakingOver(target) || isReceivingSlots(target);
    const isDue = isIdle || target.nextProbeAt <= at || (moment.kind === 'tick' && isUrgent);
    if (target.probe !== null || !isDue) continue;
    const probe = { id: nextId, sentAt: at };
    nextId += 1;
    effects.push({ kind: 'probe', id: probe.id, address, downSlots: countDownSlots(address) });
    const nextProbeAt = at + jittered(settings.probeIntervalMs, drawAt(draw, changed.length));
    const waitingSince = target.waitingSince ?? at;
    let { watchId } = target;
    if (isIdle && watchId === null && target.heartbeat !== null) {
      watchId = probe.id;
      effects.push({ kind: 'watch-proxy', id: watchId, address });
    }
    changed.push([address, { ...target, probe, nextProbeAt, waitingSince, watchId }]);
  }
  return { state: { ...withTargets(state, changed), nextId }, effects };
}

/** Renews a watch that has seen no change. Otherwise the proxy is probed at once, and watched again on an idle tick. */
export function applyWatchResult(
  state: DetectorState,
  { id, address, hasChanged }: Extract<CoordinatorEvent, { kind: 'proxy-watched' }>,
): DetectorStep {
  const target = state.targets.get(address);
  if (target?.watchId !== id) return { state, effects: [] };
  if (!hasChanged) return { state, effects: [{ kind: 'watch-proxy', id, address }] };
  const ended = withTargets(state, [[address, { ...target, watchId: null }]]);
  return { state: hasten(ended, address), effects: [] };
}

/** Checks whether the clients of a live proxy are waiting for its takeover. */
export function isTakingOver(target: Target): boolean {
  return target.health === 'alive' && target.heartbeat?.isTakingOver === true;
}

function isReceivingSlots(target: Target): boolean {
  return target.health === 'alive' && target.heartbeat?.incomingMigration === 'running';
}

/** Checks whether a proxy is alive, and this heartbeat says the same as its last one. */
export function isUnchanged(target: Target, heartbeat: Heartbeat | null): boolean {
  if (target.health !== 'alive') return false;
  const last = target.heartbeat;
  return last === heartbeat || JSON.stringify(last) === JSON.stringify(heartbeat);
}

/** Ends the probes in flight of live proxies whose heartbeat is unchanged. */
export function applyRepetitions(
  state: DetectorState,
  replies: readonly ProbeReply[],
): DetectorState {
  const changed = replies.flatMap(({ id, address }): [NodeAddress, Target][] => {
    const target = state.targets.get(address);
    return target?.probe?.id === id ? [[address, { ...target, ...REPLIED }]] : [];
  });
  return withTargets(state, changed);
}

/** Applies the result of the probe that is in flight for `target`. */
export function applyProbeResult(
  state: DetectorState,
  target: Target,
  event: ProbeResult,
): DetectorStep {
  const { address } = event;
  if (event.kind === 'probe-failed') {
    const health = target.health === 'down' ? 'down' : 'suspect';
    const isRefusing = event.code === 'PROXY_UNREACHABLE';
    const failed: Target = { ...target, health, isRefusing, probe: null };
    return { state: withTargets(state, [[address, failed]]), effects: [] };
  }
  const isAccepted = event.kind === 'probe-succeeded';
  const replied: Target = {
    ...target,
    health: isAccepted ? 'alive' : 'rejecting',
    heartbeat: isAccepted ? event.heartbeat : null,
    changedAt: isAccepted && isUnchanged(target, event.heartbeat) ? target.changedAt : event.at,
    ...REPLIED,
  };
  const { health, isMarkedFailed } = target;
  const effects: CoordinatorEffect[] = [];
  if (health === 'down') effects.push(notify({ kind: 'proxy-returned', address, isMarkedFailed }));
  if (!isAccepted && health !== 'rejecting') {
    effects.push(notify({ kind: 'probe-rejected', address, message: event.message }));
  }
  return { state: withTargets(state, [[address, replied]]), effects };
}

/**
 * Updates the health of proxies that have not replied, and the circuit breaker. Called on every tick.
 * @param peersByProxy Has an entry for every member of a cluster.
 * @param lateMs How long this process was stalled since the last tick. That time does not count against a proxy.
 */
export function review(
  state: DetectorState,
  settings: CoordinatorSettings,
  peersByProxy: ReadonlyMap<NodeAddress, ReadonlySet<NodeAddress>>,
  { at, lateMs }: { readonly at: number; readonly lateMs: number },
): DetectorStep {
  const aged: [NodeAddress, Target][] = [];
  for (const [address, target] of state.targets) {
    if (target.waitingSince === null) continue;
    const waitingSince = Math.min(target.waitingSince + lateMs, at);
    const health = judgeSilence(target, settings, at - waitingSince);
    // After a long stall, a proxy that was down may have recovered unnoticed.
    const suspendedAt = lateMs > settings.stallMs ? at : target.suspendedAt;
    aged.push([address, { ...target, waitingSince, health, suspendedAt }]);
  }
  const next = withTargets(state, aged);
  const count = countFailing(next, peersByProxy);
  const isMass = isMassFailure(count, settings);
  const hasRespondingPeer = (address: NodeAddress): boolean =>
    [...(peersByProxy.get(address) ?? [])].some((peer) => isResponding(next, peer));
  const suspended = (isMass ? aged : [])
    .filter(([address]) => !hasRespondingPeer(address))
    .map(([address, target]): [NodeAddress, Target] => [address, { ...target, suspendedAt: at }]);
  // One late reply from most proxies is common on a busy machine. It matters once a failover has to be held back.
  const wasOpen = state.circuitBreaker !== null;
  const isHeldBack = suspended.some(([, each]) => each.health === 'down' && !each.isMarkedFailed);
  const isOpen = isMass && (wasOpen || isHeldBack);
  const kind = isOpen ? 'circuit-breaker-opened' : 'circuit-breaker-closed';
  return {
    state: { ...withTargets(next, suspended), circuitBreaker: isOpen ? count : null },
    effects: isOpen === wasOpen ? [] : [notify({ kind, ...count })],
  };
}

function judgeSilence(
  target: Target,
  settings: CoordinatorSettings,
  silentMs: number,
): Target['health'] {
  if (target.health === 'down' || silentMs >= getDownMs(target, settings)) return 'down';
  return silentMs >= 2 * settings.probeIntervalMs ? 'suspect' : target.health;
}

/** A proxy that refuses connections is gone, unless it has never replied: then it may still be starting. */
function getDownMs(target: Target, { deadlines }: CoordinatorSettings): number {
  return target.hasReplied && target.isRefusing ? deadlines.proxyGoneMs : deadlines.silentMs;
}

function isFailing({ health }: Target): boolean {
  return health === 'suspect' || health === 'down';
}

/** Leaves out proxies that the broker has already handled, and dead spares unless no proxy responds at all. */
function countFailing(
  state: DetectorState,
  peersByProxy: ReadonlyMap<NodeAddress, ReadonlySet<NodeAddress>>,
): MassFailure {
  let others = 0;
  let members = 0;
  let spares = 0;
  for (const [address, target] of state.targets) {
    if (target.isMarkedFailed) continue;
    if (!isFailing(target)) others += 1;
    else if (peersByProxy.has(address)) members += 1;
    else spares += 1;
  }
  const failing = others === 0 ? members + spares : members;
  return { failing, targets: failing + others };
}

/** In a small deployment most proxies can really be down, so one responding proxy is enough to trust the results. */
function isMassFailure(
  { failing, targets }: MassFailure,
  { massFailureMin, massFailurePercent }: CoordinatorSettings,
): boolean {
  const isMany = failing >= massFailureMin || (failing > 1 && failing === targets);
  return isMany && 100 * failing > targets * massFailurePercent;
}

function withTargets(
  state: DetectorState,
  changed: readonly (readonly [NodeAddress, Target])[],
): DetectorState {
  return { ...state, targets: withEntries(state.targets, changed) };
}
