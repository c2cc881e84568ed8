import { formatTime, groupBy } from '@undermoon/runtime';

import { createFinding, type Finding } from '../problem.ts';
import type { DataLoss, Snapshot } from '../snapshot.ts';
import { HISTORY_MS } from '../collect/history.ts';

const CAUSES: Readonly<Record<DataLoss['cause'], string>> = {
  restart: 'the writes that a restarted master had not saved to disk',
  recreation: 'all data of a shard that was recreated because its master was down',
  forced: 'writes in a forced failover or balance',
  failover: 'its last writes before a failover, because its durability is async',
};

/** Returns one problem per cluster and kind of loss. They do not make a cluster unhealthy, and expire by themselves. */
export function findDataLossProblems({ dataLosses = [], time: now }: Snapshot): Finding[] {
  const newestFirst = dataLosses.filter(({ time }) => now - time < HISTORY_MS).toReversed();
  const groups = groupBy(
    newestFirst,
    ({ cluster, cause, loss = '' }) => `${cluster} ${cause} ${loss}`,
  );
  return [...groups.values()].map(([{ cluster, cause, time, loss }]) => {
    const timestamp = formatTime(time, 'seconds');
    const what =
      loss === undefined ? CAUSES[cause] : `${loss}, because a lagging replica was promoted`;
    const message = `at ${timestamp}, cluster ${cluster} ${cause === 'recreation' ? 'lost' : 'may have lost'} ${what}`;
    // With async durability, this is the accepted cost of every failover. The other causes can lose a whole shard.
    const severity = cause === 'failover' && loss === undefined ? 'info' : 'warning';
    return createFinding('RECENT_DATA_LOSS', severity, cluster, { cluster, message });
  });
}
