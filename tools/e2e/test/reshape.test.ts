import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { expect, it } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { Workload } from '../src/workload.ts';
import { printedSeed, startNodes, useCluster } from './use-cluster.ts';

// Each of the two hosts has a free server for the third shard.
const running = useCluster(() => EmbeddedCluster.start({ serversPerProxy: 3 }));

it(
  'changes the number of shards and replicas without client errors',
  { timeout: 240_000 },
  async () => {
    const cluster = running();
    const client = await openIoredis({ nodes: startNodes(cluster), protocol: 2 });
    const workload = new Workload({ client, seed: printedSeed('reshape'), label: 'reshape' });
    workload.start();
    for (const [target, shards, replicas] of [
      [{ shards: 3 }, 3, 1],
      [{ shards: 2 }, 2, 1],
      [{ replicas: 0 }, 2, 0],
      [{ replicas: 1 }, 2, 1],
    ] as const) {
      const repliesBefore = workload.stats.replies;
      await cluster.scale(target);
      const { nodes } = await untilHealthy(cluster, 60_000);
      expect(nodes.filter(({ slots }) => slots.length > 0)).toHaveLength(shards);
      expect(nodes.filter(({ repl }) => repl.role === 'replica')).toHaveLength(shards * replicas);
      expect(workload.stats.replies).toBeGreaterThan(repliesBefore);
    }
    await workload.pause();
    await workload.verify();
    await client.close();
    expect(workload.violations).toEqual([]);
    expect([...workload.stats.errorTexts]).toEqual([]);
  },
);
