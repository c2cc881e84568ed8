import { connect } from 'node:net';
import { freeClusterPort } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { startProgramCluster } from '../src/program-cluster.ts';
import { until } from '../src/until.ts';
import { useCluster } from './use-cluster.ts';

const PORT = await freeClusterPort();
const STEP_MS = 30_000;
const running = useCluster(() =>
  startProgramCluster({ port: PORT, proxyCount: 2, hasReadyPorts: true }),
);

/** As Kubernetes and load balancers look at a port. */
function isOpen(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    socket.once('connect', () => resolve(true));
    socket.once('error', () => resolve(false));
    socket.once('close', () => socket.destroy());
  });
}

it('the ready port is open while the proxy serves and its copies are in step', async () => {
  const cluster = running();
  await untilHealthy(cluster, STEP_MS);
  const areOpen = async (): Promise<string> =>
    JSON.stringify([await isOpen(PORT + 40), await isOpen(PORT + 41)]);
  const see = (expected: string): Promise<unknown> =>
    until(expected, async () => (await areOpen()) === expected, { timeoutMs: STEP_MS });
  await see('[true,true]');
  // The replica beside the first proxy.
  process.kill(cluster.proxies[0]?.redis[1]?.pid ?? 0, 'SIGSTOP');
  await see('[false,true]');
  process.kill(cluster.proxies[0]?.redis[1]?.pid ?? 0, 'SIGCONT');
  await see('[true,true]');
  process.kill(cluster.proxies[1]?.pid ?? 0, 'SIGTERM');
  await see('[true,false]');
  expect(await isOpen(PORT)).toBe(true);
}, 120_000);
