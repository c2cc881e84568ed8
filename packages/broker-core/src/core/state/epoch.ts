import type { StoredCluster } from '@undermoon/broker-api';
import { nextEpoch, parseEpoch, type Epoch, type NodeAddress } from '@undermoon/cluster-meta';
import { done, rejected, type StoreStep } from './command.ts';
import { forgetReusedReplicas } from './former-replica.ts';
import { withCluster, withMembership, type StoreState } from './model.ts';
import { createOutOfSync, mapTrackedShards } from './shard-record.ts';

/** Upper limit for forced epochs, which leaves ample headroom below `Number.MAX_SAFE_INTEGER`. */
export const FORCED_EPOCH_MAX: number = 2 ** 52;

// GETEPOCH returns only the SETCLUSTER epoch; the SETREPL epoch may be slightly higher.
const RECOVERY_MARGIN = 2;

/** Increments the global epoch. */
export function bumpGlobal(state: StoreState): StoreState {
  return { ...state, globalEpoch: nextEpoch(state.globalEpoch) };
}

/** Increments the global epoch and stores the cluster with that epoch. */
export function bumpCluster(state: StoreState, cluster: StoredCluster): StoreState {
  const bumped = bumpGlobal(state);
  return withCluster(bumped, cluster.name, { ...cluster, epoch: bumped.globalEpoch });
}

/** Like `bumpCluster`, for a cluster with new members. Their servers are emptied, so they are no shard's former replica. */
export function joinCluster(
  state: StoreState,
  cluster: StoredCluster,
  added: readonly NodeAddress[],
): StoreState {
  return forgetReusedReplicas(bumpCluster(withMembership(state, added, cluster.name), cluster));
}

/** Sets all epochs to `epoch`, which must be above the current global epoch. */
export function setEpoch(state: StoreState, epoch: Epoch): StoreStep {
  if (epoch <= state.globalEpoch) {
    const message = `epoch: ${epoch} is not above the current ${state.globalEpoch}`;
    return rejected(state, 'EPOCH_SMALLER_THAN_CURRENT', message);
  }
  if (epoch > FORCED_EPOCH_MAX) {
    return rejected(state, 'INVALID_REQUEST', `epoch: ${epoch} is above ${FORCED_EPOCH_MAX}`);
  }
  return done(withAllEpochs(state, epoch), [{ kind: 'epoch-set', epoch }]);
}

/** Raises all epochs above the highest one that any proxy has seen. */
export function recoverEpoch(state: StoreState, proxyEpochMax: Epoch): StoreStep {
  const target = Math.max(proxyEpochMax + RECOVERY_MARGIN, state.globalEpoch + 1);
  const epoch = parseEpoch(target);
  if (epoch === null || epoch > FORCED_EPOCH_MAX) {
    return rejected(
      state,
      'INVALID_REQUEST',
      `a proxy reports epoch ${proxyEpochMax}, which is too high`,
    );
  }
  return done(withAllEpochs(state, epoch), [{ kind: 'epoch-set', epoch }]);
}

// Epochs are raised because the state may be stale. A master may have gone solo since, so no replica counts as in sync
// until its master has marked it in sync again.
function withAllEpochs(state: StoreState, epoch: Epoch): StoreState {
  const record = createOutOfSync(epoch);
  const clusters = [...state.clusters].map(([name, cluster]) => {
    const reset = mapTrackedShards(cluster, ({ formerReplica }) => ({ ...record, formerReplica }));
    return [name, { ...reset, epoch }] as const;
  });
  return { ...state, globalEpoch: epoch, clusters: new Map(clusters) };
}
