import {
  parseServerUsage,
  type BackendInfo,
  type NodeAddress,
  type ProxyReport,
  type ServerState,
  type ServerUsage,
} from '@undermoon/cluster-meta';

import type { NodeProbe } from '../node-probe.ts';
import { fetchLegacyReport, type LegacyReport } from './legacy-report.ts';
import { parseReplication } from './server-info.ts';
import type { NodeStatus, ProxyStatus } from './snapshot.ts';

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
  /** Absent if the replica address was not checked. */
  readonly isReplicaAddressUp?: boolean | undefined;
}

/** The outcome of querying a Redis server directly. */
export interface DirectObservation extends Pick<
  NodeStatus,
  'replication' | 'requiresAuth' | 'tlsProblem' | 'limitedBy'
> {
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

/** Queries a Redis server. Its proxy's figures are a second old, and a proxy of undermoon 0.6 has none. */
export async function observeServer(probe: NodeProbe): Promise<DirectObservation> {
  const info = await probe.queryFields('INFO');
  const replication = parseReplication(info);
  const usage = info === null || replication === null ? null : parseServerUsage(info, null);
  const { requiresAuth, tlsProblem } = probe;
  const observation = { replication, usage, requiresAuth, tlsProblem };
  if (probe.isAtMaxClients) return { ...observation, limitedBy: 'maxclients' };
  // INFO has this field only while min-replicas-to-write is in effect.
  const lacksReplica =
    replication?.role === 'master' && info?.get('min_slaves_good_slaves') === '0';
  return lacksReplica ? { ...observation, limitedBy: 'min-replicas-to-write' } : observation;
}
