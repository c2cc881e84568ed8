import type { NodeMeta } from '@undermoon/cluster-meta';

import { withProbe, type NodeAccess, type NodeProbe } from './node-probe.ts';

/** Sums the key counts of the masters among `nodes`. Returns `null` if any of them does not reply. */
export function countKeys(nodes: readonly NodeMeta[], access: NodeAccess): Promise<number | null> {
  return sumOverMasters(nodes, access, (probe) => probe.queryInteger('DBSIZE'));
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
  return counts.reduce((sum, count) => (sum === null || count === null ? null : sum + count), 0);
}
