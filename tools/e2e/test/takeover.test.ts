// Roles of a chunk move to the other proxy and back while clients write: nobody sees an error, every acknowledged write is there
// once, and nobody waits for long.
import { CheckedWriter, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { askBroker, clusterDocument } from '../src/broker-http.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { registerAgain, startTestCluster } from '../src/test-cluster.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const HEALTHY_MS = 60_000;
const MOVES = 20;
const WRITERS = 12;

const running = useCluster(() => startTestCluster({ spareProxies: 0 }));

/** Moves the roles of one proxy to the other, or balances them again; refused until there are sure copies. */
async function move(isAway: boolean, proxy: string): Promise<void> {
  const { brokerUrl } = running();
  const [method, path] = isAway
    ? ['POST', `/proxies/failover/${proxy}`]
    : ['PUT', '/clusters/balance/demo'];
  await until(
    `${method} ${path}`,
    async () => {
      const { status, text } = await askBroker(brokerUrl, method, path);
      // A proxy that nobody can replace has given its roles up all the same.
      const { length } = servingAddresses(await clusterDocument(brokerUrl, 'demo'));
      if (length !== (isAway ? 1 : 2)) throw new Error(`${status} ${text}`);
      return true;
    },
    { timeoutMs: HEALTHY_MS },
  );
}

it(
  `${MOVES} times the roles of a chunk move under load: no error, nothing lost or doubled`,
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
    for (let count = 0; count < MOVES; count++) {
      const isAway = count % 2 === 0;
      const proxy = count % 4 === 0 ? first : second;
      const startedAt = performance.now();
      await move(isAway, proxy.address);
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
    const median = pauses.toSorted((a, b) => a - b)[MOVES / 2] ?? Infinity;
    expect(median).toBeLessThan(300);
  },
);
