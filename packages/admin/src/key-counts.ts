import type { NodeMeta } from '@undermoon/cluster-meta';

import { withProbe, type Credentials, type NodeProbe } from './node-probe.ts';

/** Sums the key counts of the masters among `nodes`. Returns `null` if any of them does not reply. */
export function countKeys(
  nodes: readonly NodeMeta[],
  credentials: Credentials | null,
): Promise<number | null> {
  return sumOverMasters(nodes, credentials, (probe) => probe.queryInteger('DBSIZE'));
}

/** Sums `evicted_keys` of the masters among `nodes`. Returns `null` if any of them does not report it. */
export function countEvictedKeys(
  nodes: readonly NodeMeta[],
  credentials: Credentials | null,
): Promise<number | null> {
  return sumOverMasters(nodes, credentials, async (probe) => {
    const count = (await probe.queryFields('INFO', 'stats'))?.get('evicted_keys');
    return count === undefined ? null : Number(count);
  });
}

async function sumOverMasters(
  nodes: readonly NodeMeta[],
  credentials: Credentials | null,
  query: (probe: NodeProbe) => Promise<number | null>,
): Promise<number | null> {
  const masters = nodes.filter(({ role }) => role === 'master');
  const counts = await Promise.all(
    masters.map(({ address }) => withProbe(address, credentials, query)),
  );
  return counts.reduce((sum, count) => (sum === null || count === null ? null : sum + count), 0);
}
