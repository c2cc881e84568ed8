import { connect } from 'node:net';
import { until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const STEP_MS = 30_000;
const FAILURE_TIMEOUT_MS = 2000;
const settings = { coordinator: { failure_timeout_ms: FAILURE_TIMEOUT_MS } };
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

it('the ready port is open while the proxy serves and its replicas are in sync', async () => {
  const cluster = running();
  const [first, second] = cluster.proxies;
  const areOpen = async (): Promise<string> =>
    JSON.stringify([await isOpen(first!.readyAddress), await isOpen(second!.readyAddress)]);
  const see = (expected: string): Promise<unknown> =>
    until(expected, async () => (await areOpen()) === expected, { timeoutMs: STEP_MS });
  await see('[true,true]');
  // The first proxy's local replica.
  first!.redis[1]!.pause();
  const pausedAtMs = performance.now();
  await see('[false,true]');
  expect(performance.now() - pausedAtMs).toBeGreaterThan(2 * FAILURE_TIMEOUT_MS);
  first!.redis[1]!.resume();
  await see('[true,true]');
  void second!.kill('SIGTERM');
  await see('[true,false]');
  expect(await isOpen(first!.address)).toBe(true);
}, 120_000);
