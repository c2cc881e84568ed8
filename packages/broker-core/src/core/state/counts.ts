import type { StoredCluster } from '@undermoon/broker-api';
import { getSyncState, type SyncState } from '@undermoon/cluster-meta';
import { isUnusable } from './client-outage.ts';
import type { StoreState } from './model.ts';

/** Counts each proxy in one state. A spare that is reported or accepts no clients counts as failed. */
export function countProxies(
  state: StoreState,
): Readonly<Record<'member' | 'free' | 'drained' | 'failed', number>> {
  const counts = { member: 0, free: 0, drained: 0, failed: 0 };
  for (const [address, proxy] of state.proxies) {
    const { cluster, isDrained } = proxy;
    if (isDrained) counts.drained++;
    else if (state.failedProxies.has(address)) counts.failed++;
    else if (cluster !== null) counts.member++;
    else counts[state.failures.has(address) || isUnusable(proxy) ? 'failed' : 'free']++;
  }
  return counts;
}

/** Counts the shards of the clusters by the state of their record. */
export function countShards(
  clusters: Iterable<StoredCluster>,
): Readonly<Record<SyncState, number>> {
  const counts = { 'in-sync': 0, lagging: 0, promoting: 0, 'out-of-sync': 0, untracked: 0 };
  for (const { shards } of clusters) for (const { sync } of shards) counts[getSyncState(sync)]++;
  return counts;
}
