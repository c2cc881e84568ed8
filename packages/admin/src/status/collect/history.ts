// Extracts what a snapshot needs from the broker's timeline.
import type { TimelineEvent } from '@undermoon/broker-api/client';
import type { ClusterMeta, ClusterName } from '@undermoon/cluster-meta';

import type { DataLoss, PlannedWork } from '../snapshot.ts';

/** How far back the timeline is read, and so how long a possible data loss is reported. */
export const HISTORY_MS = 3_600_000;

/** The events that only planned work causes. */
const PLANNED_KINDS =
  /^(?:cluster-|nodes-|migration-|shard-(?:added|removed)|shape-re(?:quested|ached)|proxy-(?:un)?drained)/;
/** The events that continue planned work, but that the repair after a failure has too. */
const STEP_KINDS = /^(?:server-|replica-in-sync)/;

/** Picks the timeline events at which a cluster may have lost acknowledged writes. */
export function listDataLosses(
  events: readonly TimelineEvent[],
  { name: cluster, config }: Pick<ClusterMeta, 'name' | 'config'>,
): DataLoss[] {
  const own = events.filter((event) => event.cluster === cluster);
  return own.flatMap(({ kind, severity, time, loss }): DataLoss[] => {
    if (kind === 'master-restarted') return [{ cluster, cause: 'restart', time }];
    if (kind === 'shard-recreated') return [{ cluster, cause: 'recreation', time }];
    if (kind !== 'failover' && kind !== 'cluster-balanced') return [];
    if (severity === 'critical') return [{ cluster, cause: 'forced', time }];
    if (loss !== undefined) return [{ cluster, cause: 'failover', time, loss }];
    const isLossy = kind === 'failover' && config.durability === 'async';
    return isLossy ? [{ cluster, cause: 'failover', time }] : [];
  });
}

/** Finds the latest planned work on a cluster. The events must be oldest first. */
export function findPlannedWork(
  events: readonly TimelineEvent[],
  cluster: ClusterName,
): PlannedWork {
  let createdAt: number | undefined;
  let lastStepAt: number | undefined;
  const drainedAt: Record<string, number> = {};
  const degraded = new Set<number>();
  const own = events.filter((event) => event.cluster === cluster && event.problem === undefined);
  for (const { kind, severity, time, proxy, shard } of own) {
    if (severity !== 'info') {
      lastStepAt = undefined;
      if (shard !== undefined) degraded.add(shard);
    } else if (PLANNED_KINDS.test(kind) || (lastStepAt !== undefined && STEP_KINDS.test(kind)))
      lastStepAt = time;
    if (kind === 'replica-in-sync' && shard !== undefined) degraded.delete(shard);
    if (kind === 'proxy-drained' && proxy !== null) drainedAt[proxy] = time;
    if (kind === 'cluster-created') {
      createdAt = time;
      degraded.clear();
    }
  }
  return { cluster, createdAt, lastStepAt, drainedAt, degradedShards: [...degraded] };
}
