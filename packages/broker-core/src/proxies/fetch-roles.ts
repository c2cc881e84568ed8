import {
  parseNodeSlots,
  type BackendInfo,
  type NodeAddress,
  type NodeSlotsReply,
} from '@undermoon/cluster-meta';
import type { ReportedRoles, ReportedServer, RoleReport } from '../core/state/reported-roles.ts';
import { mapInBatches, sendProxyCommand, type ProxyAccess } from './proxy-command.ts';
import { fetchBackends } from './fetch-status.ts';
import { fetchProxyEpoch } from './fetch-epoch.ts';
import { fetchUsers } from './fetch-users.ts';

/** Kept short because many proxies may be down when a broker starts. A live proxy accepts connections much faster. */
const CONNECT_TIMEOUT_MS = 200;

/** Fetches a proxy's epoch, its users, and the roles and slots of its Redis servers, or `null` without a reply. */
export async function fetchRoles(
  proxy: NodeAddress,
  access: ProxyAccess = {},
): Promise<ReportedRoles | null> {
  const epoch = await fetchProxyEpoch(proxy, access, CONNECT_TIMEOUT_MS);
  if (epoch === null) return null;
  const [backends, slots, users] = await Promise.all([
    fetchBackends(proxy, access),
    sendProxyCommand(proxy, ['UMCTL', 'NODESLOTS'], access),
    fetchUsers(proxy, access),
  ]);
  // undermoon 0.6.2 does not know NODESLOTS, so an error reply only leaves the slots unknown.
  if (backends === null || users === null || (!slots.ok && slots.code !== 'ERROR_REPLY'))
    return null;
  const served = slots.ok ? parseNodeSlots(slots.value) : null;
  return {
    epoch,
    cluster: backends.find(({ clusterName }) => clusterName !== null)?.clusterName ?? null,
    clusterId: backends.find(({ clusterId }) => clusterId)?.clusterId,
    ...(served?.assignedTo && { assignedTo: served.assignedTo }),
    moves: served?.moves ?? [],
    servers: backends.map((backend) => toReportedServer(backend, served?.nodes ?? null)),
    config: served?.config ?? null,
    ...(users === undefined ? {} : { users }),
  };
}

/** Queries each proxy once. Proxies whose turn has not come within `timeoutMs` count as unreachable. */
export async function collectRoleReports(
  proxies: Iterable<NodeAddress>,
  fetchOne: (proxy: NodeAddress) => Promise<ReportedRoles | null>,
  timeoutMs: number,
): Promise<readonly RoleReport[]> {
  const endAt = performance.now() + timeoutMs;
  const addresses = [...new Set(proxies)];
  const results = await mapInBatches(addresses, async (proxy) =>
    performance.now() < endAt ? fetchOne(proxy) : null,
  );
  return addresses.map((proxy, index) => ({
    proxy,
    metadata: results[index] ?? null,
    isNew: false,
  }));
}

function toReportedServer(
  { nodeAddress: node, role, peers, shard, status }: BackendInfo,
  served: NodeSlotsReply['nodes'] | null,
): ReportedServer {
  const isManaged = status !== null && status.mode !== 'unmanaged';
  const slots = served === null ? null : (served.get(node) ?? []);
  return { node, role, isManaged, peers, shard, slots };
}
