import { drainProxy } from '@undermoon/admin';
import { until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { getProxy, startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT_MS = 60_000;

const running = useCluster(() => startIdleCluster({ shards: 1, replicas: 2, spareProxies: 0 }));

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
}, 120_000);
