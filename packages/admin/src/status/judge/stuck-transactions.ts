// A prepared transaction keeps its keys locked until it knows what the other shards have done.
import type { ClusterName } from '@undermoon/cluster-meta';
import { formatDuration, groupBy, nameSome } from '@undermoon/runtime';
import { hasSlot, parseRanges } from '@undermoon/slots';

import { createFinding, type Finding } from '../problem.ts';
import type { ProxyStatus } from '../snapshot.ts';
import { listShards } from './shards.ts';

/** Returns one finding for each shard that transactions wait for. */
export function findStuckTransactions(
  proxies: readonly ProxyStatus[],
  cluster: ClusterName,
): Finding[] {
  const stuck = proxies.flatMap(({ report }) =>
    report?.cluster === cluster ? (report.transactions?.stuck ?? []) : [],
  );
  const shards = stuck.length === 0 ? [] : listShards(proxies);
  const byShard = groupBy(stuck, ({ awaitedSlot }) =>
    shards.find(
      (shard) =>
        shard.cluster === cluster && hasSlot(parseRanges(shard.master.slots) ?? [], awaitedSlot),
    ),
  );
  return Array.from(byShard, ([shard, own]) => {
    const awaited =
      shard === undefined
        ? `the owner of slot ${own[0].awaitedSlot}`
        : `shard ${shard.id} (Redis server ${shard.master.address})`;
    const duration = formatDuration(Math.max(...own.map(({ waitedMs }) => waitedMs)));
    const keyCount = own.reduce((sum, each) => sum + each.keyCount, 0);
    const keys = keyCount === 1 ? '1 key' : `${keyCount} keys`;
    const servers = nameSome([...new Set(own.map(({ server }) => server))]);
    return createFinding('TRANSACTION_STUCK', 'warning', shard?.master.address ?? cluster, {
      cluster,
      message: `transactions have waited up to ${duration} for ${awaited}, and keep ${keys} locked on Redis server ${servers}`,
    });
  });
}
