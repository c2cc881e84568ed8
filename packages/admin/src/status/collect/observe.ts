import {
  parseServerUsage,
  type BackendInfo,
  type NodeAddress,
  type ProxyReport,
  type ServerState,
  type ServerUsage,
} from '@undermoon/cluster-meta';

import type { ClusterAccess } from '../../cluster-access.ts';
import { withProbe, type NodeProbe } from '../../node-probe.ts';
import { fetchLegacyReport, type LegacyReport } from './legacy-report.ts';
import { parseReplication } from './server-info.ts';
import type { NodeStatus, ProxyStatus } from '../snapshot.ts';

/** The outcome of one poll of a proxy. */
export interface Observation extends Pick<
  ProxyStatus,
  'epoch' | 'coveredSlots' | 'requiresAuth' | 'tlsProblem'
> {
  /** `null` if the proxy did not reply, or runs undermoon 0.6. */
  readonly report: ProxyReport | null;
  /** Present if the proxy runs undermoon 0.6. */
  readonly legacyReport?: LegacyReport;
  /** The Redis servers that the proxy lists. Those of undermoon 0.6 have no state. */
  readonly servers: ReadonlyMap<NodeAddress, ServerState | null>;
  /** Checked only for a failed proxy. */
  readonly isClusterPortUp?: boolean;
  /** The Redis servers that were queried directly, because the proxy has no figures for them. */
  readonly queriedServers?: ReadonlyMap<NodeAddress, DirectObservation>;
}

/** The outcome of querying a Redis server directly. */
interface DirectObservation extends Pick<
  NodeStatus,
  'replication' | 'requiresAuth' | 'tlsProblem'
> {
  readonly isAtMaxClients: boolean;
  readonly usage: ServerUsage | null;
}

/** The observation of a proxy that does not reply. */
export const NO_REPLY: Observation = {
  epoch: null,
  coveredSlots: null,
  requiresAuth: false,
  tlsProblem: null,
  report: null,
  servers: new Map(),
};

/** Polls a proxy. This takes one command, unless the proxy lacks `UMCTL REPORT`. */
export async function observeProxy(probe: NodeProbe): Promise<Observation> {
  const report = await probe.queryReport();
  if (report !== null) return toObservation(report);
  const { failure, requiresAuth, tlsProblem } = probe;
  const mayBeLegacy = failure === null && !requiresAuth && tlsProblem === null;
  const legacyReport = mayBeLegacy ? await fetchLegacyReport(probe) : null;
  if (legacyReport === null) return { ...NO_REPLY, requiresAuth, tlsProblem };
  const { epoch, coveredSlots, backends } = legacyReport;
  const servers = new Map(backends.map((backend) => [backend.nodeAddress, toServerState(backend)]));
  return { ...NO_REPLY, epoch, coveredSlots, legacyReport, servers };
}

function toServerState({
  nodeAddress: address,
  role,
  peers,
  status,
}: BackendInfo): ServerState | null {
  // INFOREPL lacks these. The snapshot takes slots and sync states from the broker.
  const missing = { slotCount: 0, sync: 'untracked', lagMs: null, usage: null } as const;
  return status && { ...status, ...missing, address, role, peer: peers[0]?.nodeAddress ?? null };
}

/** Converts a proxy's report. */
export function toObservation(report: ProxyReport): Observation {
  const { epoch, coveredSlots } = report;
  const servers = new Map(report.servers.map((server) => [server.address, server]));
  return { ...NO_REPLY, epoch, coveredSlots, report, servers };
}

/** Finds out what a poll has left open: the servers that the proxy has no figures for, and whether a failed proxy is running. */
export async function completeObservation(
  { address, nodes, isFailed }: ProxyStatus,
  observation: Observation,
  access: ClusterAccess,
): Promise<Observation> {
  const anonymous = { tls: access.proxies.tls, credentials: null };
  const queries = nodes
    .filter((node) => observation.servers.get(node.address)?.downForMs !== 0)
    .filter(({ fullSync }) => fullSync?.phase !== 'blocked')
    .map(
      async ({ address: node }) =>
        [node, await withProbe(node, access.servers, observeServer)] as const,
    );
  const [isClusterPortUp, ...servers] = await Promise.all([
    isFailed && withProbe(address, anonymous, (probe) => probe.isReachable()),
    ...queries,
  ]);
  return { ...observation, isClusterPortUp, queriedServers: new Map(servers) };
}

/** Queries a Redis server directly. */
export async function observeServer(probe: NodeProbe): Promise<DirectObservation> {
  const info = await probe.queryFields('INFO');
  const replication = parseReplication(info);
  const usage = info === null || replication === null ? null : parseServerUsage(info, null);
  const { requiresAuth, tlsProblem, isAtMaxClients } = probe;
  return { replication, usage, requiresAuth, tlsProblem, isAtMaxClients };
}
