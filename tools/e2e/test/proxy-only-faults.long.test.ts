import type { LocalCluster, LocalProxy } from '@undermoon/local-cluster';
import { RawClient, slotTags, until, within } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { clusterDocument, failedProxies } from '../src/broker-http.ts';
import {
  memberAddresses,
  servingAddresses,
  untilDismissed,
  untilHealthy,
} from '../src/cluster-state.ts';
import { describeReport, FaultDrill } from '../src/fault-drill.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { queryNode } from '../src/query-node.ts';
import { openNodeRedis } from '../src/node-redis-client.ts';
import { getProxy, killAll, pauseAll, startTestCluster } from '../src/test-cluster.ts';
import { printedSeed, useCluster } from './use-cluster.ts';

// A frozen node neither replies nor closes its connections, so applications need a command timeout.
const COMMAND_TIMEOUT_MS = 1000;
const WAIT_MS = 30_000;

const running = useCluster(() => startTestCluster({ preset: 'production' }));

/** Returns the first proxy that serves slots, and a key in its first slot. */
async function servingProxy(cluster: LocalCluster): Promise<{ proxy: LocalProxy; key: string }> {
  const document = await clusterDocument(cluster.brokerUrl, 'demo');
  const [address = ''] = servingAddresses(document);
  const slot = document.nodes.find((node) => node.proxy_address === address && node.slots.length)
    ?.slots[0]?.range_list[0]?.[0];
  const key = `{${slotTags()[slot ?? 0]}}`;
  return { proxy: getProxy(cluster, address), key };
}

/** Checks that a new client can use the cluster with any of these addresses as its seed. */
async function expectUsableFrom(nodes: readonly string[]): Promise<void> {
  for (let round = 0; round < 6; round += 1) {
    for (const open of [openIoredis, openNodeRedis]) {
      const client = await open({ nodes, protocol: 3 });
      try {
        const key = `found:${round}`;
        const reply = await within(client.name, client.send(key, ['SET', key, 'x']), WAIT_MS);
        expect(reply).toBe('OK');
      } finally {
        await client.close();
      }
    }
  }
}

describe('a proxy fails while its Redis servers keep running', { timeout: 120_000 }, () => {
  it('is replaced when killed, and becomes a spare when it returns', async () => {
    const cluster = running();
    await untilHealthy(cluster, WAIT_MS);
    const client = await openIoredis({
      nodes: cluster.proxies.map(({ address }) => address),
      protocol: 3,
    });
    const seed = printedSeed('killed proxy');
    const drill = new FaultDrill({ cluster, client, seed, label: 'killed' });
    try {
      const { proxy, key } = await servingProxy(cluster);
      const report = await drill.survive({
        inject: () => killAll([proxy]),
        leaving: proxy.address,
      });
      console.info(`killed proxy: ${describeReport(report)}`);
      expect(proxy.redis.every(({ isRunning }) => isRunning)).toBe(true);

      await proxy.start();
      // Without metadata it serves nothing, although its Redis servers still have the old data.
      expect(await queryNode(proxy.address, 'GET', key)).toMatchObject({ type: 'error' });
      await untilDismissed(proxy.address, WAIT_MS);
      expect(await queryNode(proxy.address, 'GET', key)).toMatchObject({ type: 'error' });
      await expectUsableFrom([proxy.address, ...servingAddresses(report.document)]);
      const isFree = async (): Promise<boolean> =>
        (await failedProxies(cluster.brokerUrl)).length === 0;
      await until('the returning proxy becomes a spare', isFree, { timeoutMs: WAIT_MS });
      await drill.calm(500);
      await drill.finish();
      console.info(drill.workload.summary());
    } finally {
      await drill.abandon();
      await client.close();
    }
  });

  it('is replaced when it freezes, and serves no stale value when it resumes', async () => {
    const cluster = running();
    await untilHealthy(cluster, WAIT_MS);
    // ioredis refreshes its slot map periodically. node-redis only does so when a connection closes, which does not
    // happen here.
    const client = await openIoredis({
      nodes: cluster.proxies.map(({ address }) => address),
      protocol: 3,
      commandTimeoutMs: COMMAND_TIMEOUT_MS,
    });
    const seed = printedSeed('frozen proxy');
    const drill = new FaultDrill({ cluster, client, seed, label: 'frozen' });
    const { proxy, key } = await servingProxy(cluster);
    try {
      // This connection predates the failover and is not notified of it.
      await using bystander = await RawClient.connect(proxy.address);
      expect(await bystander.command('SET', `bystander:${key}`, 'before')).toMatchObject({
        value: 'OK',
      });
      const report = await drill.survive({
        inject: () => pauseAll([proxy]),
        leaving: proxy.address,
      });
      console.info(`frozen proxy: ${describeReport(report)}`);
      expect(memberAddresses(report.document)).not.toContain(proxy.address);

      await client.send(key, ['SET', `bystander:${key}`, 'after']);
      // Its lease has expired, so not even a request that is already waiting may read the old value.
      const reply = bystander.command('GET', `bystander:${key}`);
      proxy.resume();
      expect(await within('a reply', reply, WAIT_MS)).toMatchObject({ type: 'error' });
      await untilDismissed(proxy.address, WAIT_MS);
      await drill.calm(500);
      await untilHealthy(cluster, WAIT_MS);
      await drill.finish();
      console.info(drill.workload.summary());
    } finally {
      proxy.resume();
      await drill.abandon();
      await client.close();
    }
  });
});
