import type { NodeMeta } from '@undermoon/cluster-meta';
import { parseKeyCounts, sumKeyCounts } from '@undermoon/slots/internal';

import type { ClusterAccess } from './cluster-access.ts';
import { withProbe, type NodeAccess, type NodeProbe } from './node-probe.ts';

/** Counts the keys in all client databases of the masters among `nodes`. Returns `null` if any of them does not reply. */
export function countKeys(nodes: readonly NodeMeta[], access: NodeAccess): Promise<number | null> {
  return sumOverMasters(nodes, access, async (probe) => {
    // Unlike INFO, DBSIZE fails while a server is loading its keys.
    const size = await probe.queryInteger('DBSIZE');
    const keyspace = size === null ? null : await probe.queryFields('INFO', 'keyspace');
    if (size === null || keyspace === null) return null;
    return size + sumKeyCounts(keyspace) - (parseKeyCounts(keyspace).get(0) ?? 0);
  });
}

/**
 * Like `countKeys`, but for a server that cannot be queried, it uses the report of its proxy, which is about a second
 * old. The broker's console, for one, has no password for the servers.
 */
export async function countKeysWithFallback(
  nodes: readonly NodeMeta[],
  access: ClusterAccess,
): Promise<number | null> {
  const count = async (node: NodeMeta): Promise<number | null> => {
    const keys = await countKeys([node], access.servers);
    if (keys !== null) return keys;
    const report = await withProbe(node.proxyAddress, access.proxies, (probe) =>
      probe.queryReport(),
    );
    return report?.servers.find(({ address }) => address === node.address)?.usage?.keyCount ?? null;
  };
  return sumCounts(await Promise.all(nodes.map(count)));
}

/** Sums `evicted_keys` of the masters among `nodes`. Returns `null` if any of them does not report it. */
export function countEvictedKeys(
  nodes: readonly NodeMeta[],
  access: NodeAccess,
): Promise<number | null> {
  return sumOverMasters(nodes, access, async (probe) => {
    const count = (await probe.queryFields('INFO', 'stats'))?.get('evicted_keys');
    return count === undefined ? null : Number(count);
  });
}

async function sumOverMasters(
  nodes: readonly NodeMeta[],
  access: NodeAccess,
  query: (probe: NodeProbe) => Promise<number | null>,
): Promise<number | null> {
  const masters = nodes.filter(({ role }) => role === 'master');
  const counts = await Promise.all(masters.map(({ address }) => withProbe(address, access, query)));
  return sumCounts(counts);
}

function sumCounts(counts: readonly (number | null)[]): number | null {
  return counts.reduce((sum, count) => (sum === null || count === null ? null : sum + count), 0);
}
