// Detects proxies with a higher epoch than the broker, which means that the broker was restored from a backup or
// the proxy belongs to another broker. Such a proxy ignores our pushes, so it is suspended and an alarm is raised.
// If half or more of a cluster is ahead, the entire cluster is suspended: restarted members would accept the stale
// document, and slots would have two owners (split brain).

import type { ClusterName, Epoch, NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import { notify, type CoordinatorEffect } from './effect.ts';
import { retarget, withEntries } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

export interface EpochWatchState {
  /** The last epoch that each proxy reported, and when it was requested. */
  readonly seen: ReadonlyMap<
    NodeAddress,
    { readonly epoch: Epoch; readonly requestedAt: number } | null
  >;
  readonly ahead: ReadonlySet<NodeAddress>;
  readonly suspendedClusters: ReadonlySet<ClusterName>;
  readonly nextRecoveryAt: number;
  /**
   * The broker's epoch before it regressed, or `null` if it never did or has caught up. Until the broker passes
   * this epoch again, the documents cached here are newer than its state.
   */
  readonly lostEpoch: Epoch | null;
}

type EpochStep = Step<EpochWatchState, CoordinatorEffect>;

/** Creates the initial state. */
export function newEpochWatch(): EpochWatchState {
  const empty = {
    seen: new Map(),
    ahead: new Set<NodeAddress>(),
    suspendedClusters: new Set<ClusterName>(),
  };
  return { ...empty, nextRecoveryAt: -Infinity, lostEpoch: null };
}

/** Sets the monitored proxies. */
export function watchEpochs(
  state: EpochWatchState,
  addresses: ReadonlySet<NodeAddress>,
): EpochWatchState {
  const { map, gone } = retarget(state.seen, addresses, () => null);
  if (map === state.seen) return state;
  const ahead = new Set([...state.ahead].filter((address) => !gone.includes(address)));
  return { ...state, seen: map, ahead };
}

/**
 * Records the epoch that a proxy reported for a request sent at `requestedAt`. An unchanged epoch keeps its earlier
 * time.
 */
export function recordEpoch(
  state: EpochWatchState,
  address: NodeAddress,
  epoch: Epoch,
  requestedAt: number,
): EpochWatchState {
  const previous = state.seen.get(address);
  if (previous === undefined || previous?.epoch === epoch) return state;
  return { ...state, seen: withEntries(state.seen, [[address, { epoch, requestedAt }]]) };
}

/** Records an epoch regression of the broker. `epoch` is the value before the regression. */
export function recordRegression(state: EpochWatchState, epoch: Epoch): EpochWatchState {
  const { lostEpoch } = state;
  return { ...state, lostEpoch: lostEpoch !== null && lostEpoch > epoch ? lostEpoch : epoch };
}

/**
 * Compares all proxies with the broker's epoch. Only epochs requested before the broker was polled count, because
 * later ones may come from a newer push by another coordinator.
 */
export function compareEpochs(
  state: EpochWatchState,
  broker: { readonly epoch: Epoch; readonly requestedAt: number },
  members: ReadonlyMap<ClusterName, readonly NodeAddress[]>,
): EpochStep {
  const ahead = new Set<NodeAddress>();
  const effects: CoordinatorEffect[] = [];
  for (const [address, entry] of state.seen) {
    if (entry === null) continue;
    const wasAhead = state.ahead.has(address);
    const isComparable = entry.requestedAt < broker.requestedAt;
    const isAhead = isComparable ? entry.epoch > broker.epoch : wasAhead;
    if (isAhead) ahead.add(address);
    if (isAhead === wasAhead) continue;
    const { epoch: proxyEpoch } = entry;
    effects.push(
      notify(
        isAhead
          ? { kind: 'epoch-ahead', address, proxyEpoch, brokerEpoch: broker.epoch }
          : { kind: 'epoch-caught-up', address },
      ),
    );
  }
  const suspendedClusters = new Set<ClusterName>();
  for (const [name, addresses] of members) {
    const reporting = addresses.filter((address) => (state.seen.get(address)?.epoch ?? 0) > 0);
    const aheadCount = reporting.filter((address) => ahead.has(address)).length;
    if (aheadCount > 0 && 2 * aheadCount >= reporting.length) suspendedClusters.add(name);
  }
  const isLost = state.lostEpoch !== null && broker.epoch <= state.lostEpoch;
  const lostEpoch = isLost ? state.lostEpoch : null;
  return { state: { ...state, ahead, suspendedClusters, lostEpoch }, effects };
}

/**
 * Requests an epoch recovery if proxies are ahead, at most once per `backoffMaxMs`. This requires automatic
 * recovery to be enabled, unless this coordinator has observed the regression itself.
 */
export function planRecovery(
  state: EpochWatchState,
  settings: CoordinatorSettings,
  at: number,
): EpochStep {
  const isDue =
    (settings.autoRecoverEpochs || state.lostEpoch !== null) &&
    state.ahead.size > 0 &&
    state.nextRecoveryAt <= at;
  if (!isDue) return { state, effects: [] };
  return {
    state: { ...state, nextRecoveryAt: at + settings.backoffMaxMs },
    effects: [{ kind: 'recover-epochs' }],
  };
}

/** Checks whether pushes and failovers for this proxy are suspended. */
export function isSuspendedByEpoch(
  state: EpochWatchState,
  address: NodeAddress,
  clusterName: ClusterName | null,
): boolean {
  return (
    state.ahead.has(address) || (clusterName !== null && state.suspendedClusters.has(clusterName))
  );
}
