import { getOwner, mayServe } from '@undermoon/broker-api/internal';

import { runAbortable, type AdminOptions } from '../context.ts';

/**
 * `unusable`: it runs, but accepts no clients or recently did not. `reported`: coordinators cannot reach the proxy. `failed`: it was failed over, and is not used
 * until it has been healthy for a while or is registered again.
 */
export type ProxyState = 'ok' | 'unusable' | 'reported' | 'drained' | 'failed';

/** A registered proxy. */
export interface ProxyInfo {
  readonly address: string;
  readonly replicaAddress: string | null;
  readonly redis: readonly string[];
  /** The servers of a cluster's proxy that are in no shard. */
  readonly freeServers: readonly string[];
  readonly host: string;
  readonly zone: string | null;
  readonly weight: number;
  readonly index: number;
  /** `null` for a spare proxy. */
  readonly cluster: string | null;
  /** The cluster that a spare serves and is reserved for. Absent for a member or an unassigned spare. */
  readonly assignedTo?: string | undefined;
  readonly state: ProxyState;
}

/** Lists the registered proxies, ordered by address. */
export function listProxies(options: AdminOptions): Promise<ProxyInfo[]> {
  return runAbortable(options, [], async ({ broker }) => {
    const [store, reported] = await Promise.all([broker.topology(), broker.failures()]);
    const shards = [...store.clusters.values()].flatMap((cluster) => cluster.shards);
    const used = new Set(shards.flatMap(({ servers }) => servers.map(({ address }) => address)));
    return [...store.proxies.values()]
      .toSorted((a, b) => a.proxyAddress.localeCompare(b.proxyAddress, 'en', { numeric: true }))
      .map((proxy) => {
        const { proxyAddress: address, nodeAddresses: redis, replicaAddress } = proxy;
        const { host, zone, weight, index, cluster } = proxy;
        let state: ProxyState = proxy.isDrained ? 'drained' : 'ok';
        if ((proxy.clientOutage?.phase ?? 'over') !== 'over') state = 'unusable';
        if (reported.includes(address)) state = 'reported';
        if (store.failedProxies.has(address)) state = 'failed';
        const freeServers = cluster === null ? [] : redis.filter((server) => !used.has(server));
        return {
          address,
          replicaAddress,
          redis,
          freeServers,
          host,
          zone,
          weight,
          index,
          cluster,
          assignedTo: proxy.assignedTo,
          state,
        };
      });
  });
}

/**
 * Returns a warning if an action would leave no spare, or else an empty list. `proxies` are the spares that it uses or
 * removes, and the members that it replaces. Only the broker is asked, so a spare that does not fit counts too.
 */
export function warnOfLastSpare(
  options: AdminOptions & { readonly proxies: readonly string[] },
): Promise<string[]> {
  return runAbortable(options, ['proxies'], async ({ broker }) => {
    const { proxies, failedProxies, failures, enableOrderedProxy } = await broker.topology();
    const usable = [...proxies.values()].filter(
      ({ proxyAddress: address, cluster, isDrained }) =>
        cluster !== null || !(isDrained || failedProxies.has(address) || failures.has(address)),
    );
    const taken = usable.filter(({ proxyAddress }) => options.proxies.includes(proxyAddress));
    const owners = taken.map(getOwner);
    const spares = usable.filter(
      (proxy) =>
        proxy.cluster === null && owners.some((name) => name === null || mayServe(proxy, name)),
    );
    if (enableOrderedProxy || spares.length === 0 || taken.length < spares.length) return [];
    return [
      'This takes the last spare. Until you add one, a host failure leaves shards with fewer replicas.',
    ];
  });
}
