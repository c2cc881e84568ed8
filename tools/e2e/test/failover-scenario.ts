import type { LocalCluster, LocalProxy } from '@undermoon/local-cluster';
import { expect } from 'vitest';
import { clusterDocument, type ClusterDocument } from '../src/broker-http.ts';
import { memberAddresses, servingAddresses } from '../src/cluster-state.ts';
import { describeReport, FaultDrill } from '../src/fault-drill.ts';
import type { StockClient } from '../src/stock-client.ts';
import { getProxy, crashHost } from '../src/test-cluster.ts';
import { printedSeed } from './use-cluster.ts';

/**
 * Kills three of four hosts under load: a serving one, then its replacement once that is in sync, then the other
 * original member.
 */
export async function loseThreeOfFour(cluster: LocalCluster, client: StockClient): Promise<void> {
  const label = client.name.replace(' ', '-');
  const drill = new FaultDrill({ cluster, client, seed: printedSeed(client.name), label });
  try {
    await drill.calm(1000);
    const first = await member(cluster, { isServing: true });
    const spareAddresses = await spares(cluster);
    const afterFirst = await loseProxy(drill, first);
    expect(memberAddresses(afterFirst)).toHaveLength(2);
    const joined = memberAddresses(afterFirst).find((address) => spareAddresses.includes(address));
    expect(joined).toBeDefined();
    await drill.calm(1000);

    const second = await member(cluster, { isServing: false });
    expect(second.address).toBe(joined);
    const afterSecond = await loseProxy(drill, second);
    expect(memberAddresses(afterSecond)).toHaveLength(2);
    await drill.calm(1000);

    // There is no spare left, so the promoted replicas run without replicas of their own.
    const third = await member(cluster, { isServing: true });
    const last = memberAddresses(afterSecond).find((address) => address !== third.address);
    const afterThird = await loseProxy(drill, third, { hasSpare: false });
    expect(servingAddresses(afterThird)).toEqual([last]);
    await drill.calm(1000);
    await drill.finish();
    console.info(drill.workload.summary());
  } finally {
    await drill.abandon();
  }

  async function loseProxy(
    at: FaultDrill,
    proxy: LocalProxy,
    { hasSpare = true } = {},
  ): Promise<ClusterDocument> {
    const inject = (): Promise<number> => crashHost(proxy);
    const report = await at.survive({ inject, leaving: proxy.address, hasSpare });
    console.info(`${client.name}: ${proxy.address} killed: ${describeReport(report)}`);
    expect(servingAddresses(report.document)).not.toContain(proxy.address);
    return report.document;
  }
}

async function member(
  cluster: LocalCluster,
  { isServing }: { readonly isServing: boolean },
): Promise<LocalProxy> {
  const document = await clusterDocument(cluster.brokerUrl, cluster.name);
  const serving = servingAddresses(document);
  const members = memberAddresses(document);
  const address = members.find((candidate) => serving.includes(candidate) === isServing);
  return getProxy(cluster, address);
}

async function spares(cluster: LocalCluster): Promise<readonly string[]> {
  const document = await clusterDocument(cluster.brokerUrl, cluster.name);
  const members = memberAddresses(document);
  return cluster.proxies
    .map(({ address }) => address)
    .filter((address) => !members.includes(address));
}
