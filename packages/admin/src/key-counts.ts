import type { NodeMeta } from '@undermoon/cluster-meta';

import { withProbe, type Credentials, type NodeProbe } from './node-probe.ts';

/** The keys that the masters among `nodes` hold together; null when one of them does not say. */
export function countKeys(
  nodes: readonly NodeMeta[],
  credentials: Credentials | null,
): Promise<number | null> {
  return sumOverMasters(nodes, credentials, (probe) => probe.askNumber('DBSIZE'));
}

/** The same for the keys that they have evicted since they were started. */
export function countEvictedKeys(
  nodes: readonly NodeMeta[],
  credentials: Credentials | null,
): Promise<number | null> {
  return sumOverMasters(nodes, credentials, async (probe) => {
    const count = (await probe.askFields('INFO', 'stats'))?.get('evicted_keys');
    return count === undefined ? null : Number(count);
  });
}

async function sumOverMasters(
  nodes: readonly NodeMeta[],
  credentials: Credentials | null,
  ask: (probe: NodeProbe) => Promise<number | null>,
): Promise<number | null> {
  const masters = nodes.filter(({ role }) => role === 'master');
  const counts = await Promise.all(
    masters.map(({ address }) => withProbe(address, credentials, ask)),
  );
  return counts.reduce((sum, count) => (sum === null || count === null ? null : sum + count), 0);
}
