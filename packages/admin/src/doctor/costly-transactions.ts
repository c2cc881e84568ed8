// Commands across shards are correct on any keys, but slow on keys that are contended or large.
import { formatBytes, groupBy } from '@undermoon/runtime';

import { sum } from '../status/collect/rates.ts';
import { createFinding, type Finding } from '../status/problem.ts';
import type { Snapshot } from '../status/snapshot.ts';

const COMMANDS_MIN = 1000;
const CONFLICT_SHARE_MAX = 0.1;
const BORROWED_BYTES_MAX = 65_536;

/** Returns a finding for each cluster whose clients would gain from keeping their keys on one shard. */
export function findCostlyTransactions({ proxies }: Snapshot): Finding[] {
  return [...groupBy(proxies, ({ cluster }) => cluster)].flatMap(([cluster, own]) => {
    const all = own.flatMap(({ report }) => report?.transactions ?? []);
    const started = sum(all.map(({ startedTotal }) => startedTotal));
    if (cluster === null || started < COMMANDS_MIN) return [];
    const share = Math.min(1, sum(all.map(({ conflictsTotal }) => conflictsTotal)) / started);
    const bytes = sum(all.map(({ borrowedBytesTotal }) => borrowedBytesTotal)) / started;
    const costs = [
      ...(share >= CONFLICT_SHARE_MAX
        ? [`wait for a locked key in ${Math.round(100 * share)}% of cases`]
        : []),
      ...(bytes >= BORROWED_BYTES_MAX ? [`copy ${formatBytes(Math.round(bytes))} on average`] : []),
    ];
    const message = `commands across the shards of cluster ${cluster} ${costs.join(', and ')}`;
    return costs.length === 0
      ? []
      : createFinding('HOT_KEYS_ACROSS_SHARDS', 'info', cluster, { cluster, message });
  });
}
