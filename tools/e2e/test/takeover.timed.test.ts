// Repeats planned failovers and failbacks under write load. Clients must see no errors or long pauses, and every
// acknowledged write must be applied exactly once. Then measures how long unplanned failovers interrupt writes.
import type { LocalProxy } from '@undermoon/local-cluster';
import { CheckedWriter, until } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { requestBroker, clusterDocument } from '../src/broker-http.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { openNodeRedis } from '../src/node-redis-client.ts';
import type { StockClient } from '../src/stock-client.ts';
import {
  crashHost,
  getProxy,
  killAll,
  pauseAll,
  registerAgain,
  reviveAll,
  startTestCluster,
} from '../src/test-cluster.ts';
import { startWriteProbe } from '../src/writers.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const HEALTHY_MS = 60_000;
const ROLE_CHANGES = 20;
const WRITERS = 12;
/**
 * Writes must succeed again within this time after a proxy fails. node-redis needs 5 to 6.6 s however fast the failover
 * is, because it reloads its slot map only at the first reconnection attempt after 5 s.
 */
const RECOVERY_MS_MAX = 10_000;
const STABLE_MS = 500;

const running = useCluster(() => startTestCluster({ preset: 'production', spareProxies: 0 }));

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

/** Fails a proxy that serves slots, and returns it with the longest outage of any client. */
async function measureOutage(
  clients: readonly StockClient[],
  inject: (proxy: LocalProxy) => Promise<number>,
): Promise<{ proxy: LocalProxy; longestMs: number }> {
  const probes = clients.map((client) => {
    const probe = startWriteProbe(client, client.name);
    onTestFinished(() => probe.stop().then(() => client.close()));
    return { name: client.name, probe };
  });
  for (const { probe } of probes) await probe.waitForWrites(0, HEALTHY_MS);
  const [address] = servingAddresses(await untilHealthy(running(), HEALTHY_MS));
  const proxy = getProxy(running(), address);
  const faultAt = await inject(proxy);
  let longestMs = 0;
  for (const { name, probe } of probes) {
    // A signal takes effect with a delay, so a single write may still succeed.
    await probe.waitForWrites(faultAt, HEALTHY_MS, 5);
    await probe.waitUntilStable(faultAt, STABLE_MS, HEALTHY_MS);
    const outageMs = Math.round(probe.getOutageMs(faultAt));
    console.info(`${name}: writes recovered after ${outageMs} ms`);
    longestMs = Math.max(longestMs, outageMs);
  }
  return { proxy, longestMs };
}

it('writes recover in time after a proxy freezes', async () => {
  const nodes = startNodes(running());
  const client = await openIoredis({ nodes, protocol: 3, commandTimeoutMs: 1000 });
  const { proxy: frozen, longestMs } = await measureOutage([client], (proxy) => pauseAll([proxy]));
  frozen.resume();
  await registerAgain(running(), frozen);
  expect(longestMs).toBeLessThanOrEqual(RECOVERY_MS_MAX);
});

it('writes recover in time after a master crashes while its proxy keeps running', async () => {
  const { nodes } = await untilHealthy(running(), HEALTHY_MS);
  const { address } = nodes.find(({ slots }) => slots.length > 0)!;
  const master = running().processes.filter((process) => process.address === address);
  const client = await openIoredis({ nodes: startNodes(running()), protocol: 3 });
  const { longestMs } = await measureOutage([client], () => killAll(master));
  await reviveAll(master);
  // A server that hangs is failed over only after that time.
  expect(longestMs).toBeLessThan(RECOVERY_MS_MAX);
});

it('writes recover in time after a host crashes, with one coordinator left', async () => {
  await untilHealthy(running(), HEALTHY_MS);
  await running().coordinators[0]!.kill();
  const options = { nodes: startNodes(running()), protocol: 3 } as const;
  const clients = [await openIoredis(options), await openNodeRedis(options)];
  const { longestMs } = await measureOutage(clients, crashHost);
  expect(longestMs).toBeLessThanOrEqual(RECOVERY_MS_MAX);
});
