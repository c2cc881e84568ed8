import { connect } from 'node:net';
import { until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const STEP_MS = 30_000;
const settings = { broker: { replacement_delay_ms: 60_000 } };
const running = useCluster(() => startTestCluster({ spareProxies: 0, readyPorts: true, settings }));

/** Probes a port like a Kubernetes or load balancer TCP check. */
function isOpen(address: string | null): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(Number(address?.split(':')[1]), '127.0.0.1');
    socket.once('connect', () => resolve(true));
    socket.once('error', () => resolve(false));
    socket.once('close', () => socket.destroy());
  });
}

it('the ready port is open while clients can use the proxy', async () => {
  const cluster = running();
  const [first, second] = cluster.proxies;
  const areOpen = async (): Promise<string> =>
    JSON.stringify([await isOpen(first!.readyAddress), await isOpen(second!.readyAddress)]);
  const see = (expected: string): Promise<unknown> =>
    until(expected, async () => (await areOpen()) === expected, { timeoutMs: STEP_MS });
  await see('[true,true]');
  // The first proxy loses its replica, and stays usable while the broker refuses to rely on it.
  await first!.redis[1]!.kill('SIGKILL');
  const isSolo = async (): Promise<boolean> => {
    const { nodes = [] } = (await cluster.brokerClient.cluster(cluster.name)) ?? {};
    return nodes.some(({ sync }) => sync?.inSync.length === 0);
  };
  await until('the replica is out of sync', isSolo, { timeoutMs: STEP_MS });
  await expect(cluster.brokerClient.drainProxy(second!.address)).rejects.toMatchObject({
    code: 'PROXY_NOT_SYNC',
  });
  expect(await areOpen()).toBe('[true,true]');
  void second!.kill('SIGTERM');
  await see('[true,false]');
  expect(await isOpen(first!.address)).toBe(true);
}, 120_000);
