import { runAbortable, type AdminOptions } from '../context.ts';

/**
 * `reported`: coordinators cannot reach the proxy. `failed`: it was failed over, and is not used
 * until it has been healthy for a while or is registered again.
 */
export type ProxyState = 'ok' | 'reported' | 'drained' | 'failed';

/** A registered proxy. */
export interface ProxyInfo {
  readonly address: string;
  readonly replicaAddress: string | null;
  readonly redis: readonly string[];
  readonly host: string;
  readonly zone: string | null;
  readonly weight: number;
  readonly index: number;
  /** `null` for a spare proxy. */
  readonly cluster: string | null;
  readonly state: ProxyState;
}

/** Lists the registered proxies, ordered by address. */
export function listProxies(options: AdminOptions): Promise<ProxyInfo[]> {
  return runAbortable(options, [], async ({ broker }) => {
    const [store, reported] = await Promise.all([broker.topology(), broker.failures()]);
    return [...store.proxies.values()]
      .toSorted((a, b) => a.proxyAddress.localeCompare(b.proxyAddress, 'en', { numeric: true }))
      .map((proxy) => {
        const { proxyAddress: address, nodeAddresses: redis, replicaAddress } = proxy;
        const { host, zone, weight, index, cluster } = proxy;
        let state: ProxyState = proxy.isDrained ? 'drained' : 'ok';
        if (reported.includes(address)) state = 'reported';
        if (store.failedProxies.has(address)) state = 'failed';
        return { address, replicaAddress, redis, host, zone, weight, index, cluster, state };
      });
  });
}
