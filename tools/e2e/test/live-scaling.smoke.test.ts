import { assertNoWarnings } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { openNodeRedis } from '../src/node-redis-client.ts';
import type { StockClient } from '../src/stock-client.ts';
import { startTestCluster } from '../src/test-cluster.ts';
import { Workload } from '../src/workload.ts';
import { printedSeed, startNodes, useCluster } from './use-cluster.ts';

/** Nothing fails here, so a replica that a slow machine stalls for a second or two must stay in sync. */
const TIMEOUT = { failure_timeout_ms: 20_000 };
/** A master waits for a third of a lease before it reports its replica. */
const LEASE = { lease_ms: 9000 };

const running = useCluster(() =>
  startTestCluster({ settings: { broker: TIMEOUT, coordinator: { ...TIMEOUT, ...LEASE } } }),
);

/** Sends commands one at a time, because node-redis does not follow redirects within a pipeline. */
function withoutPipelines(client: StockClient): StockClient {
  const sendPipeline: StockClient['sendPipeline'] = async (key, commands) => {
    const replies: unknown[] = [];
    for (const command of commands) replies.push(await client.send(key, command));
    return replies;
  };
  return { ...client, sendPipeline };
}

it(
  'scales out and in under load without client errors or warnings',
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
    await running().scale({ shards: 4 }, { timeoutMs: 120_000 });
    const grown = await untilHealthy(running(), 60_000);
    expect(servingAddresses(grown)).toHaveLength(4);
    await running().scale({ shards: 2 }, { timeoutMs: 120_000 });
    expect(servingAddresses(await untilHealthy(running(), 60_000))).toHaveLength(2);
    for (const workload of workloads) {
      await workload.pause();
      await workload.verify();
      console.info(workload.summary());
      expect(workload.violations).toEqual([]);
      // node-redis disconnects from a node that has lost its slots, which fails the commands in flight.
      const own = workload.stats.errorTexts.get('Disconnects client') ?? 0;
      expect(workload.stats.errors - own).toBe(0);
      expect(workload.stats.replies).toBeGreaterThan(1000);
    }
    await Promise.all(clients.map((client) => client.close()));
    assertNoWarnings(running().processes);
  },
);
