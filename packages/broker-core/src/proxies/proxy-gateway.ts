import type { LinkTarget, MigrationTask, NodeAddress } from '@undermoon/cluster-meta';
import type { Clock } from '@undermoon/runtime';
import { checkAcks } from './check-acks.ts';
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

/** Every request that the broker sends to proxies. None of them rejects; each function describes its failures. */
export interface ProxyGateway {
  readonly fetchEpoch: (proxy: NodeAddress) => ReturnType<typeof fetchProxyEpoch>;
  readonly fetchStatus: (proxy: NodeAddress) => ReturnType<typeof fetchStatus>;
  readonly fetchRoles: (proxy: NodeAddress) => ReturnType<typeof fetchRoles>;
  readonly fetchUsersInfo: (proxy: NodeAddress) => ReturnType<typeof fetchUsersInfo>;
  readonly fetchMemory: (proxy: NodeAddress) => ReturnType<typeof fetchMemory>;
  readonly fetchServers: (
    proxy: NodeAddress,
    nodes: readonly NodeAddress[],
  ) => ReturnType<typeof fetchServers>;
  readonly fetchExistingData: (
    proxy: NodeAddress,
    servers: readonly NodeAddress[],
  ) => ReturnType<typeof fetchExistingData>;
  readonly fetchRunIds: (
    proxy: NodeAddress,
    servers: readonly NodeAddress[],
  ) => ReturnType<typeof fetchRunIds>;
  readonly checkAcks: (
    proxy: NodeAddress,
    servers: readonly NodeAddress[],
  ) => ReturnType<typeof checkAcks>;
  readonly eraseServer: (proxy: NodeAddress, server: NodeAddress) => ReturnType<typeof eraseServer>;
  readonly fetchSlotStats: FetchSlotStats;
  readonly relayStatus: (proxy: NodeAddress) => ReturnType<typeof relayStatus>;
  readonly relayKeys: (
    proxy: NodeAddress,
    cluster: string,
    command: readonly string[],
  ) => ReturnType<typeof relayKeys>;
  readonly checkLinks: (
    proxy: NodeAddress,
    targets: readonly LinkTarget[],
    clock: Clock,
  ) => ReturnType<typeof checkLinks>;
  readonly requestCancel: (task: MigrationTask) => ReturnType<typeof requestCancel>;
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
    eraseServer: (proxy, server) => eraseServer(proxy, server, access),
    fetchSlotStats: (proxy, args) => fetchSlotStats(proxy, args, access),
    relayStatus: (proxy) => relayStatus(proxy, access),
    relayKeys: (proxy, cluster, command) => relayKeys(proxy, cluster, command, access),
    checkLinks: (proxy, targets, clock) => checkLinks(proxy, targets, access, clock),
    requestCancel: (task) => requestCancel(task, access),
  };
}
