import { surveyProxies } from '@undermoon/admin';
import { findDownSlots } from '@undermoon/admin/internal';
import type { History } from '@undermoon/console/api-types';
import { until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { clusterDocument } from '../src/broker-http.ts';
import { servingAddresses } from '../src/cluster-state.ts';
import { crashHost, getProxy, startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT = { timeoutMs: 60_000 };
const OUTAGE_MS = 5000;

const running = useCluster(startTestCluster);

it(
  'keeps the charts of a killed broker, and records the outage that it missed',
  { timeout: 180_000 },
  async () => {
    const cluster = running();
    const readTimes = async () => {
      const response = await fetch(`${cluster.brokerUrl}/api/clusters/demo/history`);
      return ((await response.json()) as Partial<History>).times ?? [];
    };
    await until('ten points', async () => (await readTimes()).length >= 10, WAIT);
    const [first] = await readTimes();
    const seeds = [...servingAddresses(await clusterDocument(cluster.brokerUrl, 'demo'))];
    await cluster.broker.kill();
    await crashHost(getProxy(cluster, seeds[0]));
    await expect
      .poll(async () => findDownSlots(await surveyProxies({ seeds }))[0]?.message)
      .toContain('16384 of 16384 slots are down');
    const endsAt = Date.now() + OUTAGE_MS;
    await until('the outage is long enough to be remembered', () => Date.now() >= endsAt, WAIT);

    await cluster.broker.start();
    await expect.poll(readTimes).toContain(first);
    const findOutage = async () =>
      (await cluster.brokerClient.events()).events.find(({ kind }) => kind === 'outage');
    const outage = await until('the outage event', findOutage, WAIT);
    expect(outage.problem?.durationMs).toBeGreaterThan(OUTAGE_MS - 1000);
  },
);
