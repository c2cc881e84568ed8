import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { getReplyText } from '@undermoon/resp';
import { keySlot, RawClient } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { Workload } from '../src/workload.ts';
import { printedSeed, startNodes, useCluster } from './use-cluster.ts';

// Each of the two hosts has a free server for the third shard.
const running = useCluster(() => EmbeddedCluster.start({ serversPerProxy: 3 }));

async function listKeys(server: string): Promise<string[]> {
  await using client = await RawClient.connect(server);
  const reply = await client.command('KEYS', '*');
  if (reply.type !== 'array') throw new Error(`KEYS failed: ${getReplyText(reply)}`);
  return reply.items.map((key) => getReplyText(key) ?? '');
}

it(
  'changes the number of shards and replicas without client errors or leftover keys',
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
      for (const { address, slots } of nodes.filter((node) => node.slots.length > 0)) {
        const ranges = slots.flatMap(({ range_list: list }) => list);
        const isOwn = (key: string): boolean =>
          ranges.some(([start, end]) => start <= keySlot(key) && keySlot(key) <= end);
        expect((await listKeys(address)).filter((key) => !isOwn(key))).toEqual([]);
      }
      expect(workload.stats.replies).toBeGreaterThan(repliesBefore);
    }
    await workload.pause();
    await workload.verify();
    await client.close();
    expect(workload.violations).toEqual([]);
    expect([...workload.stats.errorTexts]).toEqual([]);
  },
);
