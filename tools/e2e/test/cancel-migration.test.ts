import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { requestBroker, clusterDocument } from '../src/broker-http.ts';
import { startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const running = useCluster(startTestCluster);

/** Counts the slots of each proxy according to the broker. Migrating slots count towards their source. */
async function slots(): Promise<Record<string, number>> {
  const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
  const counts: Record<string, number> = {};
  for (const node of nodes) {
    for (const { range_list: ranges } of node.slots) {
      for (const [start, end] of ranges) {
        counts[node.proxy_address] = (counts[node.proxy_address] ?? 0) + end - start + 1;
      }
    }
  }
  return counts;
}

it(
  'cancels a running migration once its source confirms, and restores the slot layout',
  { timeout: 90_000 },
  async () => {
    const { brokerUrl } = running();
    const before = await slots();
    // Block writes on the destination servers, so that the migration cannot finish before it is cancelled.
    for (const { redis } of running().proxies.slice(2)) {
      for (const { address } of redis) {
        await using server = await RawClient.connect(address);
        await server.command('CONFIG', 'SET', 'maxmemory', '1');
      }
    }
    const ask = async (method: string, path: string) =>
      (await requestBroker(brokerUrl, method, `/clusters/${path}/demo`)).status;
    const added = await requestBroker(brokerUrl, 'PATCH', '/clusters/nodes/demo', {
      node_number: 4,
    });
    expect(added.status).toBe(200);
    expect(await ask('POST', 'migrations/expand')).toBe(200);
    // Both migrations are running. Each source confirms the cancellation once it has the metadata.
    await until(
      'nothing moves',
      async () => {
        const { json } = await requestBroker(brokerUrl, 'GET', '/clusters/migrations/demo');
        if ((json as { migrations: unknown[] }).migrations.length === 0) return true;
        await ask('POST', 'migrations/cancel');
        return false;
      },
      { timeoutMs: 20_000 },
    );
    expect(await ask('DELETE', 'free_nodes')).toBe(200);
    expect(await slots()).toEqual(before);
  },
);
