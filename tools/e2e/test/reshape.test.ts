import { expect, it } from 'vitest';
import { openIoredis } from '../src/ioredis-client.ts';
import { startIdleCluster } from '../src/test-cluster.ts';
import { Workload } from '../src/workload.ts';
import { printedSeed, startNodes, useCluster } from './use-cluster.ts';

// Each of the two hosts has a free server for the third shard.
const running = useCluster(() =>
  startIdleCluster({ shards: 2, replicas: 1, serversPerProxy: 3, spareProxies: 0 }),
);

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
      await cluster.scale(target, { timeoutMs: 120_000 });
      const servers = (await cluster.snapshot()).proxies.flatMap(({ nodes }) => nodes);
      expect(servers.filter(({ slotCount }) => slotCount > 0)).toHaveLength(shards);
      expect(servers.filter(({ replication }) => replication?.isLinkUp)).toHaveLength(
        shards * replicas,
      );
      expect(workload.stats.replies).toBeGreaterThan(repliesBefore);
    }
    await workload.pause();
    await workload.verify();
    await client.close();
    expect(workload.violations).toEqual([]);
    expect([...workload.stats.errorTexts]).toEqual([]);
    expect(cluster.proxies).toHaveLength(2);
  },
);
