import type { RoleStatus } from '@undermoon/broker-api/client';
import {
  type ClusterConfig,
  getLaggingLossSeconds,
  isOccupied,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';

import {
  countTaggedSlots,
  formatSlots,
  getNodeMigrations,
  getOwnedSlots,
} from '../../slot-ranges.ts';
import type { Assignment, Failures, Layout } from './metadata.ts';
import { NO_REPLY, type Observation } from './observe.ts';
import {
  isLaggingReplica,
  isMemoryFull,
  isOutOfSync,
  isUnmanaged,
  toReplication,
  type Reported,
} from './server-info.ts';
import type { NodeStatus, ProxyStatus, Replication, Snapshot } from '../snapshot.ts';

/** The inputs of a snapshot. */
export interface SnapshotSources {
  /** Unix milliseconds. */
  readonly time: number;
  readonly layout: Layout;
  readonly failures: Failures;
  readonly proxies: ReadonlyMap<NodeAddress, Observation>;
  /** Returns the result of the last probe of a proxy's replica port, or `null` if there is none. */
  readonly isReplicaPortUp?: (proxy: NodeAddress) => boolean | null;
}

/** Combines the broker's metadata with what the proxies and Redis servers have reported. */
export function buildSnapshot(sources: SnapshotSources): Snapshot {
  const { time, layout, failures } = sources;
  const { unreadiness, blocked, massFailures, differences } = failures;
  // If the broker has lost metadata, a proxy that seems to be free may belong to a cluster.
  const known = layout.proxies.filter(
    ({ cluster }) => cluster !== null || differences.length === 0,
  );
  return {
    time,
    epoch: layout.epoch,
    unreadiness,
    clusters: [...layout.clusters.keys()],
    shapes: layout.shapes,
    proxies: known.map((assignment) => buildProxy(assignment, sources)),
    blocked,
    awaited: failures.awaited,
    massFailures,
    differences,
    backups: failures.backups,
    roles: failures.roles,
    controlPlane: failures.controlPlane,
    installation: failures.installation,
    clustersWithMaxmemory: [...layout.clusters].flatMap(([name, { config }]) =>
      config.redis?.['maxmemory'] === undefined ? [] : name,
    ),
    plannedWork: layout.plannedWork,
    dataLosses: layout.dataLosses,
  };
}

/** The part of the sources that describes proxies. */
interface ProxySources extends Pick<SnapshotSources, 'proxies' | 'isReplicaPortUp'> {
  readonly layout: Pick<Layout, 'clusters' | 'shapes'>;
  readonly failures: Pick<Failures, 'failed' | 'reported' | 'roles'>;
}

/** Combines a proxy's assignment with its report. */
export function buildProxy(assignment: Assignment, sources: ProxySources): ProxyStatus {
  const { address, cluster, nodes } = assignment;
  const config = cluster === null ? undefined : sources.layout.clusters.get(cluster)?.config;
  const role = sources.failures.roles?.find((each) => each.cluster === cluster);
  const observation = sources.proxies.get(address) ?? NO_REPLY;
  const { report } = observation;
  const settingProblems = report?.settingProblems ?? [];
  return {
    version: report?.version ?? null,
    clientCount: report?.clientCount ?? null,
    isReplicaAddressUp: sources.isReplicaPortUp?.(address) ?? null,
    epoch: observation.epoch,
    coveredSlots: observation.coveredSlots,
    coordinatorSeenMs: report?.coordinatorSeenMs ?? null,
    requiresAuth: observation.requiresAuth,
    tlsProblem: observation.tlsProblem,
    certificateExpiresAt: report?.certificateExpiresAt ?? null,
    isFailed: sources.failures.failed.has(address),
    isReported: sources.failures.reported.has(address),
    // V8 is several times slower at a literal that starts with a spread.
    ...assignment,
    nodes: nodes.map((node) => buildNode(node, config, role, observation, sources)),
    progress: report?.migrations ?? [],
    ...(settingProblems.length === 0 ? {} : { settingProblems }),
    ...(report === null ? {} : { report }),
    ...(observation.isClusterPortUp === true && { isClusterPortUp: true }),
  };
}

function buildNode(
  node: NodeMeta,
  config: ClusterConfig | undefined,
  clusterRole: RoleStatus | undefined,
  proxy: Observation,
  sources: ProxySources,
): NodeStatus {
  const { address, role, peers } = node;
  const master = role === 'replica' ? peers[0] : undefined;
  const shard = node.shard ?? null;
  const isStandby = config?.role === 'standby' && shard !== null;
  const isIncoming = sources.layout.shapes?.some(({ incomingServers }) =>
    incomingServers.includes(address),
  );
  const own = getServerState(proxy, address);
  const other =
    master &&
    getServerState(sources.proxies.get(master.proxyAddress) ?? NO_REPLY, master.nodeAddress);
  const queried = proxy.queriedServers?.get(address);
  // The proxy's report comes first, because it is the same for every observer.
  const direct = own ? undefined : queried;
  const usage = direct?.usage ?? own?.usage ?? null;
  const limitedBy = usage?.limitedBy ?? (queried?.isAtMaxClients ? 'maxclients' : undefined);
  const owned = getOwnedSlots(node.slots);
  const isLagging = role === 'replica' && isLaggingReplica(node, own);
  const existingData = own?.existingData;
  const isRefused =
    existingData &&
    (own.state === 'not-reset' || isOccupied(existingData, sources.layout.clusters));
  const inferred = isStandby ? inferInStandby(proxy, clusterRole) : inferReplication(node, proxy);
  const replication = direct === undefined ? inferred : direct.replication;
  const mode = isUnmanaged(own) ? 'unmanaged' : (own?.mode ?? null);
  return {
    address,
    role,
    peers: peers.map(({ nodeAddress }) => nodeAddress),
    shard,
    slots: formatSlots(owned),
    slotCount: countTaggedSlots(owned),
    migrations: getNodeMigrations(node.slots),
    ...(own && queried?.replication && { isCutOff: true }),
    replication,
    requiresAuth: direct?.requiresAuth ?? false,
    tlsProblem: direct?.tlsProblem ?? null,
    // The broker has no record of a standby's replicas until the promotion.
    isOutOfSync: role === 'replica' && !isStandby && isOutOfSync(node, own, other),
    ...(isStandby && { isStandby }),
    ...(isLagging &&
      config && { lagging: { maxLossSeconds: getLaggingLossSeconds(config, node.sync) } }),
    ...(isIncoming === true && role === 'replica' && { isIncoming }),
    ...(own?.fullSync && role === 'replica' && { fullSync: own.fullSync }),
    hasDataLoss: own?.state === 'data-loss',
    ...(own?.reason === undefined ? {} : { reason: own.reason }),
    ...(isRefused && { existingData }),
    mode: shard === null && peers.length === 0 ? null : mode,
    ...(own?.condition && { condition: own.condition }),
    ...(limitedBy && { limitedBy }),
    hasSaveError: usage?.hasSaveError ?? false,
    isFull: usage !== null && isMemoryFull(usage),
    memoryBytes: usage?.usedBytes ?? null,
    maxMemoryBytes: usage === null || usage.maxBytes === 0 ? null : usage.maxBytes,
    evictsKeys: usage === null ? undefined : usage.evictionPolicy !== 'noeviction',
    keyCount: usage?.keyCount ?? null,
    lagMs: replication && ((role === 'master' ? own : other)?.lagMs ?? null),
  };
}

function getServerState({ epoch, report, servers }: Observation, address: NodeAddress): Reported {
  return epoch !== null && report === null ? null : servers.get(address);
}

function inferReplication(
  { address, role, peers }: NodeMeta,
  proxy: Observation,
): Replication | null {
  if (proxy.epoch === null) return null;
  const peer = peers[0]?.nodeAddress ?? null;
  const own = proxy.servers.get(address) ?? null;
  if (own !== null) return toReplication(own, peer);
  // The proxy does not monitor this server, so there is no evidence of a problem.
  const isReplica = role === 'replica';
  return { role, masterAddress: isReplica ? peer : null, isLinkUp: isReplica };
}

/** A proxy does not report the servers of a standby, and the standby's process only counts those that do not follow. */
function inferInStandby(proxy: Observation, role: RoleStatus | undefined): Replication | null {
  if (proxy.epoch === null) return null;
  return { role: 'replica', masterAddress: null, isLinkUp: role?.report?.missingReplicas === 0 };
}
