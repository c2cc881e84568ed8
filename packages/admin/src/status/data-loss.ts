import type { TimelineEvent } from '@undermoon/broker-api/client';
import type { ClusterMeta } from '@undermoon/cluster-meta';
import { formatTime, groupBy } from '@undermoon/runtime';

import { createProblem, type Problem } from './problem.ts';
import type { DataLoss, Snapshot } from './snapshot.ts';

/** How long a possible data loss is reported. */
export const DATA_LOSS_WINDOW_MS = 3_600_000;

const CAUSES: Readonly<Record<DataLoss['cause'], string>> = {
  restart: 'the writes that a restarted master had not saved to disk',
  recreation: 'all data of a shard that was recreated because its master was down',
  forced: 'writes in a forced failover or balance',
  failover: 'its last writes before a failover, because its durability is async',
};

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

/** Returns one problem per cluster and kind of loss. They do not make a cluster unhealthy, and expire by themselves. */
export function findDataLossProblems({ dataLosses = [], time: now }: Snapshot): Problem[] {
  const newestFirst = dataLosses
    .filter(({ time }) => now - time < DATA_LOSS_WINDOW_MS)
    .toReversed();
  const groups = groupBy(
    newestFirst,
    ({ cluster, cause, loss = '' }) => `${cluster} ${cause} ${loss}`,
  );
  return [...groups.values()].map(([{ cluster, cause, time, loss }]) => {
    const timestamp = formatTime(time, 'seconds');
    const what =
      loss === undefined ? CAUSES[cause] : `${loss}, because a lagging replica was promoted`;
    const message = `at ${timestamp}, cluster ${cluster} ${cause === 'recreation' ? 'lost' : 'may have lost'} ${what}`;
    const fix = `See "undermoon events --cluster ${cluster} --since 1h", and check the data. This is shown for an hour`;
    // With async durability, this is the accepted cost of every failover. The other causes can lose a whole shard.
    const severity = cause === 'failover' && loss === undefined ? 'info' : 'warning';
    return createProblem('RECENT_DATA_LOSS', severity, cluster, { cluster, message, fix });
  });
}
