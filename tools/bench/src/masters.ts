import { getProxy } from '@undermoon/e2e/test-cluster';
import type { LocalCluster, LocalProcess, LocalProxy } from '@undermoon/local-cluster';
import { requireDefined } from '@undermoon/runtime';
import { slotTags } from '@undermoon/testkit';

export interface Master {
  readonly proxy: LocalProxy;
  readonly server: LocalProcess;
  /** A hash tag, with its braces, of a slot that the master owns. */
  readonly tag: string;
}

/** Lists the masters that have slots. */
export async function listMasters(cluster: LocalCluster): Promise<Master[]> {
  const { nodes } = requireDefined((await cluster.brokerClient.cluster(cluster.name)) ?? undefined);
  return nodes.flatMap((node) => {
    const slot = node.slots[0]?.ranges[0]?.[0];
    if (slot === undefined) return [];
    const proxy = getProxy(cluster, node.proxyAddress);
    const server = requireDefined(proxy.redis.find(({ address }) => address === node.address));
    return { proxy, server, tag: `{${slotTags()[slot]}}` };
  });
}

/** Returns the port of `host:port`. */
export function parsePort(address: string): number {
  return Number(address.split(':').at(-1));
}
