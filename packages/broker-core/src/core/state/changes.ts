import type { ClusterName, Epoch, NodeAddress } from '@undermoon/cluster-meta';
import type { StoreState } from './model.ts';
import { differingParts } from './split-map.ts';

/** The clusters and proxies that differ between two states. */
export interface StoreChanges {
  /** Epoch of the later state. */
  readonly epoch: Epoch;
  readonly clusters: readonly ClusterName[];
  readonly removedClusters: readonly ClusterName[];
  /** Proxies that were registered, joined or left a cluster, or were marked as failed or recovered. */
  readonly proxies: readonly NodeAddress[];
  readonly removedProxies: readonly NodeAddress[];
}

/** Compares two states. Unchanged parts are shared between them, so comparing references is both exact and fast. */
export function diffStates(before: StoreState, after: StoreState): StoreChanges {
  const clusters = changedKeys(before.clusters, after.clusters);
  const records = changedKeys(before.proxies, after.proxies);
  const marked = [
    ...missingIn(before.failedProxies, after.failedProxies),
    ...missingIn(after.failedProxies, before.failedProxies),
  ].filter((address) => after.proxies.has(address));
  return {
    epoch: after.globalEpoch,
    clusters,
    removedClusters: missingKeys(before.clusters, after.clusters),
    proxies: [...new Set([...records, ...marked])],
    removedProxies: missingKeys(before.proxies, after.proxies),
  };
}

/** Checks whether the metadata changed without an epoch increase, so that epochs cannot distinguish the versions. */
export function changedWithoutEpochBump(before: StoreState, after: StoreState): boolean {
  if (after.globalEpoch > before.globalEpoch) return false;
  return (
    after.globalEpoch < before.globalEpoch ||
    after.clusters !== before.clusters ||
    after.proxies !== before.proxies
  );
}

function changedKeys<K extends string, V>(
  before: ReadonlyMap<K, V>,
  after: ReadonlyMap<K, V>,
): K[] {
  if (before === after) return [];
  const changed: K[] = [];
  for (const [old, now] of differingParts(before, after)) {
    for (const [key, value] of now) if (old.get(key) !== value) changed.push(key);
  }
  return changed;
}

/** Returns the keys of `before` that are not in `after`. */
function missingKeys<K extends string, V>(
  before: ReadonlyMap<K, V>,
  after: ReadonlyMap<K, V>,
): K[] {
  if (before === after) return [];
  return differingParts(before, after).flatMap(([old, now]) =>
    [...old.keys()].filter((key) => !now.has(key)),
  );
}

/** Returns the elements of `from` that are not in `within`. */
function missingIn<K>(within: ReadonlySet<K>, from: ReadonlySet<K>): K[] {
  if (within === from) return [];
  return [...from].filter((key) => !within.has(key));
}
