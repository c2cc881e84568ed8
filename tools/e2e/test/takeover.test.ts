// Repeats planned failovers and failbacks under write load. Clients must see no errors or long pauses, and every
// acknowledged write must be applied exactly once.
import { CheckedWriter, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { requestBroker, clusterDocument } from '../src/broker-http.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { registerAgain, startTestCluster } from '../src/test-cluster.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const HEALTHY_MS = 60_000;
const ROLE_CHANGES = 20;
const WRITERS = 12;

const running = useCluster(() => startTestCluster({ spareProxies: 0 }));

/**
 * Fails one proxy over to the other, or rebalances the masters. The broker rejects this until the replicas are
 * confirmed in sync.
 */
async function changeRoles(isAway: boolean, proxy: string): Promise<void> {
  const { brokerUrl } = running();
  const [method, path] = isAway
    ? ['POST', `/proxies/failover/${proxy}`]
    : ['PUT', '/clusters/balance/demo'];
  await until(
    `${method} ${path}`,
    async () => {
      const { status, text } = await requestBroker(brokerUrl, method, path);
      // A proxy loses its masters even when there is no spare to replace it.
      const { length } = servingAddresses(await clusterDocument(brokerUrl, 'demo'));
      if (length !== (isAway ? 1 : 2)) throw new Error(`${status} ${text}`);
      return true;
    },
    { timeoutMs: HEALTHY_MS },
  );
}

it(
  `${ROLE_CHANGES} planned role changes under load cause no errors, lost writes or duplicates`,
  { timeout: 600_000 },
  async () => {
    const cluster = running();
    const [first, second] = cluster.proxies;
    if (first === undefined || second === undefined) throw new Error('there are no two proxies');
    const clients = await Promise.all(
      [2, 3].map((protocol) =>
        openIoredis({ nodes: startNodes(cluster), protocol: protocol === 2 ? 2 : 3 }),
      ),
    );
    await using writer = new CheckedWriter({ clients, prefix: 'takeover', workers: WRITERS });
    await writer.waitForWrites(0, HEALTHY_MS, 200);
    const pauses: number[] = [];
    for (let count = 0; count < ROLE_CHANGES; count++) {
      const isAway = count % 2 === 0;
      const proxy = count % 4 === 0 ? first : second;
      const startedAt = performance.now();
      await changeRoles(isAway, proxy.address);
      await untilHealthy(cluster, HEALTHY_MS);
      pauses.push(Math.round(writer.getMaxLatencyMs(startedAt)));
      // The broker considers the proxy failed until it registers again.
      if (isAway) await registerAgain(cluster, proxy);
      expect(writer.getErrors(startedAt)).toEqual([]);
    }
    await writer.verify();
    expect(writer.getErrors()).toEqual([]);
    console.info(`${writer.acknowledged} writes; pauses of ${pauses.join(', ')} ms`);
    await Promise.all(clients.map((client) => client.close()));
    const median = pauses.toSorted((a, b) => a - b)[ROLE_CHANGES / 2] ?? Infinity;
    expect(median).toBeLessThan(300);
  },
);
