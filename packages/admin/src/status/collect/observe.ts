import {
  parseServerUsage,
  type NodeAddress,
  type ProxyReport,
  type ServerState,
  type ServerUsage,
} from '@undermoon/cluster-meta';

import type { ClusterAccess } from '../../cluster-access.ts';
import { withProbe, type NodeProbe } from '../../node-probe.ts';
import { parseReplication } from './server-info.ts';
import type { NodeStatus, ProxyStatus } from '../snapshot.ts';

/** The outcome of one poll of a proxy. */
export interface Observation extends Pick<
  ProxyStatus,
  'epoch' | 'coveredSlots' | 'requiresAuth' | 'tlsProblem'
> {
  /** `null` if the proxy did not reply, or runs an unsupported version, in which case only `epoch` is known. */
  readonly report: ProxyReport | null;
  /** The Redis servers that the proxy lists. */
  readonly servers: ReadonlyMap<NodeAddress, ServerState>;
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
  const hasReplied = failure === null && !requiresAuth && tlsProblem === null;
  const epoch = hasReplied ? await probe.queryInteger('UMCTL', 'GETEPOCH') : null;
  return { ...NO_REPLY, epoch, requiresAuth, tlsProblem };
}

/** Converts a proxy's report. */
export function toObservation(report: ProxyReport): Observation {
  const { epoch, coveredSlots } = report;
  const servers = new Map(report.servers.map((server) => [server.address, server]));
  return { ...NO_REPLY, epoch, coveredSlots, report, servers };
}

/** Finds out what a poll has left open: the servers that the proxy has no figures for, and whether a failed proxy is running. */
export async function completeObservation(
  {
    address,
    nodes,
    isFailed,
  }: Pick<ProxyStatus, 'address' | 'isFailed'> & {
    readonly nodes: readonly Pick<NodeStatus, 'address' | 'fullSync'>[];
  },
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
