import { until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { askBroker } from '../src/broker-http.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { openNodeRedis } from '../src/node-redis-client.ts';
import type { StockClient } from '../src/stock-client.ts';
import { startTestCluster } from '../src/test-cluster.ts';
import { Workload } from '../src/workload.ts';
import { printedSeed, startNodes, useCluster } from './use-cluster.ts';

const running = useCluster(startTestCluster);

async function ask(method: string, path: string): Promise<unknown> {
  const { status, text, json } = await askBroker(running().brokerUrl, method, `/clusters/${path}`);
  if (status !== 200) throw new Error(`${method} ${path}: ${status} ${text}`);
  return json;
}

/** node-redis shows redirections of a pipeline to its caller, whoever redirects: so it sends one command after another. */
function withoutPipelines(client: StockClient): StockClient {
  const sendTogether: StockClient['sendTogether'] = async (key, commands) => {
    const replies: unknown[] = [];
    for (const command of commands) replies.push(await client.send(key, command));
    return replies;
  };
  return { ...client, sendTogether };
}

/** Gives the cluster so many nodes, and waits until they have their slots. */
async function scaleTo(nodeCount: number): Promise<void> {
  await ask('POST', `migrations/auto/demo/${nodeCount}`);
  await until(
    'nothing moves any more',
    async () => {
      const { migrations } = (await ask('GET', 'migrations/demo')) as { migrations: unknown[] };
      return migrations.length === 0;
    },
    { timeoutMs: 60_000 },
  );
}

it(
  'a cluster grows and shrinks while stock clients work, and they see no error',
  { timeout: 240_000 },
  async () => {
    const nodes = startNodes(running()).slice(0, 2);
    const clients = await Promise.all([
      openIoredis({ nodes, protocol: 2 }),
      openNodeRedis({ nodes, protocol: 3 }).then(withoutPipelines),
    ]);
    const seed = printedSeed('live scaling');
    const workloads = clients.map(
      (client, index) => new Workload({ client, seed, label: `scaling-${index}` }),
    );
    for (const workload of workloads) workload.start();
    for (let round = 0; round < 2; round++) {
      await scaleTo(8);
      const grown = await untilHealthy(running(), 60_000);
      expect(servingAddresses(grown)).toHaveLength(4);
      await scaleTo(4);
      await ask('DELETE', 'free_nodes/demo');
      expect(servingAddresses(await untilHealthy(running(), 60_000))).toHaveLength(2);
    }
    for (const workload of workloads) {
      await workload.pause();
      await workload.verify();
      console.info(workload.summary());
      expect(workload.violations).toEqual([]);
      // When a node has no slots any more, node-redis drops it with whatever it has just asked it.
      const own = workload.stats.errorTexts.get('Disconnects client') ?? 0;
      expect(workload.stats.errors - own).toBe(0);
      expect(workload.stats.replies).toBeGreaterThan(1000);
    }
    await Promise.all(clients.map((client) => client.close()));
  },
);
