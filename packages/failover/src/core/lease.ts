// Leases, which proxies receive with each probe. A proxy replies to a probe with a token, the time on its own clock.
// It gets back the newest token that was here before the latest exchange with the broker began, and may serve for the
// length of the lease from that time on. So despite any delay or process pause, its lease ends at most one
// lease after the broker had nothing newer for it.
//
//   proxy        token 1 ........ token 2 ........ token 3
//   broker                 epoch 7 ........ epoch 7
//   next probe             token 1          token 2

import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import type { CoordinatorEffect, LeaseGrant } from './effect.ts';
import { withEntries } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

/** The broker's epoch, from a request sent at `startedAt`. */
interface Exchange {
  readonly startedAt: number;
  readonly epoch: Epoch;
}

interface Token {
  readonly gotAt: number;
  readonly value: number;
}

export interface LeaseState {
  /** The broker responses within the last lease period, oldest first. */
  readonly exchanges: readonly Exchange[];
  readonly tokens: ReadonlyMap<NodeAddress, readonly Token[]>;
  readonly runningId: number | null;
  readonly startedAt: number;
  readonly nextId: number;
}

/** Inputs from the other state slices. */
export interface LeaseConditions {
  /** All changes that the broker had made up to this epoch are known here. */
  readonly coveredEpoch: Epoch | null;
  /** The epoch of the newest metadata that is known for the proxy. */
  readonly desiredEpoch: (address: NodeAddress) => Epoch;
  /** Checks whether the proxy has that metadata. */
  readonly isUpToDate: (address: NodeAddress) => boolean;
  /** Checks whether the broker has marked all proxies that could take over from this one as failed. */
  readonly isAlone: (address: NodeAddress) => boolean;
  readonly downSlots: (address: NodeAddress) => number;
}

/** The number of times the broker is polled per lease period. */
const EXCHANGES_PER_LEASE = 8;

export function newLeases(): LeaseState {
  return { exchanges: [], tokens: new Map(), runningId: null, startedAt: -Infinity, nextId: 1 };
}

/** Polls the broker's epoch, unless a recent response is available. */
export function planExchange(
  state: LeaseState,
  settings: CoordinatorSettings,
  at: number,
): Step<LeaseState, CoordinatorEffect> {
  const latestAt = Math.max(state.startedAt, state.exchanges.at(-1)?.startedAt ?? -Infinity);
  const isDue = latestAt + settings.leaseMs / EXCHANGES_PER_LEASE <= at;
  const isOff = settings.leaseMs === 0 || state.tokens.size === 0;
  if (isOff || state.runningId !== null || !isDue) return { state, effects: [] };
  const id = state.nextId;
  return {
    state: { ...state, runningId: id, startedAt: at, nextId: id + 1 },
    effects: [{ kind: 'read-epoch', id }],
  };
}

/** Records an epoch response from the broker. */
export function recordExchange(
  state: LeaseState,
  settings: CoordinatorSettings,
  exchange: Exchange,
  at: number,
): LeaseState {
  const exchanges = [...state.exchanges, exchange]
    .filter(({ startedAt }) => startedAt > at - settings.leaseMs)
    .toSorted((one, other) => one.startedAt - other.startedAt);
  return { ...state, exchanges };
}

/** Discards all broker responses after the broker changed or its epoch regressed. */
export function forgetExchanges(state: LeaseState): LeaseState {
  return { ...state, exchanges: [], runningId: null };
}

/** Records the token from a probe reply. */
export function recordToken(
  state: LeaseState,
  settings: CoordinatorSettings,
  { address, token }: { readonly address: NodeAddress; readonly token: number },
  at: number,
): LeaseState {
  const known = state.tokens.get(address) ?? [];
  const kept = known.filter(({ gotAt }) => gotAt > at - settings.leaseMs);
  const tokens = withEntries(state.tokens, [[address, [...kept, { gotAt: at, value: token }]]]);
  return { ...state, tokens };
}

/** Forgets proxies that no longer exist. */
export function keepLeases(state: LeaseState, known: ReadonlySet<NodeAddress>): LeaseState {
  if (![...state.tokens.keys()].some((address) => !known.has(address))) return state;
  const tokens = new Map([...state.tokens].filter(([address]) => known.has(address)));
  return { ...state, tokens };
}

/** Computes the lease to send with the next probe of a proxy. */
export function computeGrant(
  state: LeaseState,
  settings: CoordinatorSettings,
  conditions: LeaseConditions,
  address: NodeAddress,
): LeaseGrant {
  const { leaseMs } = settings;
  const { coveredEpoch } = conditions;
  const tokens = state.tokens.get(address);
  // Use the latest response whose changes are all cached here and delivered to the proxy.
  const exchange =
    coveredEpoch !== null && tokens !== undefined && conditions.isUpToDate(address)
      ? state.exchanges.findLast(({ epoch }) => epoch <= coveredEpoch)
      : undefined;
  const token =
    exchange === undefined
      ? undefined
      : tokens?.findLast(({ gotAt }) => gotAt <= exchange.startedAt);
  const epoch = conditions.desiredEpoch(address);
  const common = { leaseMs, epoch, downSlots: conditions.downSlots(address) };
  return token === undefined || leaseMs === 0
    ? { ...common, token: 0, isAlone: false }
    : { ...common, token: token.value, isAlone: conditions.isAlone(address) };
}
