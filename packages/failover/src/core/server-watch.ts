// Tracks Redis masters, and servers of spares, that a live proxy cannot reach. Each inspection reports
// how long a server has been down and when its replica was last in sync. There is one case per proxy, reevaluated
// on each inspection:
//
//   state      no master down,        down for less        down for long, and a   down for long, and all
//              or no status           than the limit       replica is not in sync replicas are in sync
//   (none)     -                      down                 blocked                reported
//   down       closed                 down                 blocked                reported
//   blocked    closed                 down                 blocked                reported
//   reported   closed, withdrawn      down, withdrawn      blocked, withdrawn     reported; every
//                                                                                 `reportIntervalMs` a report
//
// A report implies that the partner proxy can take over. It is withdrawn as soon as that is uncertain, since the broker
// never fails over to a reported proxy.
//
// Downtime does not count while detection is suspended: while masters of most proxies are down at once (the
// circuit breaker), while most proxies or the broker are unreachable, or while this process is stalled.

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import type { CoordinatorEffect } from './effect.ts';
import { notify } from './effect.ts';
import { withEntries } from './schedule.ts';
import type { ServerStatus } from './server-status.ts';
import { type CoordinatorSettings, type FailingCount, isMassFailure } from './settings.ts';
import type { BlockedReason } from './blocked-reason.ts';

/** A proxy that cannot reach one of its masters. */
export type ServerCase = {
  readonly node: NodeAddress;
  /** When this coordinator first and last observed the problem. */
  readonly firstSeenAt: number;
  readonly seenAt: number;
} & (
  | { readonly kind: 'down' }
  | { readonly kind: 'blocked'; readonly reason: BlockedReason }
  | {
      readonly kind: 'reported';
      readonly nextReportAt: number;
      /** True once the broker has acknowledged a report. */
      readonly isAcknowledged: boolean;
    }
);

export interface ServerWatchState {
  /** The latest server status from each proxy. */
  readonly statuses: ReadonlyMap<NodeAddress, ProxyStatus>;
  readonly cases: ReadonlyMap<NodeAddress, ServerCase>;
  /** The counts that keep the circuit breaker open, which suspends reports, or `null` while it is closed. */
  readonly circuitBreaker: FailingCount | null;
  /** Downtime before this time is ignored. `Infinity` until monitoring starts. */
  readonly trustedSince: number;
}

interface ProxyStatus {
  readonly at: number;
  readonly servers: readonly ServerStatus[];
}

/** A master according to the broker, and the replica that would replace it. */
export interface WatchedMaster {
  readonly node: NodeAddress;
  readonly replica: { readonly node: NodeAddress; readonly proxy: NodeAddress } | null;
}

/** Inputs from the other state slices. */
export interface ServerConditions {
  /** Checks whether the proxy is free. All servers of a spare must be up, or it could not replace another proxy. */
  readonly isSpare: (proxy: NodeAddress) => boolean;
  readonly getMasters: (proxy: NodeAddress) => readonly WatchedMaster[];
  readonly isAlive: (proxy: NodeAddress) => boolean;
  readonly isMarkedFailed: (proxy: NodeAddress) => boolean;
}

type WatchStep = Step<ServerWatchState, CoordinatorEffect>;

/** A status older than this many ticks is stale. */
const STATUS_AGE_TICKS_MAX = 3;

/** Multiplies the time limit for a server that accepts connections, since it is probably busy rather than dead. */
const UNRESPONSIVE_GRACE_FACTOR = 3;

export function newServerWatch(): ServerWatchState {
  return { statuses: new Map(), cases: new Map(), circuitBreaker: null, trustedSince: Infinity };
}

/** Checks whether this coordinator has reported the proxy because of a dead server. */
export function isReported(state: ServerWatchState, proxy: NodeAddress): boolean {
  return state.cases.get(proxy)?.kind === 'reported';
}

/** Returns the time since a reported proxy last confirmed that a master is down, or `Infinity` for other proxies. */
export function getStatusAgeMs(state: ServerWatchState, proxy: NodeAddress, at: number): number {
  const entry = state.cases.get(proxy);
  return entry?.kind === 'reported' ? at - entry.seenAt : Infinity;
}

/** Checks whether a recent inspection of the proxy found no unreachable server. */
export function reachesAll(
  state: ServerWatchState,
  settings: CoordinatorSettings,
  proxy: NodeAddress,
  at: number,
): boolean {
  const status = state.statuses.get(proxy);
  if (status === undefined || at - status.at > STATUS_AGE_TICKS_MAX * settings.tickMs) return false;
  return status.servers.every(({ downForMs }) => downForMs === 0);
}

/** Forgets proxies that no longer exist. */
export function keepServers(
  state: ServerWatchState,
  known: ReadonlySet<NodeAddress>,
): ServerWatchState {
  if (![...state.statuses.keys()].some((proxy) => !known.has(proxy))) return state;
  const statuses = new Map([...state.statuses].filter(([proxy]) => known.has(proxy)));
  const cases = new Map([...state.cases].filter(([proxy]) => known.has(proxy)));
  return { ...state, statuses, cases };
}

/** Ignores all downtime before `at`. */
export function distrustPast(state: ServerWatchState, at: number): ServerWatchState {
  return { ...state, trustedSince: at };
}

/** Updates the circuit breaker. `count` is called only if there are open cases. */
export function reviewServers(
  state: ServerWatchState,
  settings: CoordinatorSettings,
  { isSuspended, count }: { readonly isSuspended: boolean; readonly count: () => FailingCount },
  at: number,
): WatchStep {
  const { targets, failing } = state.cases.size === 0 ? { targets: 0, failing: 0 } : count();
  const isOpen = isMassFailure({ failing, targets }, settings);
  const isPaused = isOpen || isSuspended || state.trustedSince === Infinity;
  const isSame = isOpen === (state.circuitBreaker !== null);
  if (isSame && !isPaused) return { state, effects: [] };
  const trustedSince = isPaused ? at : state.trustedSince;
  const kind = isOpen ? 'server-circuit-breaker-opened' : 'server-circuit-breaker-closed';
  const effects = isSame ? [] : [notify({ kind, failing, targets })];
  const circuitBreaker = isOpen ? { failing, targets } : null;
  return { state: { ...state, circuitBreaker, trustedSince }, effects };
}

/** Records and evaluates the server status of a proxy. `servers` is `null` if the proxy reported none. */
export function applyServerStatus(
  state: ServerWatchState,
  settings: CoordinatorSettings,
  conditions: ServerConditions,
  report: {
    readonly proxy: NodeAddress;
    readonly servers: readonly ServerStatus[] | null;
    readonly at: number;
  },
): WatchStep {
  const { proxy, at } = report;
  const servers = report.servers ?? [];
  const seen = { ...state, statuses: withEntries(state.statuses, [[proxy, { at, servers }]]) };
  const before = state.cases.get(proxy);
  const isHealthy = servers.every(({ downForMs, hasDataLoss }) => downForMs === 0 && !hasDataLoss);
  if (isHealthy && before === undefined) return { state: seen, effects: [] };
  const lost = settings.redisDownMs === 0 ? null : findDownMaster(conditions, proxy, servers);
  if (lost === null) return closeCase(seen, proxy, servers);
  const isKnown = before?.node === lost.node;
  const base = { node: lost.node, firstSeenAt: isKnown ? before.firstSeenAt : at, seenAt: at };
  const downForMs = Math.min(lost.downForMs, at - state.trustedSince);
  // Also wait one tick, so that the status of all other proxies is available.
  const limitMs = settings.redisDownMs * (lost.isUnresponsive ? UNRESPONSIVE_GRACE_FACTOR : 1);
  const isLong = downForMs >= limitMs && at - base.firstSeenAt >= settings.tickMs;
  // Waiting does not help a server that has lost its data.
  const isPermanent = lost.hasDataLoss;
  if (!(isLong || isPermanent) || conditions.isMarkedFailed(proxy)) {
    const { node } = lost;
    const notice = notify({ kind: 'server-unreachable', address: proxy, node });
    return withCase(seen, proxy, { ...base, kind: 'down' }, isKnown ? [] : [notice]);
  }
  const reason = findFailoverBlocker(seen, settings, conditions, { proxy, at });
  return reason === null
    ? markReported(seen, settings, { proxy, at, downMs: lost.downForMs }, base)
    : markBlocked(seen, proxy, { ...base, kind: 'blocked', reason });
}

export function serverReportDone(state: ServerWatchState, proxy: NodeAddress): WatchStep {
  const entry = state.cases.get(proxy);
  if (entry?.kind !== 'reported' || entry.isAcknowledged) return { state, effects: [] };
  const notice = notify({ kind: 'server-reported', address: proxy, node: entry.node });
  return withCase(state, proxy, { ...entry, isAcknowledged: true }, [notice]);
}

/** Schedules a retry of a failed report after one tick. */
export function serverReportFailed(
  state: ServerWatchState,
  settings: CoordinatorSettings,
  report: { readonly address: NodeAddress; readonly code: string; readonly at: number },
): WatchStep {
  const { address, code, at } = report;
  const entry = state.cases.get(address);
  if (entry?.kind !== 'reported') return { state, effects: [] };
  const notice = notify({ kind: 'report-failed', address, code });
  return withCase(state, address, { ...entry, nextReportAt: at + settings.tickMs }, [notice]);
}

/** Finds the master of this proxy, or any server of a spare, that has been down the longest. */
function findDownMaster(
  conditions: ServerConditions,
  proxy: NodeAddress,
  servers: readonly ServerStatus[],
): ServerStatus | null {
  if (!conditions.isAlive(proxy)) return null;
  const masters = conditions.getMasters(proxy);
  const isSpare = conditions.isSpare(proxy);
  const lost = servers.filter(
    ({ node, downForMs, hasDataLoss }) =>
      (downForMs > 0 || hasDataLoss) && (isSpare || masters.some((master) => master.node === node)),
  );
  return lost.toSorted((one, other) => other.downForMs - one.downForMs)[0] ?? null;
}

/**
 * Returns the reason the proxy cannot be failed over, or `null` if it can. A failover moves all of its masters, so
 * each needs an in-sync replica.
 */
export function findFailoverBlocker(
  state: ServerWatchState,
  settings: CoordinatorSettings,
  conditions: ServerConditions,
  { proxy, at }: { readonly proxy: NodeAddress; readonly at: number },
): BlockedReason | null {
  const servers = state.statuses.get(proxy)?.servers ?? [];
  // Data loss is reported by the master itself and cannot be a network problem, so it bypasses the circuit breaker.
  if (state.circuitBreaker !== null && !servers.some((server) => server.hasDataLoss))
    return 'MASS_FAILURE';
  for (const { node, replica } of conditions.getMasters(proxy)) {
    const own = servers.find((server) => server.node === node);
    if (replica === null || own === undefined) return 'COPY_UNKNOWN';
    const isMarked = conditions.isMarkedFailed(replica.proxy);
    if (isMarked || !conditions.isAlive(replica.proxy)) return 'PARTNER_DOWN';
    const partner = state.statuses.get(replica.proxy);
    const replicaStatus = partner?.servers.find((server) => server.node === replica.node);
    const isFresh =
      partner !== undefined && at - partner.at <= STATUS_AGE_TICKS_MAX * settings.tickMs;
    if (!isFresh || replicaStatus?.master !== node) return 'COPY_UNKNOWN';
    if (replicaStatus.downForMs > 0) return 'REPLICA_DOWN';
    // Any replica is better than an empty master. The broker makes the final decision.
    if (own.hasDataLoss) continue;
    if (own.lastInSyncAgoMs === null || replicaStatus.lastInSyncAgoMs === null)
      return 'COPY_UNKNOWN';
    // Each age is relative to the inspection of its proxy. Writes after the earlier of the two times would be lost.
    const completeAt = Math.min(
      at - own.lastInSyncAgoMs,
      partner.at - replicaStatus.lastInSyncAgoMs,
    );
    if (at - own.downForMs - completeAt > settings.copyGapMs) return 'COPY_OLD';
  }
  return null;
}

function markReported(
  state: ServerWatchState,
  settings: CoordinatorSettings,
  {
    proxy,
    at,
    downMs,
  }: { readonly proxy: NodeAddress; readonly at: number; readonly downMs: number },
  base: Pick<ServerCase, 'node' | 'firstSeenAt' | 'seenAt'>,
): WatchStep {
  const before = state.cases.get(proxy);
  const known = before?.kind === 'reported' ? before : null;
  const isDue = known === null || known.nextReportAt <= at;
  const nextReportAt = isDue ? at + settings.reportIntervalMs : known.nextReportAt;
  const isAcknowledged = known?.isAcknowledged ?? false;
  const entry: ServerCase = { ...base, kind: 'reported', nextReportAt, isAcknowledged };
  return withCase(
    state,
    proxy,
    entry,
    isDue ? [{ kind: 'report-failure', address: proxy, downMs }] : [],
  );
}

/** Records a blocked failover. Each reason is reported once. */
function markBlocked(
  state: ServerWatchState,
  proxy: NodeAddress,
  entry: Extract<ServerCase, { kind: 'blocked' }>,
): WatchStep {
  const before = state.cases.get(proxy);
  const { node, reason } = entry;
  const shouldNotify =
    before?.kind !== 'blocked' || before.reason !== reason || before.node !== node;
  const notice = notify({ kind: 'server-failover-blocked', address: proxy, node, reason });
  return withCase(state, proxy, entry, shouldNotify ? [notice] : []);
}

function closeCase(
  state: ServerWatchState,
  proxy: NodeAddress,
  servers: readonly ServerStatus[],
): WatchStep {
  const entry = state.cases.get(proxy);
  if (entry === undefined) return { state, effects: [] };
  const { node } = entry;
  const isReachable = servers.some((server) => server.node === node && server.downForMs === 0);
  const cases = new Map(state.cases);
  cases.delete(proxy);
  const notice = notify({ kind: 'server-alert-cleared', address: proxy, node, isReachable });
  return { state: { ...state, cases }, effects: [notice] };
}

function withCase(
  state: ServerWatchState,
  proxy: NodeAddress,
  entry: ServerCase,
  effects: readonly CoordinatorEffect[],
): WatchStep {
  return { state: { ...state, cases: withEntries(state.cases, [[proxy, entry]]) }, effects };
}
