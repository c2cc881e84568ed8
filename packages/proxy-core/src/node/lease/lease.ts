import { type Epoch, EPOCH_ZERO } from '@undermoon/cluster-meta';
import { unreachable } from '@undermoon/runtime';
import type { Verdict } from '../replication/witness.ts';

/**
 * The state machine that decides whether a proxy may serve the slots of its masters. Once a coordinator has enabled
 * leases ("armed"), serving requires a lease, and each lease expires unless it is renewed.
 *
 * | event               | not armed                     | armed                                                          |
 * |---------------------|-------------------------------|----------------------------------------------------------------|
 * | leased, 0 ms        | -                             | not armed                                                      |
 * | leased              | armed, permitted for a lease  | permitted until the token and a lease, if the metadata is new  |
 * | leased, alone       | as above; no takeover is possible, so the lease renews itself while the process runs           |
 * | witnessed           | -                             | `grants`: permitted from when it was asked; `extends`: only if it still is |
 * | metadata            | -                             | a permission that was for this metadata begins                 |
 * | looked              | -                             | the end of `alone` once a replica was seen, or after a time without a look |
 *
 * All times come from `elapsedMs`.
 */
export interface LeaseState {
  /** The lease duration, or 0 if leases are disabled and serving is always allowed. */
  readonly leaseMs: number;
  /** The expiry time of the lease. */
  readonly until: number;
  readonly giver: LeaseGiver;
  /** True if the broker knows of no proxy that could take over. */
  readonly isAlone: boolean;
  /** A lease granted for newer metadata than this proxy has. It takes effect when that metadata arrives. */
  readonly awaited: { readonly until: number; readonly epoch: Epoch } | null;
  /** The epoch of the routing metadata. */
  readonly epoch: Epoch;
  /** Time of the last periodic check. */
  readonly lookedAt: number;
}

/** The source of the last renewal. `start` is the initial grant when leases are enabled. */
export type LeaseGiver = 'nobody' | 'start' | 'coordinator' | 'alone' | 'partner' | 'others';

export type LeaseEvent =
  /** A coordinator's ping. `epoch` is this proxy's metadata epoch according to the broker. */
  | {
      readonly kind: 'leased';
      readonly at: number;
      /** Time at which the proxy issued the token that is being returned, or 0 for the first ping. */
      readonly token: number;
      readonly leaseMs: number;
      readonly epoch: Epoch;
      readonly isAlone: boolean;
    }
  | {
      readonly kind: 'witnessed';
      readonly at: number;
      readonly requestedAt: number;
      readonly by: 'partner' | 'others';
      readonly verdict: Verdict;
    }
  | { readonly kind: 'metadata'; readonly at: number; readonly epoch: Epoch }
  /** The periodic check. `hasReplica` is true if any master has a connected replica. */
  | { readonly kind: 'looked'; readonly at: number; readonly hasReplica: boolean };

/** The state before a coordinator has enabled leases. */
export const UNARMED: LeaseState = {
  leaseMs: 0,
  until: 0,
  giver: 'nobody',
  isAlone: false,
  awaited: null,
  epoch: EPOCH_ZERO,
  lookedAt: 0,
};

/** Checks whether the slots may be served at this time. */
export function isPermitted({ leaseMs, until }: LeaseState, at: number): boolean {
  return leaseMs === 0 || at < until;
}

export function stepLease(state: LeaseState, event: LeaseEvent): LeaseState {
  switch (event.kind) {
    case 'leased':
      return leased(state, event);
    case 'witnessed': {
      const { at, requestedAt, by, verdict } = event;
      const counts = verdict === 'grants' || (verdict === 'extends' && isPermitted(state, at));
      return counts && state.leaseMs > 0 ? permit(state, requestedAt + state.leaseMs, by) : state;
    }
    case 'metadata': {
      const next = { ...state, epoch: event.epoch };
      const { awaited } = state;
      if (awaited === null || awaited.epoch > event.epoch) return next;
      return permit({ ...next, awaited: null }, awaited.until, 'coordinator');
    }
    case 'looked':
      return looked(state, event);
    default:
      return unreachable(event);
  }
}

function leased(state: LeaseState, event: Extract<LeaseEvent, { kind: 'leased' }>): LeaseState {
  const { at, token, leaseMs, epoch } = event;
  if (leaseMs === 0) return { ...UNARMED, epoch: state.epoch, lookedAt: at };
  const isFirst = state.leaseMs === 0;
  // Serving was unrestricted before the first lease, so it may count from now. Otherwise the cluster would pause
  // briefly when its coordinators enable leases.
  const until = isFirst ? at + leaseMs : token + leaseMs;
  const armed = { ...state, leaseMs, lookedAt: isFirst ? at : state.lookedAt };
  // A token from the future was issued before this machine rebooted.
  const isInvalid = !isFirst && (token <= 0 || token > at || until <= at);
  if (isInvalid) return event.isAlone ? armed : { ...armed, isAlone: false };
  if (epoch > state.epoch) return { ...armed, isAlone: false, awaited: { until, epoch } };
  return permit({ ...armed, isAlone: event.isAlone }, until, isFirst ? 'start' : 'coordinator');
}

function looked(state: LeaseState, event: Extract<LeaseEvent, { kind: 'looked' }>): LeaseState {
  const { at, hasReplica } = event;
  const next = { ...state, lookedAt: at };
  if (!state.isAlone) return next;
  // A process that was suspended cannot know whether another proxy took over in the meantime.
  const hasSlept = at - state.lookedAt >= state.leaseMs;
  if (hasReplica || hasSlept) return { ...next, isAlone: false };
  return permit(next, at + state.leaseMs, 'alone');
}

/** Extends the lease. Never shortens it. */
function permit(state: LeaseState, until: number, giver: LeaseGiver): LeaseState {
  return until > state.until ? { ...state, until, giver } : state;
}
