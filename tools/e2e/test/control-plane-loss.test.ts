import type { LocalProxy } from '@undermoon/local-cluster';
import { expect, it } from 'vitest';
import { brokerEpoch, brokerMetadata, clusterDocument } from '../src/broker-http.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { describeReport, FaultDrill } from '../src/fault-drill.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { getProxy, crashHost, startTestCluster } from '../src/test-cluster.ts';
import { printedSeed, useCluster } from './use-cluster.ts';

const running = useCluster(() => startTestCluster({ coordinators: 2 }));

async function servingProxy(): Promise<LocalProxy> {
  const [address] = servingAddresses(await clusterDocument(running().brokerUrl, 'demo'));
  return getProxy(running(), address);
}

it(
  'keeps serving without a coordinator or the broker, and fails over afterwards',
  {
    timeout: 150_000,
  },
  async () => {
    const cluster = running();
    const { brokerUrl } = cluster;
    const nodes = cluster.proxies.map(({ address }) => address);
    const client = await openIoredis({ nodes, protocol: 3 });
    const seed = printedSeed('control plane');
    const drill = new FaultDrill({ cluster, client, seed, label: 'control', paceMs: 40 });
    const losing = async (what: string): Promise<void> => {
      const proxy = await servingProxy();
      const report = await drill.survive({
        inject: () => crashHost(proxy),
        leaving: proxy.address,
      });
      console.info(`${what}: ${describeReport(report)}`);
    };
    try {
      await cluster.coordinators[0]!.kill();
      await drill.calm(1000);
      await losing('with one of two coordinators');
      await drill.calm(1000);

      // A coordinator may relay a sync record at any time, so it is paused while the metadata is read.
      const coordinator = cluster.coordinators[1]!;
      await untilHealthy(cluster, 60_000);
      coordinator.pause();
      const epoch = await brokerEpoch(brokerUrl);
      const metadata = await brokerMetadata(brokerUrl);
      await cluster.broker.kill();
      coordinator.resume();
      // No command may fail.
      await drill.calm(4000);
      coordinator.pause();
      await cluster.broker.start();
      expect(await brokerEpoch(brokerUrl)).toBe(epoch);
      expect(await brokerMetadata(brokerUrl)).toEqual(metadata);
      coordinator.resume();
      await drill.calm(1000);
      await losing('after a restart of the broker');
      expect(await brokerEpoch(brokerUrl)).toBeGreaterThan(epoch);
      await drill.calm(1000);
      await drill.finish();
      console.info(drill.workload.summary());
    } finally {
      await drill.abandon();
      await client.close();
    }
  },
);
