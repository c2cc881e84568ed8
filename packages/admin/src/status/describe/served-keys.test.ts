import { NO_PROGRESS, type MigrationProgress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import { healthyCluster } from '../../../test/snapshots.ts';
import type { NodeStatus, ProxyStatus } from '../snapshot.ts';
import { summarizeCluster } from './summarize.ts';

const { clusters, proxies } = healthyCluster();
const [SOURCE, DESTINATION] = ['h:11', 'h:21'];

/** Counts the keys of both shards and of the cluster, while half of the source's slots migrate. */
function count(
  source: Partial<NodeStatus>,
  destination: Partial<NodeStatus>,
  progress: Partial<MigrationProgress>,
): (number | null)[] {
  const changes: Record<string, object> = {
    [SOURCE]: { ...source, migrations: [{ direction: 'to', node: DESTINATION, slotCount: 4096 }] },
    [DESTINATION]: {
      ...destination,
      migrations: [{ direction: 'from', node: SOURCE, slotCount: 4096 }],
    },
  };
  const report = { ...NO_PROGRESS, from: SOURCE, to: DESTINATION, state: 'copying', attempt: 1 };
  const changed = proxies.map((proxy): ProxyStatus => ({
    ...proxy,
    progress: [{ ...report, ...progress }],
    nodes: proxy.nodes.map((node) => ({ ...node, ...changes[node.address] })),
  }));
  const { shards, keyCount } = summarizeCluster(clusters[0]!, null, changed, () => null);
  return [...shards.map(({ master }) => master.keyCount), keyCount];
}

it('counts no keys on a master that has no slots yet', () => {
  expect(count({ keyCount: 250 }, { keyCount: 15, slotCount: 0 }, {})).toEqual([250, 0, 250]);
});

it('subtracts the copied keys and the forwarded new ones', () => {
  const progress = { sourceKeys: 1000, keys: 100 };
  expect(count({ keyCount: 1000 }, { keyCount: 1100 }, progress)).toEqual([1000, 1000, 2000]);
  expect(count({ keyCount: 1200 }, { keyCount: 1400 }, progress)).toEqual([1200, 1200, 2400]);
});

it('has no count for a source that still has the keys it has handed over', () => {
  const progress = { sourceKeys: 1000, keys: 500, state: 'handed over' };
  expect(count({ keyCount: 1000 }, { keyCount: 1500 }, progress)).toEqual([null, 1500, null]);
});
