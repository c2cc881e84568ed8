import type { HostRisk, ResourceCheck } from '@undermoon/broker-api';
import { listIrreplaceableHosts } from '@undermoon/broker-api/internal';
import { groupBy } from '@undermoon/runtime';
import { listFreeServers } from './proxy-pool.ts';
import type { ApplyContext } from '../state/command.ts';
import { isDown } from '../state/failure-reports.ts';
import { compareText, type StoreState } from '../state/model.ts';

/** Lists, per cluster, the hosts whose failure would lose data or leave a shard without a replacement server. */
export function checkResources(state: StoreState, context: ApplyContext): ResourceCheck {
  const irreplaceable = groupBy(predictRepairs(state), ({ cluster }) => cluster);
  const clusters = [...state.clusters.values()].flatMap(({ name, shards }) => {
    const reasons = new Map<string, HostRisk['reason']>();
    for (const { host } of irreplaceable.get(name) ?? []) reasons.set(host, 'NO_REPLACEMENT');
    for (const { servers } of shards) {
      const up = servers.filter(({ proxy }) => !isDown(state, proxy, context));
      for (const { host } of servers)
        if (up.every((each) => each.host === host)) reasons.set(host, 'LAST_COPY');
    }
    const hosts = Array.from(reasons, ([host, reason]) => ({ host, reason }));
    hosts.sort((a, b) => compareText(a.host, b.host));
    return hosts.length === 0 ? [] : { name, hosts };
  });
  clusters.sort((a, b) => compareText(a.name, b.name));
  const hosts = new Set(clusters.flatMap((cluster) => cluster.hosts.map(({ host }) => host)));
  return { hostsCannotFail: [...hosts].toSorted(), clusters };
}

function predictRepairs(state: StoreState): ReturnType<typeof listIrreplaceableHosts> {
  // In ordered mode a failed proxy is restarted rather than replaced.
  if (state.enableOrderedProxy) return [];
  const clusters = [...state.clusters.values()].filter(({ replicas }) => replicas > 0);
  const replicated = clusters.flatMap(({ name, layout, shards }) =>
    shards.map(({ servers }) => ({ cluster: name, layout, servers })),
  );
  const free = listFreeServers(state, clusters)
    .filter(({ proxy }) => !state.failures.has(proxy))
    .map(({ proxy, host }) => ({
      proxy,
      host,
      cluster: state.proxies.get(proxy)?.cluster ?? null,
      assignedTo: state.proxies.get(proxy)?.assignedTo,
    }));
  // As in 0.6.2, the answer depends only on the metadata, which has neither versions nor memory sizes.
  return listIrreplaceableHosts(replicated, free, () => true);
}
