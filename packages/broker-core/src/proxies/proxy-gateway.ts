import type { LinkTarget, NodeAddress } from '@undermoon/cluster-meta';
import type { Clock } from '@undermoon/runtime';
import { checkAcks, checkSetting, fetchIndexes } from './check-servers.ts';
import { checkLinks } from './check-links.ts';
import { eraseServer, fetchExistingData, fetchRunIds } from './existing-data.ts';
import { fetchProxyEpoch } from './fetch-epoch.ts';
import { fetchMemory } from './fetch-memory.ts';
import { fetchRoles } from './fetch-roles.ts';
import { fetchServers } from './fetch-servers.ts';
import { fetchStatus } from './fetch-status.ts';
import { fetchUsersInfo } from './fetch-users.ts';
import type { ProxyAccess } from './proxy-command.ts';
import { relayKeys, relayStatus } from './relay-status.ts';
import { requestCancel } from './request-cancel.ts';
import { fetchSlotStats, type FetchSlotStats } from './sample-cluster.ts';
import { lacksPrefixes, requestPrefixStep } from './prefix-steps.ts';

/** A request whose last parameter, the `ProxyAccess`, is already bound. */
type WithAccess<Request> = Request extends (...args: [...infer Args, ProxyAccess]) => infer Result
  ? (...args: Args) => Result
  : never;

/** Every request that the broker sends to proxies. None of them rejects; each function describes its failures. */
export interface ProxyGateway {
  readonly fetchEpoch: (proxy: NodeAddress) => ReturnType<typeof fetchProxyEpoch>;
  readonly fetchStatus: WithAccess<typeof fetchStatus>;
  readonly fetchRoles: WithAccess<typeof fetchRoles>;
  readonly fetchUsersInfo: WithAccess<typeof fetchUsersInfo>;
  readonly fetchMemory: WithAccess<typeof fetchMemory>;
  readonly fetchServers: WithAccess<typeof fetchServers>;
  readonly fetchExistingData: WithAccess<typeof fetchExistingData>;
  readonly fetchRunIds: WithAccess<typeof fetchRunIds>;
  readonly checkAcks: WithAccess<typeof checkAcks>;
  readonly checkSetting: WithAccess<typeof checkSetting>;
  readonly fetchIndexes: WithAccess<typeof fetchIndexes>;
  readonly eraseServer: WithAccess<typeof eraseServer>;
  readonly fetchSlotStats: FetchSlotStats;
  readonly relayStatus: WithAccess<typeof relayStatus>;
  readonly relayKeys: WithAccess<typeof relayKeys>;
  readonly checkLinks: (
    proxy: NodeAddress,
    targets: readonly LinkTarget[],
    clock: Clock,
  ) => ReturnType<typeof checkLinks>;
  readonly lacksPrefixes: WithAccess<typeof lacksPrefixes>;
  readonly requestPrefixStep: WithAccess<typeof requestPrefixStep>;
  readonly requestCancel: WithAccess<typeof requestCancel>;
}

/** Creates a gateway that opens a connection for each request. */
export function createProxyGateway(access: ProxyAccess): ProxyGateway {
  return {
    fetchEpoch: (proxy) => fetchProxyEpoch(proxy, access),
    fetchStatus: (proxy) => fetchStatus(proxy, access),
    fetchRoles: (proxy) => fetchRoles(proxy, access),
    fetchUsersInfo: (proxy) => fetchUsersInfo(proxy, access),
    fetchMemory: (proxy) => fetchMemory(proxy, access),
    fetchServers: (proxy, nodes) => fetchServers(proxy, nodes, access),
    fetchExistingData: (proxy, servers) => fetchExistingData(proxy, servers, access),
    fetchRunIds: (proxy, servers) => fetchRunIds(proxy, servers, access),
    checkAcks: (proxy, servers) => checkAcks(proxy, servers, access),
    checkSetting: (proxy, setting, servers) => checkSetting(proxy, setting, servers, access),
    fetchIndexes: (proxy, servers) => fetchIndexes(proxy, servers, access),
    eraseServer: (proxy, server) => eraseServer(proxy, server, access),
    fetchSlotStats: (proxy, args) => fetchSlotStats(proxy, args, access),
    relayStatus: (proxy) => relayStatus(proxy, access),
    relayKeys: (proxy, cluster, command) => relayKeys(proxy, cluster, command, access),
    checkLinks: (proxy, targets, clock) => checkLinks(proxy, targets, access, clock),
    lacksPrefixes: (proxy) => lacksPrefixes(proxy, access),
    requestPrefixStep: (proxy, step) => requestPrefixStep(proxy, step, access),
    requestCancel: (task) => requestCancel(task, access),
  };
}
