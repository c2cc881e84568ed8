import { type Epoch, EPOCH_ZERO } from '@undermoon/cluster-meta';
import { unreachable } from '@undermoon/runtime';
import type { Verdict } from '../replication/witness.ts';

/**
 * Whether a proxy may serve the slots of its masters. Once somebody speaks of a lease it may only with a permission, and
 * each permission ends by itself.
 *
 * | event               | not armed                     | armed                                                          |
 * |---------------------|-------------------------------|----------------------------------------------------------------|
 * | leased, 0 ms        | -                             | not armed                                                      |
 * | leased              | armed, permitted for a lease  | permitted until the token and a lease, if the metadata is new  |
 * | leased, alone       | the same, and nobody can take over: the permission goes on by itself while the process runs    |
 * | witnessed           | -                             | `grants`: permitted from when it was asked; `extends`: only if it still is |
 * | metadata            | -                             | a permission that was for this metadata begins                 |
 * | looked              | -                             | the end of `alone` once a replica was seen, or after a time without a look |
 *
 * All times are of one clock, `elapsedMs`.
 */
export interface LeaseState {
  /** How long a lease lasts; 0: there are no leases, so everything may be served. */
  readonly leaseMs: number;
  /** When the lease ends. */
  readonly until: number;
  readonly giver: LeaseGiver;
  /** Whether nobody could take over, as far as the broker knows. */
  readonly isAlone: boolean;
  /** A lease that comes with newer metadata than this proxy has. It begins when that metadata arrives. */
  readonly awaited: { readonly until: number; readonly epoch: Epoch } | null;
  /** The epoch of the routing metadata. */
  readonly epoch: Epoch;
  /** When the state was last looked at. */
  readonly lookedAt: number;
}

/** Who renewed the lease: the coordinator that started with leases, any coordinator, or other proxies. */
export type LeaseGiver = 'nobody' | 'start' | 'coordinator' | 'alone' | 'partner' | 'others';

export type LeaseEvent =
  /** A coordinator's ping. `epoch`: that of this proxy's metadata, as the broker knows it. */
  | {
      readonly kind: 'leased';
      readonly at: number;
      /** When the proxy gave out the token that comes back now; 0: this is the first ping. */
      readonly token: number;
      readonly leaseMs: number;
      readonly epoch: Epoch;
      readonly isAlone: boolean;
    }
  | {
      readonly kind: 'witnessed';
      readonly at: number;
      readonly askedAt: number;
      readonly by: 'partner' | 'others';
      readonly verdict: Verdict;
    }
  | { readonly kind: 'metadata'; readonly at: number; readonly epoch: Epoch }
  /** It comes at short intervals. `hasReplica`: whether some master has a connected replica. */
  | { readonly kind: 'looked'; readonly at: number; readonly hasReplica: boolean };

/** The state before anybody has mentioned a lease. */
export const UNARMED: LeaseState = {
  leaseMs: 0,
  until: 0,
  giver: 'nobody',
  isAlone: false,
  awaited: null,
  epoch: EPOCH_ZERO,
  lookedAt: 0,
};

/** Whether the slots may be served at this time. */
export function isPermitted({ leaseMs, until }: LeaseState, at: number): boolean {
  return leaseMs === 0 || at < until;
}

export function stepLease(state: LeaseState, event: LeaseEvent): LeaseState {
  switch (event.kind) {
    case 'leased':
      return leased(state, event);
    case 'witnessed': {
      const { at, askedAt, by, verdict } = event;
      const counts = verdict === 'grants' || (verdict === 'extends' && isPermitted(state, at));
      return counts && state.leaseMs > 0 ? permit(state, askedAt + state.leaseMs, by) : state;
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
  // Before the first lease everything was served anyway, so the first one may count from now. Otherwise a cluster
  // would stop for a moment when its coordinators begin with leases.
  const until = isFirst ? at + leaseMs : token + leaseMs;
  const armed = { ...state, leaseMs, lookedAt: isFirst ? at : state.lookedAt };
  // A token from the future was given out before this machine was restarted.
  const isWorthless = !isFirst && (token <= 0 || token > at || until <= at);
  if (isWorthless) return event.isAlone ? armed : { ...armed, isAlone: false };
  if (epoch > state.epoch) return { ...armed, isAlone: false, awaited: { until, epoch } };
  return permit({ ...armed, isAlone: event.isAlone }, until, isFirst ? 'start' : 'coordinator');
}

function looked(state: LeaseState, event: Extract<LeaseEvent, { kind: 'looked' }>): LeaseState {
  const { at, hasReplica } = event;
  const next = { ...state, lookedAt: at };
  if (!state.isAlone) return next;
  // A process that was frozen does not know what happened meanwhile: another proxy may have taken over.
  const hasSlept = at - state.lookedAt >= state.leaseMs;
  if (hasReplica || hasSlept) return { ...next, isAlone: false };
  return permit(next, at + state.leaseMs, 'alone');
}

/** Extends the lease. It never ends earlier than before. */
function permit(state: LeaseState, until: number, giver: LeaseGiver): LeaseState {
  return until > state.until ? { ...state, until, giver } : state;
}
