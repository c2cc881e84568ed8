// Reports failures to the broker, requests failovers, and withdraws the reports after recovery. Each proxy has at most
// one of these requests in flight, but a report that has timed out can still arrive after its withdrawal, and a process
// can exit before it has withdrawn one. So the broker lists the reports in this coordinator's name, and each gets a case.
//
// A failover is requested once a quorum has reported the proxy, or if it is marked as failed but not yet replaced. In
// both cases this coordinator must see the failure too, and it repeats the request for as long as it does.

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import { notify, type CoordinatorEffect, type Outage } from './effect.ts';
import type { CoordinatorEvent } from './event.ts';
import type { CoordinatorNotice } from './notice.ts';
import { backoffMs, jittered, withEntries } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

/** What to fail over: the entire proxy, or only the shard of one of its masters. */
export type FailoverScope = 'proxy' | NodeAddress;

/** The requests so far for one scope. */
export interface FailoverProgress {
  readonly nextAt: number;
  /** Requests that the broker has carried out as far as it could. Repeating them is not urgent. */
  readonly completions: number;
  /** The last error, which is not announced again. */
  readonly error: { readonly code: string; readonly reason: string | null } | null;
}

/** A proxy that has failed, or whose report has not been withdrawn yet. */
export interface FailureCase {
  readonly running: { readonly id: number; readonly scope: FailoverScope | null } | null;

  readonly nextReportAt: number;
  readonly nextWithdrawalAt: number;
  /** The result of the last report, which is not announced again. */
  readonly report: 'none' | 'done' | 'failed';
  readonly failovers: ReadonlyMap<FailoverScope, FailoverProgress>;
}

export interface FailureHandlerState {
  /** Proxies that a quorum has reported as failed. */
  readonly confirmed: ReadonlySet<NodeAddress>;
  readonly cases: ReadonlyMap<NodeAddress, FailureCase>;
  readonly nextId: number;
}

/** Inputs from the other state slices. */
export interface FailureConditions {
  readonly failures: ReadonlyMap<NodeAddress, readonly FailoverScope[]>;
  readonly describeOutage: (address: NodeAddress, scope: FailoverScope) => Outage;
  readonly isKnown: (address: NodeAddress) => boolean;
  readonly isResponding: (address: NodeAddress) => boolean;
  readonly isMarkedFailed: (address: NodeAddress) => boolean;
  readonly isMember: (address: NodeAddress) => boolean;
  /** Checks whether failovers of the proxy are suspended. */
  readonly isBlocked: (address: NodeAddress) => boolean;
}

export type FailureResult = Extract<
  CoordinatorEvent,
  { kind: `${'report' | 'withdrawal' | 'failover'}-${string}` }
>;
type FailoverResult = Extract<FailureResult, { kind: `failover-${string}` }>;
type FailureStep = Step<FailureHandlerState, CoordinatorEffect>;
type CaseStep = Step<FailureCase, CoordinatorEffect>;

const NEW_CASE: FailureCase = {
  running: null,
  nextReportAt: -Infinity,
  nextWithdrawalAt: -Infinity,
  report: 'none',
  failovers: new Map(),
};
const NO_PROGRESS: FailoverProgress = { nextAt: -Infinity, completions: 0, error: null };

/** Creates the initial state. */
export function newFailureHandler(): FailureHandlerState {
  return { confirmed: new Set(), cases: new Map(), nextId: 1 };
}

/** Stores the broker's list of confirmed failures, and opens a case for each proxy in `reported` that has none. */
export function confirmFailures(
  state: FailureHandlerState,
  addresses: readonly NodeAddress[],
  reported: readonly NodeAddress[] = [],
): FailureHandlerState {
  const cases = new Map([...reported.map((each) => [each, NEW_CASE] as const), ...state.cases]);
  return { ...state, cases, confirmed: new Set(addresses) };
}

/** Starts the reports, failovers and withdrawals that are due. */
export function planRequests(
  state: FailureHandlerState,
  settings: CoordinatorSettings,
  conditions: FailureConditions,
  at: number,
): FailureStep {
  const cases = new Map([...state.cases].filter(([address]) => conditions.isKnown(address)));
  for (const address of conditions.failures.keys()) {
    if (!cases.has(address)) cases.set(address, NEW_CASE);
  }
  let capacity = settings.failureRequestsMax;
  for (const { running } of cases.values()) if (running !== null) capacity -= 1;
  let { nextId } = state;
  const effects: CoordinatorEffect[] = [];
  for (const [address, entry] of cases) {
    if (entry.running !== null || effects.length >= capacity) continue;
    const isConfirmed = state.confirmed.has(address);
    const next = planCase(entry, conditions, { address, id: nextId, at, isConfirmed });
    cases.set(address, next.state);
    effects.push(...next.effects);
    nextId += next.effects.length;
  }
  return { state: { ...state, cases, nextId }, effects };
}

/** Applies the result of a request. Returns `null` if it is not the one in flight. */
export function applyResult(
  state: FailureHandlerState,
  settings: CoordinatorSettings,
  event: FailureResult,
): FailureStep | null {
  const entry = state.cases.get(event.address);
  if (entry?.running?.id !== event.id) return null;
  if (event.kind === 'withdrawal-done') {
    const cases = new Map([...state.cases].filter(([address]) => address !== event.address));
    const confirmed = new Set([...state.confirmed].filter((address) => address !== event.address));
    return { state: { ...state, cases, confirmed }, effects: [] };
  }
  const { state: next, effects } = applyToCase(entry, settings, event);
  const cases = withEntries(state.cases, [[event.address, { ...next, running: null }]]);
  return { state: { ...state, cases }, effects };
}

function planCase(
  entry: FailureCase,
  conditions: FailureConditions,
  request: { address: NodeAddress; id: number; at: number; isConfirmed: boolean },
): CaseStep {
  const { address, id, at } = request;
  const scopes = conditions.failures.get(address);
  const running = { id, scope: null };
  if (scopes === undefined) {
    // The broker keeps a report for a minute, during which it counts towards the quorum and keeps a spare unused.
    return conditions.isResponding(address) && entry.nextWithdrawalAt <= at
      ? { state: { ...NEW_CASE, running }, effects: [{ kind: 'withdraw-report', id, address }] }
      : { state: { ...entry, nextReportAt: -Infinity }, effects: [] };
  }
  const isMarkedFailed = conditions.isMarkedFailed(address);
  if (!isMarkedFailed && entry.nextReportAt <= at) {
    return { state: { ...entry, running }, effects: [{ kind: 'report-failure', id, address }] };
  }
  const isDue = isMarkedFailed ? conditions.isMember(address) : request.isConfirmed;
  const scope = scopes.find((one) => (entry.failovers.get(one) ?? NO_PROGRESS).nextAt <= at);
  if (!isDue || scope === undefined || conditions.isBlocked(address)) {
    return { state: entry, effects: [] };
  }
  const outage = conditions.describeOutage(address, scope);
  return {
    state: { ...entry, running: { id, scope } },
    effects: [{ kind: 'failover', id, address, node: toNode(scope), outage }],
  };
}

function applyToCase(
  entry: FailureCase,
  settings: CoordinatorSettings,
  event: Exclude<FailureResult, { kind: 'withdrawal-done' }>,
): CaseStep {
  const { address, at } = event;
  if (event.kind === 'withdrawal-failed') {
    return { state: { ...entry, nextWithdrawalAt: at + settings.tickMs }, effects: [] };
  }
  if (event.kind === 'report-failed') {
    const notice = notify({ kind: 'report-failed', address, code: event.code });
    return {
      state: { ...entry, report: 'failed', nextReportAt: at + settings.retryMs },
      effects: entry.report === 'failed' ? [] : [notice],
    };
  }
  if (event.kind === 'report-done') {
    const effects = entry.report === 'done' ? [] : [notify({ kind: 'failure-reported', address })];
    // This report may complete the quorum.
    if (!settings.disableFailover) effects.push({ kind: 'read-failures' });
    const nextReportAt = at + settings.reportIntervalMs;
    return { state: { ...entry, report: 'done', nextReportAt }, effects };
  }
  const scope = entry.running?.scope ?? 'proxy';
  const before = entry.failovers.get(scope) ?? NO_PROGRESS;
  const progress = advance(before, settings, event);
  const { error } = progress;
  const isRepeated = error?.code === before.error?.code && error?.reason === before.error?.reason;
  return {
    state: { ...entry, failovers: withEntries(entry.failovers, [[scope, progress]]) },
    effects:
      event.kind === 'failover-done' || isRepeated ? [] : [notify(describeError(event, scope))],
  };
}

/** Backs off only if no client can be waiting: what is left after a promotion is the replacement with a spare. */
function advance(
  progress: FailoverProgress,
  settings: CoordinatorSettings,
  event: FailoverResult,
): FailoverProgress {
  const { at, draw } = event;
  const error = event.kind === 'failover-done' ? null : { code: event.code, reason: event.reason };
  if (error !== null && error.code !== 'NO_AVAILABLE_RESOURCE') {
    return { ...progress, error, nextAt: at + jittered(settings.tickMs / 2, draw) };
  }
  const completions = progress.completions + 1;
  const limits = { minMs: settings.backoffMinMs, maxMs: settings.backoffMaxMs };
  return { completions, error, nextAt: at + backoffMs(completions, limits, draw) };
}

function describeError(
  { address, code, reason, message, command }: Extract<FailoverResult, { kind: 'failover-failed' }>,
  scope: FailoverScope,
): CoordinatorNotice {
  const node = toNode(scope);
  if (code === 'NO_AVAILABLE_RESOURCE') return { kind: 'spare-missing', address, message };
  if (reason === 'AWAITED') return { kind: 'replacement-delayed', address, message };
  if (code !== 'FAILOVER_BLOCKED') return { kind: 'failover-failed', address, node, code };
  return { kind: 'failover-blocked', address, node, reason: reason ?? code, message, command };
}

function toNode(scope: FailoverScope): NodeAddress | null {
  return scope === 'proxy' ? null : scope;
}
