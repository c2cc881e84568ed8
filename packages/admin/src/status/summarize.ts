import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';

import { listErrorRates } from './client-traffic.ts';
import type { ProxyStatus } from './snapshot.ts';
import { sum, toTraffic, type ProxyRates } from './rates.ts';
import type { ClusterSummary, ShardView } from './view.ts';

/** Arranges the servers of a cluster's proxies by shard, and adds up their figures. */
export function summarizeCluster(
  name: ClusterName,
  proxies: readonly ProxyStatus[],
  getRates: (proxy: NodeAddress) => ProxyRates | null | undefined,
): ClusterSummary {
  const servers = new Map(
    proxies.flatMap(({ address: proxy, host, zone, nodes }) =>
      nodes.map((node) => [node.address, { proxy, host, zone, ...node }] as const),
    ),
  );
  const masters = [...servers.values()].filter(
    ({ role, shard, peer, slotCount }) =>
      role === 'master' && (shard !== null || peer !== null || slotCount > 0),
  );
  const shards = masters.map((master): ShardView => {
    const replica = (master.peer === null ? null : servers.get(master.peer)) ?? null;
    const rates = [master, replica].map(
      (server) => server && getRates(server.proxy)?.servers.get(server.address),
    );
    return { id: master.shard ?? 0, master, replica, traffic: toTraffic(rates) };
  });
  const commands = new Map<string, number>();
  for (const [command, rate] of proxies.flatMap(({ address }) => getRates(address)?.commands ?? []))
    if (rate > 0) commands.set(command, (commands.get(command) ?? 0) + rate);
  return {
    name,
    traffic: toTraffic(proxies.map(({ address }) => getRates(address)?.clients)),
    commands: [...commands]
      .toSorted((a, b) => b[1] - a[1])
      .map(([command, perSecond]) => ({ name: command, perSecond })),
    errors: listErrorRates(proxies),
    memoryBytes: sumIfKnown(masters.map(({ memoryBytes }) => memoryBytes)),
    keyCount: sumIfKnown(masters.map(({ keyCount }) => keyCount)),
    clientCount: sum(proxies.map(({ clientCount }) => clientCount)),
    shards: shards.toSorted((a, b) => a.id - b.id),
  };
}

// A partial total would look like data loss while a master is down.
function sumIfKnown(values: readonly (number | null)[]): number | null {
  return values.includes(null) ? null : sum(values);
}
