import { expect, it } from 'vitest';
import { openNodeRedis } from '../src/node-redis-client.ts';
import { startTestCluster } from '../src/test-cluster.ts';
import { loseThreeOfFour } from './failover-scenario.ts';
import { useCluster } from './use-cluster.ts';

const running = useCluster(startTestCluster);

it(
  'node-redis recovers when proxies fail together with their Redis servers',
  { timeout: 150_000 },
  async () => {
    // After losing all known nodes, node-redis falls back to its root nodes, so list every proxy.
    const nodes = running().proxies.map(({ address }) => address);
    const client = await openNodeRedis({ nodes, protocol: 3 });
    try {
      await expect(loseThreeOfFour(running(), client)).resolves.toBeUndefined();
    } finally {
      await client.close();
    }
  },
);
