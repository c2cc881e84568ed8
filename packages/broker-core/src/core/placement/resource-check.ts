// The failure of host F can be tolerated if every shard on it has a survivor, and every proxy is guaranteed a replacement
// in any failover order. A proxy whose survivor is on host S needs a free proxy on neither F nor S. With m proxies on
// F, the others take at most m - 1 of those, so a replacement is guaranteed if
//
//     m <= free proxies on neither F nor S
//
// Checking this takes one pass over the proxies and one over the shards.
// Other clusters are repaired by server: each shard on F needs a free one on a host that it does not use yet.

import type { HostRisk, ResourceCheck, StoredCluster } from '@undermoon/broker-api';
import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { findMatching, getOrCreate } from '@undermoon/runtime';
import { isAllocatable, listFreeServers } from './proxy-pool.ts';
import { fitsChunk } from '../state/chunks.ts';
import type { ApplyContext } from '../state/command.ts';
import { isDown } from '../state/failure-reports.ts';
import { compareText, type StoreState } from '../state/model.ts';

/** Lists, per cluster, the hosts whose failure would lose data or leave a proxy without a replacement. */
export function checkResources(state: StoreState, context: ApplyContext): ResourceCheck {
  const risks = new RiskList();
  const members = groupProxiesByHost(state, context, risks);
  // In ordered mode a failed proxy is restarted rather than replaced.
  if (!state.enableOrderedProxy) {
    for (const cluster of state.clusters.values()) {
      if (cluster.layout !== 'shards') continue;
      for (const host of listIrreplaceableHosts(state, cluster))
        risks.add(cluster.name, host, 'NO_REPLACEMENT');
    }
    const free = freeByHost(state);
    const freeTotal = [...free.values()].reduce((sum, count) => sum + count, 0);
    for (const [host, bySurvivor] of members) {
      const needed = [...bySurvivor.values()].reduce((sum, group) => sum + group.count, 0);
      const elsewhere = freeTotal - (free.get(host) ?? 0);
      for (const [survivorHost, group] of bySurvivor) {
        if (needed <= elsewhere - (free.get(survivorHost) ?? 0)) continue;
        for (const name of group.clusters) risks.add(name, host, 'NO_REPLACEMENT');
      }
    }
  }
  return risks.toCheck();
}

/** Lists the hosts whose shards cannot all be matched with free servers elsewhere. */
function listIrreplaceableHosts(state: StoreState, cluster: StoredCluster): string[] {
  const free = listFreeServers(state, cluster).filter(({ proxy }) => !state.failures.has(proxy));
  const hostLists = cluster.shards.map(({ servers }) => servers.map(({ host }) => host));
  return [...new Set(hostLists.flat())].filter((failed) => {
    const lost = hostLists.filter((own) => own.includes(failed));
    return findMatching(lost, free, (own, { host }) => !own.includes(host)).length < lost.length;
  });
}

interface ProxyGroup {
  count: number;
  readonly clusters: Set<ClusterName>;
}

/** Groups each host's proxies by their survivor's host. Those without a survivor are added to `risks`. */
function groupProxiesByHost(
  state: StoreState,
  context: ApplyContext,
  risks: RiskList,
): ReadonlyMap<string, ReadonlyMap<string, ProxyGroup>> {
  const members = new Map<string, Map<string, ProxyGroup>>();
  for (const [name, { layout, shards }] of state.clusters) {
    const counted = new Set<NodeAddress>();
    for (const { servers } of shards) {
      const up = servers.filter(({ proxy }) => !isDown(state, proxy, context));
      for (const { proxy, host } of servers) {
        const survivor = up.find((each) => each.host !== host);
        if (survivor === undefined) risks.add(name, host, 'LAST_COPY');
        else if (layout === 'chunks' && !counted.has(proxy)) {
          counted.add(proxy);
          const bySurvivor = getOrCreate(members, host, () => new Map<string, ProxyGroup>());
          const group = getOrCreate(bySurvivor, survivor.host, () => ({
            count: 0,
            clusters: new Set(),
          }));
          group.count++;
          group.clusters.add(name);
        }
      }
    }
  }
  return members;
}

function freeByHost(state: StoreState): ReadonlyMap<string, number> {
  const free = new Map<string, number>();
  for (const proxy of state.proxies.values()) {
    if (isAllocatable(state, proxy) && fitsChunk(proxy))
      free.set(proxy.host, (free.get(proxy.host) ?? 0) + 1);
  }
  return free;
}

class RiskList {
  readonly #byCluster = new Map<ClusterName, Map<string, HostRisk['reason']>>();

  // Data loss takes precedence over a missing replacement.
  add(name: ClusterName, host: string, reason: HostRisk['reason']): void {
    const hosts = getOrCreate(this.#byCluster, name, () => new Map<string, HostRisk['reason']>());
    if (reason === 'LAST_COPY' || !hosts.has(host)) hosts.set(host, reason);
  }

  toCheck(): ResourceCheck {
    const clusters = [...this.#byCluster]
      .toSorted(([left], [right]) => compareText(left, right))
      .map(([name, hosts]) => ({
        name,
        hosts: [...hosts]
          .toSorted(([left], [right]) => compareText(left, right))
          .map(([host, reason]) => ({ host, reason })),
      }));
    const hosts = new Set(clusters.flatMap((cluster) => cluster.hosts.map(({ host }) => host)));
    return { hostsCannotFail: [...hosts].toSorted(), clusters };
  }
}
