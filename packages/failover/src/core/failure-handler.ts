// Decides which failovers to request. A proxy qualifies if a quorum has reported it to the broker, or if it is
// marked as failed but not yet replaced; in both cases this coordinator must also see it as down. Requests are
// retried with backoff while the proxy qualifies, each only after a fresh failed probe, since it may have
// recovered.

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import type { CoordinatorEffect } from './effect.ts';
import { notify } from './effect.ts';
import type { CoordinatorEvent } from './event.ts';
import { backoffMs, jittered, drawAt, withEntries } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

/** One proxy that has to be failed over. */
export interface FailureCase {
  readonly runningId: number | null;
  readonly attempts: number;
  readonly nextAt: number;
  /** The last reason the broker gave for blocking the failover. */
  readonly blockedReason: string | null;
}

export interface FailureHandlerState {
  /** Proxies that a quorum has reported as failed. */
  readonly confirmed: ReadonlySet<NodeAddress>;
  readonly cases: ReadonlyMap<NodeAddress, FailureCase>;
  readonly nextId: number;
}

/** Inputs from the other state slices. */
export interface FailureConditions {
  /** Members of clusters that are marked failed. */
  readonly unreplaced: readonly NodeAddress[];
  readonly isDown: (address: NodeAddress) => boolean;
  /** Returns the time since the last failed probe of the proxy. */
  readonly missAgeMs: (address: NodeAddress) => number;
  readonly isBlocked: (address: NodeAddress) => boolean;
}

type FailureStep = Step<FailureHandlerState, CoordinatorEffect>;
type FailoverDone = Extract<CoordinatorEvent, { kind: 'failover-done' }>;
type FailoverFailed = Extract<CoordinatorEvent, { kind: 'failover-failed' }>;

/** Creates the initial state. */
export function newFailureHandler(): FailureHandlerState {
  return { confirmed: new Set(), cases: new Map(), nextId: 1 };
}

/** Stores the broker's list of confirmed failures. */
export function confirmFailures(
  state: FailureHandlerState,
  addresses: readonly NodeAddress[],
): FailureHandlerState {
  return { ...state, confirmed: new Set(addresses) };
}

/** Requests the failovers that are due, and drops cases that no longer qualify. */
export function planFailovers(
  state: FailureHandlerState,
  settings: CoordinatorSettings,
  conditions: FailureConditions,
  at: number,
): FailureStep {
  if (settings.isFailoverDisabled) return { state, effects: [] };
  const qualified = new Set(
    [...state.confirmed, ...conditions.unreplaced].filter(conditions.isDown),
  );
  const cases = new Map<NodeAddress, FailureCase>();
  let capacity = settings.failoversMax;
  for (const [address, entry] of state.cases) {
    if (entry.runningId !== null) capacity -= 1;
    if (entry.runningId !== null || qualified.has(address)) cases.set(address, entry);
  }
  let nextId = state.nextId;
  const effects: CoordinatorEffect[] = [];
  for (const address of qualified) {
    const entry = cases.get(address) ?? {
      runningId: null,
      attempts: 0,
      nextAt: at,
      blockedReason: null,
    };
    const isDue = entry.runningId === null && entry.nextAt <= at && capacity > 0;
    // Allow for the round trip between the report that completes the quorum and the broker's list.
    const ageMax = entry.attempts === 0 ? 2 * settings.missSpacingMs : 0;
    if (!isDue || conditions.missAgeMs(address) > ageMax || conditions.isBlocked(address)) {
      cases.set(address, entry);
      continue;
    }
    capacity -= 1;
    effects.push({ kind: 'failover', id: nextId, address });
    cases.set(address, { ...entry, runningId: nextId, attempts: entry.attempts + 1 });
    nextId += 1;
  }
  return { state: { ...state, cases, nextId }, effects };
}

/**
 * Handles a successful failover. The broker keeps listing the proxy until the next request clears its reports, so
 * the case stays open and that request follows after a backoff.
 */
export function failoverDone(
  state: FailureHandlerState,
  settings: CoordinatorSettings,
  event: FailoverDone,
): FailureStep {
  const entry = state.cases.get(event.address);
  if (entry === undefined || entry.runningId !== event.id) return { state, effects: [] };
  const nextAt = event.at + computeBackoff(entry, settings, event.draw);
  const replacement = event.replacement?.address ?? null;
  const shouldNotify = entry.attempts === 1 || replacement !== null;
  return {
    state: withCase(state, event.address, {
      ...entry,
      runningId: null,
      nextAt,
      blockedReason: null,
    }),
    effects: shouldNotify
      ? [notify({ kind: 'failover-done', address: event.address, replacement })]
      : [],
  };
}

/** Schedules a retry of a rejected or lost request with backoff. */
export function failoverFailed(
  state: FailureHandlerState,
  settings: CoordinatorSettings,
  event: FailoverFailed,
): FailureStep {
  const { address, code } = event;
  const entry = state.cases.get(address);
  if (entry === undefined || entry.runningId !== event.id) return { state, effects: [] };
  if (code === 'FAILOVER_BLOCKED') return handleBlocked(state, settings, event, entry);
  const retryInMs = computeBackoff(entry, settings, event.draw);
  const next = { ...entry, runningId: null, nextAt: event.at + retryInMs, blockedReason: null };
  return {
    state: withCase(state, address, next),
    effects: [notify({ kind: 'failover-failed', address, code, retryInMs })],
  };
}

/** Retries after one tick, since the replica may catch up or its proxy may recover. Each reason is reported once. */
function handleBlocked(
  state: FailureHandlerState,
  settings: CoordinatorSettings,
  event: FailoverFailed,
  entry: FailureCase,
): FailureStep {
  const { address, at, draw } = event;
  const reason = event.reason ?? event.code;
  const nextAt = at + jittered(settings.tickMs, draw);
  const next = { ...entry, runningId: null, attempts: 1, nextAt, blockedReason: reason };
  const shouldNotify = entry.blockedReason !== reason;
  return {
    state: withCase(state, address, next),
    effects: shouldNotify ? [notify({ kind: 'failover-blocked', address, reason })] : [],
  };
}

function computeBackoff(entry: FailureCase, settings: CoordinatorSettings, draw: number): number {
  const limits = { minMs: settings.backoffMinMs, maxMs: settings.backoffMaxMs };
  return backoffMs(entry.attempts, limits, drawAt(draw, entry.attempts));
}

function withCase(
  state: FailureHandlerState,
  address: NodeAddress,
  entry: FailureCase,
): FailureHandlerState {
  return { ...state, cases: withEntries(state.cases, [[address, entry]]) };
}
