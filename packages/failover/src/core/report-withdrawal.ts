// Withdraws failure reports for proxies that have recovered. The broker keeps a report for a minute, during which
// it would count towards the quorum, keep a free proxy from being allocated, and block failovers to that proxy.

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import type { CoordinatorEffect } from './effect.ts';
import { withEntries } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

/** A pending withdrawal of an outdated report. */
interface Withdrawal {
  readonly runningId: number | null;
  readonly nextAt: number;
}

export interface WithdrawalState {
  readonly open: ReadonlyMap<NodeAddress, Withdrawal>;
  readonly nextId: number;
}

export function newWithdrawals(): WithdrawalState {
  return { open: new Map(), nextId: 1 };
}

/** Schedules a withdrawal, even if one is in flight, because there may be a newer report. */
export function openWithdrawal(
  state: WithdrawalState,
  address: NodeAddress,
  at: number,
): WithdrawalState {
  return withWithdrawal(state, address, { runningId: null, nextAt: at });
}

/** Forgets proxies that no longer exist. */
export function keepWithdrawals(
  state: WithdrawalState,
  known: ReadonlySet<NodeAddress>,
): WithdrawalState {
  const kept = [...state.open].filter(([address]) => known.has(address));
  return kept.length === state.open.size ? state : { ...state, open: new Map(kept) };
}

/** Withdraws the reports for live proxies. A withdrawal is cancelled if the proxy was reported again. */
export function planWithdrawals(
  state: WithdrawalState,
  settings: CoordinatorSettings,
  proxies: {
    readonly isAlive: (address: NodeAddress) => boolean;
    readonly isReported: (address: NodeAddress) => boolean;
  },
  at: number,
): Step<WithdrawalState, CoordinatorEffect> {
  if (state.open.size === 0) return { state, effects: [] };
  const open = new Map<NodeAddress, Withdrawal>();
  let capacity = settings.reportsMax;
  for (const { runningId } of state.open.values()) if (runningId !== null) capacity -= 1;
  let { nextId } = state;
  const effects: CoordinatorEffect[] = [];
  for (const [address, entry] of state.open) {
    if (proxies.isReported(address)) continue;
    const isDue = entry.runningId === null && entry.nextAt <= at && capacity > 0;
    if (!isDue || !proxies.isAlive(address)) {
      open.set(address, entry);
      continue;
    }
    capacity -= 1;
    effects.push({ kind: 'withdraw-report', id: nextId, address });
    open.set(address, { ...entry, runningId: nextId });
    nextId += 1;
  }
  return { state: { open, nextId }, effects };
}

/** Handles a withdrawal that succeeded or that the broker does not support. */
export function withdrawalDone(
  state: WithdrawalState,
  event: { readonly id: number; readonly address: NodeAddress },
): WithdrawalState {
  if (state.open.get(event.address)?.runningId !== event.id) return state;
  const open = new Map(state.open);
  open.delete(event.address);
  return { ...state, open };
}

/** Schedules a retry of a failed withdrawal after `reportIntervalMs`. */
export function withdrawalFailed(
  state: WithdrawalState,
  settings: CoordinatorSettings,
  event: { readonly id: number; readonly address: NodeAddress; readonly at: number },
): WithdrawalState {
  if (state.open.get(event.address)?.runningId !== event.id) return state;
  const nextAt = event.at + settings.reportIntervalMs;
  return withWithdrawal(state, event.address, { runningId: null, nextAt });
}

function withWithdrawal(
  state: WithdrawalState,
  address: NodeAddress,
  entry: Withdrawal,
): WithdrawalState {
  return { ...state, open: withEntries(state.open, [[address, entry]]) };
}
