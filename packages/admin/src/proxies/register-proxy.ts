import { BrokerClientError, type StoredProxy } from '@undermoon/broker-api/client';
import { PROXY_SERVERS_MAX } from '@undermoon/broker-api/internal';
import { getAddressHost, parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';

import {
  invalidArgument,
  runOperation,
  toAddress,
  toClusterName,
  type ProxyOptions,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { type NodeProbe, withProbe } from '../node-probe.ts';
import { findConnectivityProblems } from './check-connectivity.ts';

/** Options of `registerProxy`. For a proxy that is already registered, omitted values are kept. */
export interface RegisterProxyOptions extends ProxyOptions {
  /** The addresses of its 1 to 64 Redis servers. Required for a new proxy. Those that are in shards must stay. */
  readonly redis?: readonly string[] | undefined;
  /** Assigns it to this cluster, unless it already belongs to one. Default: any cluster may take it, and until then it serves no clients. */
  readonly cluster?: string | undefined;
  /** Its failure domain. Default: the host of `address`. */
  readonly host?: string | undefined;
  readonly zone?: string | undefined;
  /** Its share of the slots, from 1 to 1000. Default: 100. */
  readonly weight?: number | undefined;
  /** Its position, for a broker that places proxies by index. */
  readonly index?: number | undefined;
  /** Its `replica_address` setting. */
  readonly replicaAddress?: string | undefined;
  /** Where Prometheus reaches its `metrics_address`. Default: what the proxy reports, if it is running. */
  readonly metricsAddress?: string | undefined;
  /** Registers it even if it is down, its links are broken or its clock is wrong. Default: false. */
  readonly skipCheck?: boolean | undefined;
  /** Deletes the data that keeps any of its servers from being used, once and immediately. Default: false. */
  readonly erase?: boolean | undefined;
}

const REGISTER_OPTIONS = [
  'address',
  'redis',
  'cluster',
  'host',
  'zone',
  'weight',
  'index',
  'replicaAddress',
  'metricsAddress',
  'skipCheck',
  'erase',
] as const;

/** The result of `registerProxy`. */
export interface RegisteredProxy {
  readonly proxy: StoredProxy;
  readonly wasKnown: boolean;
  readonly wasFailed: boolean;
  /** The proxy replied to this process. */
  readonly isReachable: boolean;
}

/**
 * Registers a proxy, or clears the failure marks of a registered one. If it is new or failed, or its servers change, the
 * broker and up to eight other proxies must be able to connect to its ports and servers, and it to theirs.
 * @throws AdminError REFUSED for what the broker would silently ignore: a change of the host or
 * index, or a Redis server that belongs to another proxy; and for a broken link, or a clock that is 30 s off
 * @throws BrokerClientError SERVER_NOT_EMPTY if a new server has data of unknown origin, or `erase` fails
 */
export function registerProxy(options: RegisterProxyOptions): Promise<RegisteredProxy> {
  return runOperation(options, REGISTER_OPTIONS, async ({ broker, access, signal }) => {
    const address = toAddress(options.address);
    const servers = options.redis && parseServers(options.redis);
    const replica =
      options.replicaAddress === undefined
        ? undefined
        : toAddress(options.replicaAddress, 'replicaAddress');
    const metrics =
      options.metricsAddress === undefined
        ? undefined
        : toAddress(options.metricsAddress, 'metricsAddress');
    const store = await broker.topology();
    const { proxies, failedProxies } = store;
    const existing = proxies.get(address);
    if (existing !== undefined) checkUnchanged(existing, options);
    const nodes = servers ?? existing?.nodeAddresses;
    if (nodes === undefined) {
      const message = `redis: required, because proxy ${address} is not registered yet`;
      throw new AdminError('INVALID_ARGUMENT', message);
    }
    for (const proxy of proxies.values()) checkDisjoint(proxy, address, nodes);
    const isInUse = existing?.nodeAddresses.join() === nodes.join() && !failedProxies.has(address);
    if (!isInUse && options.skipCheck !== true) {
      const replicaAddress = replica ?? existing?.replicaAddress ?? null;
      const newcomer = { address, nodes, replicaAddress };
      const problems = await findConnectivityProblems(broker, store, newcomer, signal);
      if (problems.length > 0) throw createCheckFailure(address, problems);
    }
    const isReachable = await withProbe(
      address,
      { ...access.proxies, credentials: null },
      (probe) => probe.isReachable(),
    );
    const metricsAddress =
      metrics ??
      (isReachable ? await withProbe(address, access.proxies, fetchMetricsAddress) : undefined);
    await broker
      .addProxy({
        proxyAddress: address,
        nodes,
        host: options.host ?? existing?.host ?? getAddressHost(address),
        index: options.index ?? existing?.index,
        zone: options.zone ?? existing?.zone ?? undefined,
        weight: options.weight ?? existing?.weight,
        replicaAddress: replica ?? existing?.replicaAddress ?? undefined,
        metricsAddress,
        cluster: options.cluster === undefined ? undefined : toClusterName(options.cluster),
        erase: options.erase,
      })
      .catch(ignoreAlreadyExists);
    const proxy = (await broker.topology()).proxies.get(address);
    if (proxy === undefined)
      throw new AdminError('REFUSED', `proxy ${address} was removed concurrently`);
    if (proxy.nodeAddresses.join() !== nodes.join()) {
      throw createConflict(proxy, `with the Redis servers ${proxy.nodeAddresses.join(' ')}`);
    }
    return {
      proxy,
      wasKnown: existing !== undefined,
      wasFailed: failedProxies.has(address),
      isReachable,
    };
  });
}

/**
 * Makes a proxy a spare of `cluster`, which need not exist yet, or with `null`, releases it for any cluster. It
 * disconnects the clients of its former cluster. Set `force` to declare that none of them has its address any more.
 * @throws AdminError REFUSED if one of its servers is in a shard of another cluster, or without `force`, if that
 * cluster has its `default` user on, whose login any cluster accepts
 */
export function assignProxy(
  options: ProxyOptions & { readonly cluster: string | null; readonly force?: boolean },
): Promise<void> {
  return runOperation(options, ['address', 'cluster', 'force'], async ({ broker }) => {
    const address = toAddress(options.address);
    const cluster = options.cluster === null ? null : toClusterName(options.cluster);
    const proxy = (await broker.topology()).proxies.get(address) ?? null;
    const query = { isForced: options.force === true };
    await broker
      .call('assignProxy', { params: { address }, query, body: { cluster } })
      .catch((error: unknown) => explainInUse(error, address, proxy));
  });
}

/**
 * Unregisters a proxy whose servers are in no shard. The proxy and its Redis servers keep running.
 * @returns The registration that was removed, or `null` if it was not visible beforehand.
 * @throws AdminError REFUSED if one of its servers is in a shard
 */
export function removeProxy(options: ProxyOptions): Promise<StoredProxy | null> {
  return runOperation(options, ['address'], async ({ broker }) => {
    const address = toAddress(options.address);
    const proxy = (await broker.topology()).proxies.get(address) ?? null;
    await broker
      .removeProxy(address)
      .catch((error: unknown) => explainInUse(error, address, proxy));
    return proxy;
  });
}

function explainInUse(error: unknown, address: NodeAddress, proxy: StoredProxy | null): never {
  if (error instanceof BrokerClientError && error.code === 'SHARED_LOGIN')
    throw new AdminError('REFUSED', error.explanation ?? error.message, { cause: error });
  if (!(error instanceof BrokerClientError && error.code === 'IN_USE')) throw error;
  throw new AdminError(
    'REFUSED',
    `proxy ${address} is in use by cluster ${proxy?.cluster}. Free it with "undermoon cluster scale" or "delete", ` +
      `or stop the proxy and run "undermoon proxy failover ${address}", so that a spare replaces it`,
    { cause: error },
  );
}

/** Returns `null` if the proxy serves no metrics, and `undefined` if it does not say. */
async function fetchMetricsAddress(probe: NodeProbe): Promise<NodeAddress | null | undefined> {
  const report = await probe.queryReport();
  return report === null ? undefined : (report.metricsAddress ?? null);
}

function parseServers(addresses: readonly string[]): NodeAddress[] {
  const servers = [...new Set(addresses.flatMap((text) => parseNodeAddress(text) ?? []))];
  const { length } = servers;
  if (length === addresses.length && length > 0 && length <= PROXY_SERVERS_MAX) return servers;
  const expected = `1 to ${PROXY_SERVERS_MAX} different addresses host:port`;
  throw invalidArgument('redis', expected, addresses.join());
}

function checkUnchanged(existing: StoredProxy, { host, index }: RegisterProxyOptions): void {
  const differing = [
    host !== undefined && host !== existing.host ? `on host ${existing.host}` : null,
    index !== undefined && index !== existing.index ? `at index ${existing.index}` : null,
  ].filter((text) => text !== null);
  if (differing.length > 0) throw createConflict(existing, differing.join(' and '));
}

function createCheckFailure(address: NodeAddress, problems: readonly string[]): AdminError {
  const list = problems.map((problem) => `\n  * ${problem}`).join('');
  return new AdminError(
    'REFUSED',
    `proxy ${address} is not ready, so nothing was changed:${list}\nStart it and its Redis servers, and check the addresses, firewalls and clocks. To register it anyway, pass --skip-check`,
  );
}

function createConflict({ proxyAddress }: StoredProxy, difference: string): AdminError {
  return new AdminError(
    'REFUSED',
    `proxy ${proxyAddress} is already registered ${difference}. To change this, first run "undermoon proxy remove ${proxyAddress}"`,
  );
}

function checkDisjoint(
  { proxyAddress, nodeAddresses }: StoredProxy,
  address: NodeAddress,
  redis: readonly NodeAddress[],
): void {
  if (proxyAddress === address) return;
  const shared = nodeAddresses.find((node) => redis.includes(node));
  if (shared === undefined) return;
  throw new AdminError(
    'REFUSED',
    `Redis server ${shared} already belongs to proxy ${proxyAddress}`,
  );
}

// The broker replies with this error for a registered proxy, but applies the request.
function ignoreAlreadyExists(error: unknown): void {
  if (!(error instanceof BrokerClientError && error.code === 'ALREADY_EXISTED')) throw error;
}
