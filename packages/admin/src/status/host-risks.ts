import type { ResourceCheck } from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';

import { findReplicationProblem, type ProxyStatus, type Snapshot } from './snapshot.ts';

/**
 * Extends the broker's resource check with hosts that hold the last copy of some keys, because the other server of
 * the shard is unreachable or out of sync.
 * @param hosts Maps each proxy to its host.
 */
export function addLastCopyRisks(
  { hostsCannotFail, clusters }: ResourceCheck,
  snapshot: Snapshot,
  hosts: ReadonlyMap<NodeAddress, string>,
): ResourceCheck {
  const complete = new Set(snapshot.proxies.flatMap(getInSyncServers));
  const risks = snapshot.clusters.map((name) => {
    const reported = clusters.find((cluster) => cluster.name === name)?.hosts ?? [];
    const reasons = new Map(reported.map(({ host, reason }) => [host, reason]));
    for (const { address, cluster, nodes } of snapshot.proxies) {
      const host = hosts.get(address);
      const isLast = nodes.some(({ peer }) => peer !== null && !complete.has(peer));
      if (cluster === name && isLast && host !== undefined) reasons.set(host, 'LAST_COPY');
    }
    return {
      name,
      hosts: [...reasons].map(([host, reason]) => ({ host, reason })).toSorted(byHost),
    };
  });
  const all = new Set([
    ...hostsCannotFail,
    ...risks.flatMap((cluster) => cluster.hosts.map(({ host }) => host)),
  ]);
  return {
    hostsCannotFail: [...all].toSorted(),
    clusters: risks.filter((cluster) => cluster.hosts.length > 0),
  };
}

/** Returns the proxy's Redis servers that have all data of their shard. */
function getInSyncServers({ epoch, isFailed, nodes }: ProxyStatus): NodeAddress[] {
  if (epoch === null || isFailed) return [];
  return nodes
    .filter((node) => findReplicationProblem(node) === null)
    .map(({ address }) => address);
}

function byHost(a: { readonly host: string }, b: { readonly host: string }): number {
  return a.host.localeCompare(b.host, 'en', { numeric: true });
}
