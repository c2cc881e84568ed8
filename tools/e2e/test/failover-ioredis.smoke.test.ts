import { expect, it } from 'vitest';
import { openIoredis } from '../src/ioredis-client.ts';
import { startTestCluster } from '../src/test-cluster.ts';
import { loseThreeOfFour } from './failover-scenario.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const running = useCluster(startTestCluster);

it(
  'ioredis recovers when proxies fail together with their Redis servers',
  { timeout: 150_000 },
  async () => {
    const client = await openIoredis({ nodes: startNodes(running()), protocol: 3 });
    try {
      await expect(loseThreeOfFour(running(), client)).resolves.toBeUndefined();
    } finally {
      await client.close();
    }
  },
);
