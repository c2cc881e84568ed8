import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { RawClient } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { requestBroker, clusterDocument } from '../src/broker-http.ts';
import { useCluster } from './use-cluster.ts';

const running = useCluster(() => EmbeddedCluster.start({ spareProxies: 2 }));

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
    const { brokerUrl, brokerClient: broker, name } = running();
    const before = await slots();
    // Block writes on the destination servers, so that the migration cannot finish before it is cancelled.
    for (const { redis } of running().proxies.slice(2)) {
      for (const { address } of redis) {
        await using server = await RawClient.connect(address);
        await server.command('CONFIG', 'SET', 'maxmemory', '1');
      }
    }
    await broker.changeShape(name, { shards: 4 });
    const countMigrations = async () => (await broker.migrations(name)).migrations.length;
    await expect.poll(countMigrations).toBe(2);
    // Each source confirms the cancellation once it has the metadata.
    const cancel = async (): Promise<number> => {
      await requestBroker(brokerUrl, 'POST', '/clusters/migrations/cancel/demo');
      return countMigrations();
    };
    await expect.poll(cancel).toBe(0);
    await expect.poll(() => running().getMembers()).toHaveLength(2);
    expect(await slots()).toEqual(before);
  },
);
