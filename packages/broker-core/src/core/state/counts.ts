import type { SyncState } from '@undermoon/cluster-meta';
import type { StoreState } from './model.ts';

/** Counts queued and running migrations. */
export function countMigrations(state: StoreState): number {
  let count = 0;
  for (const { chunks } of state.clusters.values()) {
    for (const { migratingSlots } of chunks) {
      // Each migration is stored twice; count only the source entry.
      count += migratingSlots.flat().filter((entry) => entry.isMigrating).length;
    }
  }
  return count;
}

/** Counts proxies by state. A failed proxy is counted only as failed. */
export function countProxies(state: StoreState): {
  readonly member: number;
  readonly free: number;
  readonly failed: number;
} {
  let member = 0;
  let failed = 0;
  for (const [address, { cluster }] of state.proxies) {
    if (state.failedProxies.has(address)) failed += 1;
    else if (cluster !== null) member += 1;
  }
  return { member, failed, free: state.proxies.size - member - failed };
}

/** Counts the shards of all clusters by the state of their record. */
export function countShards(state: StoreState): Readonly<Record<SyncState, number>> {
  const counts = { 'in-sync': 0, promoting: 0, 'out-of-sync': 0, untracked: 0 };
  for (const { chunks } of state.clusters.values()) {
    for (const { sync } of chunks.flatMap(({ shards }) => shards)) counts[sync.state]++;
  }
  return counts;
}
