import { mayServe } from '@undermoon/broker-api/internal';
import type { AwaitedServer, BlockedFailover } from '@undermoon/broker-api/client';
import { type ClusterName, getControlAddress } from '@undermoon/cluster-meta';
import { formatTime } from '@undermoon/runtime';
import { SLOT_COUNT } from '@undermoon/slots';

import { withClientPortProblem } from './client-ports.ts';
import { getProblemKind } from '../problem-codes.ts';
import { findExistingDataProblem } from './existing-data.ts';
import { createFinding, type Finding } from '../problem.ts';
import { findDownShards, findMissingReplicas } from './shard-problems.ts';
import { getShape, listServers, listShards, type Shard } from './shards.ts';
import {
  findBlockingCondition,
  findReplicationProblem,
  isUnsupported,
  isWaiting,
} from './conditions.ts';
import {
  isUnresponsive,
  isUnused,
  type NodeStatus,
  type ProxyStatus,
  type ShapeInfo,
  type Snapshot,
} from '../snapshot.ts';
import { isChunkSpare, listFreeServers, type FreeServer } from './spares.ts';
import { findSyncFailures } from './sync-failures.ts';
import { nameShards } from '../describe/shard-texts.ts';
import type { Outage } from '../describe/fix-details.ts';

/** What the system can do by itself. It affects only the advice, not which problems are found. */
interface FailoverConditions {
  readonly canFailOver: boolean;
  /** The spare proxies of the installation. */
  readonly spares: readonly ProxyStatus[];
}

interface ClusterConditions extends FailoverConditions {
  readonly layout: ShapeInfo['layout'];
  readonly isStrict: boolean;
  readonly awaited: readonly AwaitedServer[];
  readonly freeServers: readonly FreeServer[];
  /** The shard of each of the cluster's Redis servers. */
  readonly shards: ReadonlyMap<string, Shard>;
  /** The cluster's Redis servers that do not reply, or that get no traffic after a restart. */
  readonly down: ReadonlySet<string>;
  /** The cluster's Redis servers that cannot write to disk. */
  readonly unwritable: ReadonlySet<string>;
}

const OUTAGE_CODES: ReadonlySet<string> = new Set([
  'PROXY_UNREACHABLE',
  'PROXY_FAILED',
  'MASTER_UNREACHABLE',
]);

/** Lists what keeps a cluster from serving every slot with every replica in sync. */
export function findAvailabilityProblems(
  snapshot: Snapshot,
  cluster: ClusterName,
  conditions: FailoverConditions,
): Finding[] {
  const proxies = snapshot.proxies.filter((proxy) => proxy.cluster === cluster);
  const blocked = snapshot.blocked.filter((failover) => failover.cluster === cluster);
  const findServers = (isMatch: (node: NodeStatus) => boolean): Set<string> =>
    new Set(proxies.flatMap(({ nodes }) => nodes.filter(isMatch).map(({ address }) => address)));
  const down = findServers((node) => isUnresponsive(node) || node.hasDataLoss);
  const unwritable = findServers((node) => node.hasSaveError);
  const shape = getShape(snapshot, cluster);
  const shards = listShards(proxies);
  const spares = conditions.spares.filter((spare) => mayServe(spare, cluster));
  const known = {
    ...conditions,
    spares,
    layout: shape.layout,
    isStrict: shape.isStrict,
    awaited: snapshot.awaited ?? [],
    freeServers: listFreeServers([...proxies, ...spares]),
    shards: new Map(
      shards.flatMap((shard) => listServers(shard).map(({ address }) => [address, shard])),
    ),
    down,
    unwritable,
  };
  const found = proxies.flatMap((proxy) => {
    const isBlocked = blocked.some(({ address }) => address === proxy.address);
    const own = findProxyProblems(proxy, {
      ...known,
      canFailOver: conditions.canFailOver && !isBlocked,
    });
    return withClientPortProblem(own, proxy, snapshot);
  });
  const lost = new Set(
    found.flatMap(({ code, subject }) => (OUTAGE_CODES.has(code) ? subject : [])),
  );
  const unblocked = shards.filter(({ master }) =>
    blocked.every(({ node }) => node !== master.address),
  );
  const problems = [
    ...findSlotProblems(proxies, cluster),
    ...blocked.map(describeBlockedFailover),
    ...findDownShards(unblocked, lost, snapshot.controlPlane?.usesSpares !== false),
    ...findSyncFailures(proxies),
    ...found,
    ...findMissingReplicas(shards, shape),
  ];
  return problems.map((problem) => ({ ...problem, cluster }));
}

/** Reports a proxy that is marked as failed, and what keeps it from being used again. */
export function findFailedProxyProblem(
  { address, host, cluster, epoch, isClusterPortUp, nodes }: ProxyStatus,
  shards?: ClusterConditions['shards'],
): Finding {
  const masters = nodes.flatMap((node) =>
    node.role === 'master' || findReplicationProblem(node) === null ? [] : node.peers,
  );
  const alone = masters.filter((master) => !hasInSyncReplica(shards?.get(master)));
  const exposed =
    masters.length === 0
      ? ''
      : `, which leaves ${alone.length > 0 ? `${alone.join(' and ')} without a replica` : `${masters.join(' and ')} with fewer replicas`}`;
  const impact = cluster === null ? ', and no cluster uses it' : exposed;
  const control = getControlAddress(address);
  const running = isClusterPortUp ? 'it is running, but ' : '';
  const silence = epoch === null ? `; ${running}its control port ${control} does not reply` : '';
  const downServers =
    epoch === null ? [] : nodes.filter(isUnresponsive).map((node) => node.address);
  const redis =
    downServers.length === 0 ? '' : `; Redis does not reply at ${downServers.join(' and ')}`;
  const unwritableServer = nodes.find(({ hasSaveError }) => hasSaveError)?.address;
  const isWorking = epoch !== null && downServers.length === 0 && unwritableServer === undefined;
  return createFinding('PROXY_FAILED', 'warning', address, {
    cluster,
    message: `proxy ${address} is marked as failed${impact}${silence}${redis}`,
    remediation: isWorking
      ? 'It is reachable again, and will be reused once it has stayed healthy for a while'
      : null,
    host,
    state: epoch === null ? (isClusterPortUp ? 'blocked' : 'down') : 'running',
    downServers,
    unwritableServer,
  });
}

function hasInSyncReplica(shard: Shard | undefined): boolean {
  return shard?.replicas.some(({ isInSync }) => isInSync) === true;
}

function findSlotProblems(proxies: readonly ProxyStatus[], cluster: ClusterName): Finding[] {
  const owned = proxies
    .flatMap(({ nodes }) => nodes)
    .reduce((sum, node) => sum + node.slotCount, 0);
  if (owned === SLOT_COUNT) return [];
  const message = `${owned} of ${SLOT_COUNT} slots have an owner`;
  return [createFinding('SLOTS_UNASSIGNED', 'critical', cluster, { cluster, message })];
}

function describeBlockedFailover(failover: BlockedFailover): Finding {
  const { node, reason, message, loss, command, since } = failover;
  const time = formatTime(since * 1000, 'seconds');
  return createFinding('FAILOVER_BLOCKED', 'critical', node, {
    message: `the slots of master ${node} are unavailable, and its failover has been blocked since ${time} (${reason}): ${message}`,
    remediation:
      reason === 'NO_WITNESS'
        ? null
        : 'The failover is retried, and proceeds as soon as it would lose no data',
    reason,
    command,
    loss,
  });
}

function findProxyProblems(proxy: ProxyStatus, conditions: ClusterConditions): Finding[] {
  const { address, epoch, desiredEpoch } = proxy;
  const label = `proxy ${address}`;
  if (proxy.isFailed) return [findFailedProxyProblem(proxy, conditions.shards)];
  const denied = findAccessProblem(proxy, label, 'UNDERMOON_CONTROL_PASSWORD');
  if (denied !== null) return [denied];
  const nodes = proxy.nodes.filter((node) => !isUnused(node));
  const hasSlots = nodes.some(({ slotCount }) => slotCount > 0);
  if (epoch === null) {
    return [
      createFinding('PROXY_UNREACHABLE', hasSlots ? 'critical' : 'warning', address, {
        message: `${label} is unreachable`,
        ...assessOutage(proxy, nodes, conditions),
      }),
    ];
  }
  const problems: Finding[] = [];
  const remediation = conditions.canFailOver
    ? 'Coordinators are sending it the current metadata'
    : null;
  const lacksSlots = isUnsupported(proxy) ? epoch === 0 : proxy.coveredSlots !== SLOT_COUNT;
  if (epoch >= desiredEpoch && lacksSlots) {
    const message = `${label} knows the owners of ${proxy.coveredSlots ?? 0} of ${SLOT_COUNT} slots`;
    problems.push(createFinding('PROXY_BEHIND', 'critical', address, { message, remediation }));
  }
  if (proxy.isReplicaAddressUp === false) {
    problems.push(
      createFinding('REPLICA_ADDRESS_DOWN', 'warning', address, {
        message: `${label} is unreachable at its replica_address ${proxy.replicaAddress}`,
      }),
    );
  }
  for (const node of nodes) {
    const problem =
      findExistingDataProblem(proxy, node) ??
      findResetProblem(node) ??
      findBlockedServerProblem(proxy, node) ??
      findMaxClientsProblem(node) ??
      findServerProblem(proxy, node, conditions) ??
      findServingProblem(proxy, node) ??
      findMinReplicasProblem(node);
    if (problem !== null) problems.push(problem);
    if (node.hasSaveError) problems.push(describeSaveError(proxy, node, conditions));
  }
  // UPGRADE_REQUIRED explains why such a proxy is behind.
  if (epoch >= desiredEpoch || proxy.report?.upgradeReason !== undefined) return problems;
  const severity = hasSlots && lacksSlots ? 'critical' : 'warning';
  const message = `${label} does not have the current metadata`;
  return [
    createFinding('PROXY_BEHIND', severity, address, { message, remediation }),
    ...problems.filter(({ code }) => !getProblemKind(code).followsFromOldMetadata),
  ];
}

/** A missing password or certificate says nothing about the server, so it is only a warning. */
function findAccessProblem(
  { address, tlsProblem, requiresAuth }: ProxyStatus | NodeStatus,
  label: string,
  variable: string,
): Finding | null {
  if (tlsProblem !== null) {
    const message = `cannot connect to ${label}: ${tlsProblem}`;
    return createFinding('ACCESS_DENIED', 'warning', address, { message, variable: null });
  }
  if (!requiresAuth) return null;
  const message = `${label} requires a password`;
  return createFinding('ACCESS_DENIED', 'warning', address, { message, variable });
}

/** Says what the system does about the unavailable servers `lost` of a proxy, and whether it lacks a spare for that. */
function assessOutage(
  proxy: ProxyStatus,
  lost: readonly NodeStatus[],
  conditions: ClusterConditions,
): Outage & Pick<Finding, 'remediation'> {
  const { address, isReported, isDrained, nodes } = proxy;
  const { canFailOver, layout, down } = conditions;
  const isMasterLost = lost.some(({ role }) => role === 'master');
  const peers = lost.flatMap((node) => node.peers);
  const hasSpare = hasReplacement(lost, conditions);
  // A spare comes up empty, so it helps only once another server of the shard is a working master.
  if (!canFailOver || peers.every((peer) => down.has(peer)))
    return { remediation: null, needsSpare: false };
  const needsSpare = !hasSpare && !isDrained;
  const wait = hasSpare && !isMasterLost ? describeWait(proxy, lost, conditions) : null;
  const shortcut = wait !== null && proxy.epoch === null && { replaceableProxy: address };
  if (!isMasterLost && layout === 'shards') {
    const repair =
      hasSpare && !isDrained
        ? `. ${wait ?? `If the ${proxy.epoch === null ? 'host' : 'server'} stays down`}, a spare replaces it`
        : '';
    return {
      remediation: `${describeLostReplicas(lost, conditions)}${repair}`,
      needsSpare,
      ...shortcut,
    };
  }
  if (!isMasterLost && nodes.some(({ role }) => role === 'master')) {
    // The proxy of a chunk is replaced only once it has no masters.
    const remediation = describeLostReplicas(lost, conditions);
    if (!hasSpare) return { remediation, needsSpare: true };
    return {
      remediation: `${remediation}. ${wait ?? 'If the server stays down'}, a spare replaces its proxy`,
      needsSpare,
      replaceableProxy: address,
    };
  }
  if (!isMasterLost && (isDrained || !hasSpare)) return { remediation: null, needsSpare };
  if (wait !== null)
    return {
      remediation: `${wait}, a spare replaces the proxy`,
      needsSpare,
      replaceableProxy: address,
    };
  const action = isMasterLost ? 'fail over to the replica' : 'replace the proxy with a spare';
  const remediation = isReported
    ? `Coordinators have confirmed the failure, and ${action} unless that loses more data than the cluster allows`
    : `If coordinators confirm the failure, they ${action}`;
  return { remediation, needsSpare };
}

/** Says what the loss of these replicas means for their shards. They may be former masters that were just failed over. */
function describeLostReplicas(
  lost: readonly NodeStatus[],
  { shards, down, isStrict }: ClusterConditions,
): string {
  const served = lost
    .flatMap(({ address }) => shards.get(address) ?? [])
    .filter(({ master }) => !down.has(master.address))
    .toSorted((a, b) => a.id - b.id);
  const alone = served.filter((shard) => !hasInSyncReplica(shard));
  if (alone.length === 0)
    return `In ${nameShards(served)}, the master is up and another replica is in sync`;
  return isStrict
    ? `Writes to ${nameShards(alone)} are rejected until a replica is in sync, because the durability is replicated_strict`
    : `In ${nameShards(alone)}, the master is up, but no replica is left to take over in another failure`;
}

/** Says how long the first of these servers keeps its place, or returns `null` if the broker awaits none. */
function describeWait(
  { epoch }: ProxyStatus,
  lost: readonly NodeStatus[],
  { awaited, layout }: ClusterConditions,
): string | null {
  const [first] = awaited
    .filter(({ node }) => lost.some(({ address }) => address === node))
    .toSorted((a, b) => a.delayMs - b.delayMs);
  if (first === undefined) return null;
  // Outside chunks, the reports about a running proxy are about another of its servers.
  const until = epoch === null || layout === 'chunks' ? first.until : null;
  const deadline =
    until === null
      ? `within ${Math.ceil(first.delayMs / 1000)} s of its failure`
      : `by ${formatTime(until * 1000, 'seconds')}`;
  return `The ${epoch === null ? 'host' : 'server'} keeps its place if it returns ${deadline}. Otherwise`;
}

function hasReplacement(
  lost: readonly NodeStatus[],
  { layout, spares, freeServers, shards }: ClusterConditions,
): boolean {
  if (layout === 'chunks') return spares.some(isChunkSpare);
  const hasHost = ({ address }: NodeStatus): boolean => {
    const shard = shards.get(address);
    const others = shard ? listServers(shard).filter((each) => each.address !== address) : [];
    return freeServers.some(({ proxy }) => others.every(({ host }) => host !== proxy.host));
  };
  return freeServers.length >= lost.length && lost.every(hasHost);
}

function findBlockedServerProblem(proxy: ProxyStatus, node: NodeStatus): Finding | null {
  const { address, peers, role, slotCount } = node;
  const condition = findBlockingCondition(node);
  if (condition === null) return null;
  const severity = slotCount > 0 ? 'critical' : 'warning';
  if (condition === 'denied') {
    return createFinding('SERVER_LOGIN_REJECTED', severity, address, {
      message: `Redis ${role} ${address} is running, but rejects the login of its proxy ${proxy.address}`,
    });
  }
  if (condition === 'loading') {
    return createFinding('SERVER_LOADING', severity, address, {
      message: `Redis ${role} ${address} is loading its data and replies LOADING`,
      remediation:
        role === 'master' && peers.length > 0 ? 'It is failed over if a replica is in sync' : null,
    });
  }
  return createFinding('SERVER_BUSY', severity, address, {
    message: `Redis ${role} ${address} is running a script or function that has not ended, and replies BUSY`,
    proxy: proxy.address,
  });
}

function findMaxClientsProblem({
  address,
  role,
  slotCount,
  limitedBy,
}: NodeStatus): Finding | null {
  if (limitedBy !== 'maxclients') return null;
  return createFinding('SERVER_MAX_CLIENTS', slotCount > 0 ? 'critical' : 'warning', address, {
    message: `Redis ${role} ${address} has reached maxclients and rejects new connections`,
  });
}

function findMinReplicasProblem({ address, slotCount, limitedBy }: NodeStatus): Finding | null {
  if (limitedBy !== 'min-replicas-to-write' || slotCount === 0) return null;
  return createFinding('MIN_REPLICAS_NOT_MET', 'critical', address, {
    message: `Redis master ${address} rejects writes with NOREPLICAS, because it has min-replicas-to-write set and no working replica`,
  });
}

function findServerProblem(
  proxy: ProxyStatus,
  node: NodeStatus,
  conditions: ClusterConditions,
): Finding | null {
  const { address, role, replication } = node;
  const master = role === 'replica' ? (node.peers[0] ?? null) : null;
  const label = `Redis server ${address}`;
  const reported = proxy.report?.servers.find((server) => server.address === address);
  if (reported?.state === 'unsafe-replication') {
    return createFinding('REPLICATION_UNSAFE', 'warning', address, {
      message: `Redis replica ${address} is not used: ${reported.reason}`,
    });
  }
  const denied = findAccessProblem(node, label, 'UNDERMOON_BACKEND_PASSWORD');
  const problem = findReplicationProblem(node);
  if (denied !== null || problem === null) return denied;
  const message = `${label} ${problem}`;
  const severity = node.slotCount > 0 ? 'critical' : 'warning';
  if (replication === null) {
    const advice = assessOutage(proxy, [node], conditions);
    const details = {
      message: `Redis ${role} ${address} ${problem}`,
      cluster: proxy.cluster,
      ...advice,
    };
    return role === 'master'
      ? createFinding('MASTER_UNREACHABLE', severity, address, details)
      : createFinding('REPLICA_UNREACHABLE', 'warning', address, details);
  }
  if (node.isIncoming) return null;
  // A queued replica gets its role when its sync starts.
  if (!node.fullSync && (replication.role !== role || replication.masterAddress !== master)) {
    return createFinding('WRONG_ROLE', severity, address, {
      message,
      remediation: 'Its proxy assigns the role as soon as that is safe',
      proxy: proxy.address,
    });
  }
  const isMasterDown = master !== null && conditions.down.has(master);
  if (node.lagging && !isMasterDown) {
    const { maxLossSeconds: seconds } = node.lagging;
    const loss = seconds === 0 ? 'no acknowledged write' : `up to ${seconds} s of writes`;
    return createFinding('REPLICA_LAGGING', 'warning', address, {
      message: `${message}; a failover would lose ${loss}`,
      remediation: `It is catching up, and can be promoted until it ${seconds === 0 ? 'restarts or needs a full sync' : 'is more than failover_max_loss behind'}`,
      master,
    });
  }
  const remediation =
    node.fullSync?.phase === 'queued'
      ? 'Its full sync is queued; shards with the fewest replicas go first'
      : 'It is synchronizing with its master';
  return createFinding('REPLICA_OUT_OF_SYNC', 'warning', address, {
    message: isMasterDown
      ? `Redis replica ${address} cannot replicate from its unavailable master ${master}`
      : message,
    remediation: isMasterDown ? null : remediation,
    master,
    isMasterDown,
  });
}

function findResetProblem({ address, reason, hasDataLoss, slotCount }: NodeStatus): Finding | null {
  if (reason === undefined || hasDataLoss) return null;
  return createFinding('SERVER_NOT_RESET', slotCount > 0 ? 'critical' : 'warning', address, {
    message: `Redis server ${address} is not used, because it cannot be reset for this cluster: ${reason}`,
    remediation: 'Its proxy keeps trying',
  });
}

function findServingProblem(proxy: ProxyStatus, node: NodeStatus): Finding | null {
  const { address, peers } = node;
  const replicas = peers.join(' or ');
  if (node.hasDataLoss) {
    return createFinding('MASTER_RESTARTED', 'critical', address, {
      message: `Redis server ${address} is not serving: it has restarted and may have less data than its replica ${replicas}${node.reason === undefined ? '' : ` (${node.reason})`}`,
      remediation: 'It gets no traffic, so that it cannot overwrite the replica',
      proxy: proxy.address,
    });
  }
  if (!isWaiting(node)) return null;
  const lease =
    peers.length === 0 ? '' : `no lease from the proxy of its replica ${replicas}, and `;
  return createFinding('MASTER_NOT_SERVING', 'critical', address, {
    message: `Redis server ${address} is not serving: it has ${lease}no confirmation from the broker that it may serve without a replica`,
    remediation: `Its proxy keeps requesting ${peers.length === 0 ? 'the confirmation' : 'both'}`,
  });
}

function describeSaveError(
  proxy: ProxyStatus,
  node: NodeStatus,
  { down, unwritable }: ClusterConditions,
): Finding {
  const { address, peers, slotCount, condition } = node;
  const canSwitch = slotCount > 0 && peers.some((peer) => !down.has(peer) && !unwritable.has(peer));
  const isRejecting = condition === 'write-error';
  return createFinding('DISK_WRITE_ERROR', slotCount === 0 ? 'warning' : 'critical', address, {
    message: `Redis server ${address} cannot write to disk and ${isRejecting ? 'rejects writes with MISCONF' : 'may reject writes'}`,
    remediation:
      isRejecting && canSwitch ? 'Its replica takes over if it is in sync and can write' : null,
    proxy: proxy.address,
    canSwitch,
  });
}
