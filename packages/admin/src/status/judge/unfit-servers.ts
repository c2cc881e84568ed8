// A command that needs locks on several shards commits, or fails if one of their masters cannot take part.
import { groupBy, nameSome } from '@undermoon/runtime';

import { createFinding, type Finding } from '../problem.ts';
import type { ProxyStatus, ShapeInfo } from '../snapshot.ts';
import { listShards } from './shards.ts';

/** Returns one finding for each thing that masters lack. A single shard needs none of it. */
export function findUnfitServers(
  proxies: readonly ProxyStatus[],
  { cluster, isAsync }: Pick<ShapeInfo, 'cluster' | 'isAsync'>,
): Finding[] {
  const unfit = proxies.flatMap(({ report }) =>
    report?.cluster === cluster ? (report.transactions?.unfit ?? []) : [],
  );
  if (unfit.length === 0 || listShards(proxies).length < 2) return [];
  const failing = isAsync === true ? 'Moves and scripts across shards' : 'Writes across shards';
  return Array.from(
    groupBy(unfit, ({ reason }) => reason),
    ([reason, own]) =>
      createFinding('CANNOT_COMMIT', isAsync === true ? 'info' : 'warning', own[0].server, {
        message: `Redis server ${nameSome(own.map(({ server }) => server))} cannot commit atomically: ${reason}. ${failing} fail there`,
      }),
  );
}
