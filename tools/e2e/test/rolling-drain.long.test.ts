import { drainProxy } from '@undermoon/admin';
import { assertNoWarnings, CheckedWriter, listWarnings, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { crashHost, getProxy, reviveAll, startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT_MS = 60_000;

// With the default delay, a host that restarts is not replaced.
const settings = { broker: { replacement_delay_ms: 60_000 } };
const running = useCluster(() =>
  startIdleCluster({ shards: 1, replicas: 2, spareProxies: 0, settings }),
);

it('a drain of the last replica in sync waits for the other one', async () => {
  const cluster = running();
  const fetchReplicas = async () => {
    const { nodes = [] } = (await cluster.brokerClient.cluster(cluster.name)) ?? {};
    return nodes.filter(({ role }) => role === 'replica');
  };
  const [restarted, last] = await fetchReplicas();
  const { redis } = getProxy(cluster, restarted!.proxyAddress);
  const server = redis.find(({ address }) => address === restarted!.address)!;
  await server.kill('SIGKILL');
  const isDropped = async () => (await fetchReplicas())[0]?.sync?.inSync.length === 1;
  await until('the replica is out of sync', isDropped, { timeoutMs: WAIT_MS });
  const options = { ...cluster.adminOptions, address: last!.proxyAddress };
  await expect(drainProxy(options)).rejects.toThrow(`until ${server.address} has caught up`);
  await server.restart();
  await drainProxy({ ...options, waitMs: WAIT_MS });
  expect(await isDropped()).toBe(false);
  await cluster.brokerClient.undrainProxy(options.address);
}, 120_000);

it('a host that stops right after waitUntilDrained causes no client error or warning', async () => {
  const cluster = running();
  const broker = cluster.brokerClient;
  await untilHealthy(cluster, WAIT_MS);
  const earlier = listWarnings(cluster.processes);
  for (let round = 0; round < 10; round++) {
    await untilHealthy(cluster, WAIT_MS);
    const { nodes } = (await broker.cluster(cluster.name))!;
    const { proxyAddress } = nodes.find(({ role }) => role === 'master')!;
    const host = getProxy(cluster, proxyAddress);
    const seeds = cluster.proxies.filter((each) => each !== host).map(({ address }) => address);
    await using writer = new CheckedWriter({
      clients: { seeds },
      prefix: `round:${round}`,
      workers: 8,
      paceMs: 2,
    });
    await writer.waitForWrites(0, WAIT_MS);
    await expect.poll(() => broker.drainProxy(proxyAddress), { timeout: WAIT_MS }).toBeUndefined();
    await broker.waitUntilDrained(proxyAddress);
    await writer.waitForWrites(await crashHost(host), WAIT_MS, 100);
    await writer.verify();
    expect(writer.getErrors()).toEqual([]);
    await reviveAll([...host.redis, host]);
    await broker.undrainProxy(proxyAddress);
  }
  assertNoWarnings(cluster.processes, earlier);
}, 300_000);
