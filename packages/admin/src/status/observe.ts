import {
  parseInfoRepl,
  parseProxyReport,
  parseServerUsage,
  type NodeAddress,
  type ProxyReport,
  type ServerUsage,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';

import { isReply, type NodeProbe } from '../node-probe.ts';
import { parseReplication, type ObservedServer } from './server-info.ts';
import type { NodeStatus, ProxyStatus } from './snapshot.ts';

/** The outcome of one poll of a proxy. */
export interface Observation extends Pick<
  ProxyStatus,
  'epoch' | 'coveredSlots' | 'requiresAuth' | 'tlsProblem'
> {
  /** `null` if the proxy did not reply, or runs undermoon 0.6. */
  readonly report: ProxyReport | null;
  /** The Redis servers that the proxy lists. Those of undermoon 0.6 have no state. */
  readonly servers: ReadonlyMap<NodeAddress, ObservedServer | null>;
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
  const reply = await probe.query('UMCTL', 'REPORT');
  const { requiresAuth, tlsProblem } = probe;
  if (!isReply(reply) || requiresAuth || tlsProblem !== null) {
    return { ...NO_REPLY, requiresAuth, tlsProblem };
  }
  const parsed = reply.ok ? parseProxyReport(getReplyText(reply.value) ?? '') : reply;
  if (!parsed.ok) return observeWithoutReport(probe);
  return toObservation(parsed.value);
}

/** Converts a proxy's report. */
export function toObservation(report: ProxyReport): Observation {
  const { epoch, coveredSlots } = report;
  const servers = new Map(report.servers.map((server) => [server.address, server]));
  return { ...NO_REPLY, epoch, coveredSlots, report, servers };
}

async function observeWithoutReport(probe: NodeProbe): Promise<Observation> {
  const [epoch, info, reply] = await Promise.all([
    probe.queryInteger('UMCTL', 'GETEPOCH'),
    probe.queryFields('CLUSTER', 'INFO'),
    probe.query('UMCTL', 'INFOREPL'),
  ]);
  const parsed = reply.ok ? parseInfoRepl(reply.value) : null;
  const backends = parsed?.ok === true ? parsed.value : [];
  return {
    ...NO_REPLY,
    epoch,
    coveredSlots: info === null ? null : Number(info.get('cluster_slots_assigned') ?? 0),
    requiresAuth: probe.requiresAuth,
    servers: new Map(backends.map(({ nodeAddress, status }) => [nodeAddress, status])),
  };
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
