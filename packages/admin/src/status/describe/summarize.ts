import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';

import { listErrorRates } from '../judge/client-traffic.ts';
import { getShardService, type Service } from '../judge/service.ts';
import { listServers, listShards } from '../judge/shards.ts';
import type { ProxyStatus, ShapeInfo } from '../snapshot.ts';
import { listFreeServers } from '../judge/spares.ts';
import { sum, toTraffic, type ProxyRates } from '../collect/rates.ts';
import type { ClusterSummary, ShardView } from '../view.ts';
import { createKeyCounter } from './served-keys.ts';

/** Arranges the servers of a cluster's proxies by shard, and adds up their figures. */
export function summarizeCluster(
  name: ClusterName,
  shape: ShapeInfo | null,
  proxies: readonly ProxyStatus[],
  getRates: (proxy: NodeAddress) => ProxyRates | null | undefined,
  service?: Service,
): ClusterSummary {
  const measured = service?.clusters.find(({ cluster }) => cluster === name);
  const countKeys = createKeyCounter(proxies);
  const shards = listShards(proxies).map((shard): ShardView => {
    const { id, master, replicas } = shard;
    const rates = listServers(shard).map(({ proxy, address }) =>
      getRates(proxy)?.servers.get(address),
    );
    return {
      id,
      master: { ...master, keyCount: countKeys(master) },
      replicas,
      service: getShardService(measured, id),
      traffic: toTraffic(rates),
    };
  });
  const masters = shards.map(({ master }) => master);
  const commands = new Map<string, number>();
  for (const [command, rate] of proxies.flatMap(({ address }) => getRates(address)?.commands ?? []))
    if (rate > 0) commands.set(command, (commands.get(command) ?? 0) + rate);
  return {
    name,
    shape: shape && {
      layout: shape.layout,
      replicas: shape.replicas,
      plannedShardCount: shape.plannedShardCount,
    },
    freeServers: listFreeServers(proxies).map(({ node }) => node.address),
    traffic: toTraffic(proxies.map(({ address }) => getRates(address)?.clients)),
    commands: [...commands]
      .toSorted((a, b) => b[1] - a[1])
      .map(([command, perSecond]) => ({ name: command, perSecond })),
    errors: listErrorRates(proxies),
    memoryBytes: sumIfKnown(masters.map(({ memoryBytes }) => memoryBytes)),
    keyCount: sumIfKnown(masters.map(({ keyCount }) => keyCount)),
    clientCount: sum(proxies.map(({ clientCount }) => clientCount)),
    shards,
  };
}

// A partial total would look like data loss while a master is down.
function sumIfKnown(values: readonly (number | null)[]): number | null {
  return values.includes(null) ? null : sum(values);
}
