import type { ScrapeTarget } from '@undermoon/broker-api';
import { getAddressHost, joinHostPort } from '@undermoon/cluster-meta';
import type { StoreState } from './model.ts';

/**
 * Lists the metrics ports of all proxies. Failed ones stay listed, so that Prometheus reports them as down.
 * @param port The port to assume for a proxy that has no metrics address.
 */
export function listScrapeTargets(state: StoreState, port: number | undefined): ScrapeTarget[] {
  return [...state.proxies.values()].flatMap((proxy) => {
    const { proxyAddress, cluster, host, zone } = proxy;
    const assumed =
      port === undefined ? null : joinHostPort(getAddressHost(proxyAddress), `${port}`);
    const target = proxy.metricsAddress ?? assumed;
    if (target === null) return [];
    const use = cluster === null ? 'spare' : 'member';
    const labels = {
      __meta_undermoon_proxy: proxyAddress,
      __meta_undermoon_cluster: cluster ?? '',
      __meta_undermoon_host: host,
      __meta_undermoon_zone: zone ?? '',
      __meta_undermoon_state: state.failedProxies.has(proxyAddress) ? 'failed' : use,
    };
    return [{ targets: [target], labels }];
  });
}
