import type { BlockedFailover } from '@undermoon/broker-api/client';
import { type ClusterName, getAddressPort, getControlAddress } from '@undermoon/cluster-meta';
import { formatTime } from '@undermoon/runtime';
import { SLOT_COUNT } from '@undermoon/slots';

import { getInstructions, type Instructions } from './installation.ts';
import { withClientPortProblem } from './client-ports.ts';
import { getProblemKind } from './problem-codes.ts';
import { findExistingDataProblem } from './existing-data.ts';
import { createProblem, type Problem, type ProblemDetails } from './problem.ts';
import { findDownShards, findMissingReplicas } from './shard-problems.ts';
import { getShape, listServers, listShards, type Shard } from './shards.ts';
import {
  findBlockingCondition,
  findReplicationProblem,
  isSpare,
  isUnresponsive,
  isUnused,
  isWaiting,
  type NodeStatus,
  type ProxyStatus,
  type ShapeInfo,
  type Snapshot,
} from './snapshot.ts';
import { isChunkSpare, listFreeServers, type FreeServer } from './spares.ts';
import { findSyncFailures } from './sync-failures.ts';

/** What the system can do by itself. It affects only the advice, not which problems are found. */
export interface FailoverConditions {
  readonly canFailOver: boolean;
  /** The spare proxies of the installation. */
  readonly spares: readonly ProxyStatus[];
}

interface ClusterConditions extends FailoverConditions {
  readonly how: Instructions;
  readonly layout: ShapeInfo['layout'];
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
const CHECK_COORDINATOR =
  'If this lasts, check that a coordinator can reach the proxy and a working broker';
// After a failed snapshot, Redis rejects writes until the next one, which may not be due for an hour.
// After a partial write to the AOF, Redis recovers but can leave a gap in the file, and then fails to start.
// A plain BGSAVE is rejected while the AOF is being rewritten.
const FREE_DISK =
  'Free up disk space. Then send it "BGREWRITEAOF" if it has an AOF, which may now be corrupt, and "BGSAVE SCHEDULE" if the error remains';

/** Lists what keeps a cluster from serving every slot with every replica in sync. */
export function findAvailabilityProblems(
  snapshot: Snapshot,
  cluster: ClusterName,
  conditions: FailoverConditions = { canFailOver: true, spares: snapshot.proxies.filter(isSpare) },
): Problem[] {
  const proxies = snapshot.proxies.filter((proxy) => proxy.cluster === cluster);
  const blocked = snapshot.blocked.filter((failover) => failover.cluster === cluster);
  const findServers = (isMatch: (node: NodeStatus) => boolean): Set<string> =>
    new Set(proxies.flatMap(({ nodes }) => nodes.filter(isMatch).map(({ address }) => address)));
  const down = findServers((node) => isUnresponsive(node) || node.hasDataLoss);
  const unwritable = findServers((node) => node.hasSaveError);
  const shape = getShape(snapshot, cluster);
  const shards = listShards(proxies);
  const known = {
    ...conditions,
    how: getInstructions(snapshot),
    layout: shape.layout,
    freeServers: listFreeServers([...proxies, ...conditions.spares]),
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
    return withClientPortProblem(own, proxy, snapshot, known.how);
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
    ...findDownShards(unblocked, lost, snapshot.controlPlane?.usesSpares !== false, known.how),
    ...findSyncFailures(proxies),
    ...found,
    ...findMissingReplicas(shards, shape, known.how),
  ];
  return problems.map((problem) => ({ ...problem, cluster }));
}

/** Explains what a failed proxy needs before it is used again. */
export function findFailedProxyProblem(
  { address, host, cluster, epoch, isClusterPortUp, nodes }: ProxyStatus,
  how: Instructions,
  shards?: ClusterConditions['shards'],
): Problem {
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
  const create = (fix: string, remediation: string | null = null): Problem =>
    createProblem('PROXY_FAILED', 'warning', address, {
      message: `proxy ${address} is marked as failed${impact}${silence}`,
      remediation,
      fix,
    });
  if (epoch === null) {
    const port = `connections to TCP port ${getAddressPort(control)} on ${host}`;
    if (isClusterPortUp) return create(`Allow ${port} from the other hosts`);
    const other = cluster === null ? how.remove(address) : how.addSpare;
    return create(
      `Start the proxy and its Redis servers${how.start('host', address)}, or ${other}. If it is running, allow ${port}`,
    );
  }
  const down = nodes.filter(isUnresponsive).map((node) => node.address);
  if (down.length > 0) {
    const names = down.join(' and ');
    const problem = create(
      `The proxy is running, but Redis is down. Start ${names}${down.length > 1 ? how.start('host', address) : how.start('redis', down[0])}, or restore connectivity`,
    );
    return { ...problem, message: `${problem.message}; Redis does not reply at ${names}` };
  }
  const full = nodes.find(({ hasSaveError }) => hasSaveError);
  if (full) return create(`Redis server ${full.address} cannot write to disk. ${FREE_DISK}`);
  return create(
    `To reuse it now, run "undermoon proxy add ${address}"`,
    'It is reachable again, and will be reused once it has stayed healthy for a while',
  );
}

function hasInSyncReplica(shard: Shard | undefined): boolean {
  return shard?.replicas.some(({ isInSync }) => isInSync) === true;
}

function findSlotProblems(proxies: readonly ProxyStatus[], cluster: ClusterName): Problem[] {
  if (proxies.length === 0) {
    const message = `cluster ${cluster} not found`;
    const fix = 'List the clusters with "undermoon cluster list"';
    return [createProblem('CLUSTER_NOT_FOUND', 'critical', cluster, { message, fix })];
  }
  const owned = proxies
    .flatMap(({ nodes }) => nodes)
    .reduce((sum, node) => sum + node.slotCount, 0);
  if (owned === SLOT_COUNT) return [];
  const message = `${owned} of ${SLOT_COUNT} slots have an owner`;
  const fix = `Check the slots with "undermoon cluster info ${cluster}". If some stay unassigned, restore the broker's metadata from a backup`;
  return [createProblem('SLOTS_UNASSIGNED', 'critical', cluster, { message, fix })];
}

function describeBlockedFailover(failover: BlockedFailover): Problem {
  const { node, reason, message, loss, command, since } = failover;
  const time = formatTime(since * 1000, 'seconds');
  // Forcing cannot restore service while the replica or its proxy is down.
  const isReplicaUnavailable = reason === 'PARTNER_DOWN' || reason === 'REPLICA_DOWN';
  const advice = isReplicaUnavailable
    ? `Bring back ${node} or its replica, with its data and its proxy. As a last resort,`
    : `Bring ${node} and its proxy back if they still have the data. Otherwise`;
  return createProblem('FAILOVER_BLOCKED', 'critical', node, {
    message: `the slots of master ${node} are unavailable, and its failover has been blocked since ${time} (${reason}): ${message}`,
    remediation:
      reason === 'NO_WITNESS'
        ? null
        : 'The failover is retried, and proceeds as soon as it would lose no data',
    fix: `${advice} run "${command}", which loses ${loss}`,
  });
}

function findProxyProblems(proxy: ProxyStatus, conditions: ClusterConditions): Problem[] {
  const { address, epoch, desiredEpoch } = proxy;
  const label = `proxy ${address}`;
  if (proxy.isFailed) return [findFailedProxyProblem(proxy, conditions.how, conditions.shards)];
  const denied = findAccessProblem(proxy, label, 'UNDERMOON_CONTROL_PASSWORD');
  if (denied !== null) return [denied];
  const nodes = proxy.nodes.filter((node) => !isUnused(node));
  const hasSlots = nodes.some(({ slotCount }) => slotCount > 0);
  if (epoch === null) {
    return [
      createProblem('PROXY_UNREACHABLE', hasSlots ? 'critical' : 'warning', address, {
        message: `${label} is unreachable`,
        ...adviseOnOutage(proxy, nodes, conditions),
      }),
    ];
  }
  const problems: Problem[] = [];
  if (proxy.coveredSlots !== SLOT_COUNT) {
    const message = `${label} knows the owners of ${proxy.coveredSlots ?? 0} of ${SLOT_COUNT} slots`;
    problems.push(
      createProblem('PROXY_NOT_SERVING', 'critical', address, awaitMetadata(message, conditions)),
    );
  }
  if (proxy.isReplicaAddressUp === false) {
    problems.push(
      createProblem('REPLICA_ADDRESS_DOWN', 'warning', address, {
        message: `${label} is unreachable at its replica_address ${proxy.replicaAddress}`,
        fix: 'Start the proxy with this replica_address, and open the port in the firewall',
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
  if (epoch >= desiredEpoch) return problems;
  const severity = hasSlots && proxy.coveredSlots !== SLOT_COUNT ? 'critical' : 'warning';
  const message = `${label} is at epoch ${epoch}, expected ${desiredEpoch}`;
  return [
    createProblem('PROXY_BEHIND', severity, address, awaitMetadata(message, conditions)),
    ...problems.filter(({ code }) => !getProblemKind(code).followsFromOldMetadata),
  ];
}

function awaitMetadata(message: string, { canFailOver }: FailoverConditions): ProblemDetails {
  const remediation = canFailOver ? 'Coordinators are sending it the current metadata' : null;
  return { message, remediation, fix: CHECK_COORDINATOR };
}

/** A missing password or certificate says nothing about the server, so it is only a warning. */
function findAccessProblem(
  { address, tlsProblem, requiresAuth }: ProxyStatus | NodeStatus,
  label: string,
  variable: string,
): Problem | null {
  if (tlsProblem !== null) {
    const message = `cannot connect to ${label}: ${tlsProblem}`;
    const fix = 'Check its certificate, and the TLS options in "undermoon status --help-all"';
    return createProblem('TLS_FAILED', 'warning', address, { message, fix });
  }
  if (!requiresAuth) return null;
  const message = `${label} requires a password`;
  return createProblem('AUTH_REQUIRED', 'warning', address, { message, fix: `Set ${variable}` });
}

/** `lost` is the servers of the proxy that are unavailable. */
function adviseOnOutage(
  proxy: ProxyStatus,
  lost: readonly NodeStatus[],
  conditions: ClusterConditions,
): Pick<Problem, 'remediation' | 'fix'> {
  const { address, cluster, epoch, isReported, isDrained, nodes } = proxy;
  const { canFailOver, layout, shards, down, how } = conditions;
  const component = epoch === null ? 'host' : 'redis';
  const target = epoch === null ? address : lost[0]?.address;
  const isMasterLost = lost.some(({ role }) => role === 'master');
  // To a running proxy, a master that a command blocks looks like a dead one. A replica exits on a disk error.
  const cause = isMasterLost
    ? `If it is running, a slow command may block it: see "undermoon slowlog ${cluster}"`
    : `If it has exited, check its log${how.log(component, target)} and its disk space`;
  const start = `Start it${how.start(component, target)}, or restore connectivity${epoch === null ? '' : `. ${cause}`}`;
  const peers = lost.flatMap((node) => node.peers);
  const hasSpare = hasReplacement(lost, conditions);
  // A spare comes up empty, so it helps only once another server of the shard is a working master.
  if (!canFailOver || peers.every((peer) => down.has(peer)))
    return { remediation: null, fix: start };
  const fix = hasSpare || isDrained ? start : `${start}. If it is gone for good, ${how.addSpare}`;
  if (!isMasterLost && layout === 'shards') {
    const isProtected = lost.every((node) => hasInSyncReplica(shards.get(node.address)));
    const state = isProtected
      ? 'with fewer replicas'
      : 'without a replica, and cannot be failed over';
    const repair = hasSpare && !isDrained ? '. If it stays down, a free server replaces it' : '';
    const masters =
      peers.length === 1 ? `Its master ${peers.join()} continues` : 'Its masters continue';
    return { remediation: `${masters} ${state}${repair}`, fix };
  }
  if (!isMasterLost && nodes.some(({ role }) => role === 'master')) {
    // The proxy of a chunk is replaced only once it has no masters.
    const remediation = `Its master ${peers.join()} continues without a replica, and cannot be failed over`;
    if (!hasSpare) return { remediation, fix: `${start}. If it is gone for good, ${how.addSpare}` };
    return {
      remediation: `${remediation}. If it stays down, a spare replaces its proxy`,
      fix: `${start}. To replace its proxy now, run "undermoon proxy failover ${address}"`,
    };
  }
  if (!isMasterLost && (isDrained || !hasSpare)) return { remediation: null, fix };
  const action = isMasterLost ? 'fail over to the replica' : 'replace the proxy with a spare';
  const remediation = isReported
    ? `Coordinators have confirmed the failure, and ${action} unless that loses more data than the cluster allows`
    : `If coordinators confirm the failure, they ${action}`;
  return { remediation, fix };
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

function findBlockedServerProblem(proxy: ProxyStatus, node: NodeStatus): Problem | null {
  const { address, peers, role, slotCount } = node;
  const condition = findBlockingCondition(node);
  if (condition === null) return null;
  const severity = slotCount > 0 ? 'critical' : 'warning';
  if (condition === 'denied') {
    return createProblem('SERVER_LOGIN_REJECTED', severity, address, {
      message: `Redis ${role} ${address} is running, but rejects the login of its proxy ${proxy.address}`,
      fix: "Make the server's requirepass or ACL user match the proxy's backend_password again. There is no failover for this",
    });
  }
  if (condition === 'loading') {
    return createProblem('SERVER_LOADING', severity, address, {
      message: `Redis ${role} ${address} is loading its data and replies LOADING`,
      remediation:
        role === 'master' && peers.length > 0 ? 'It is failed over if a replica is in sync' : null,
      fix: 'Wait for it. Restarting it would begin the loading again',
    });
  }
  return createProblem('SERVER_BUSY', severity, address, {
    message: `Redis ${role} ${address} is running a script or function that has not ended, and replies BUSY`,
    fix:
      `Send "SCRIPT KILL" or, for a function, "FUNCTION KILL" to proxy ${proxy.address}. ` +
      `If the reply is UNKILLABLE, wait, or send "SHUTDOWN NOSAVE" to ${address} and start it again`,
  });
}

function findMaxClientsProblem({
  address,
  role,
  slotCount,
  limitedBy,
}: NodeStatus): Problem | null {
  if (limitedBy !== 'maxclients') return null;
  return createProblem('SERVER_MAX_CLIENTS', slotCount > 0 ? 'critical' : 'warning', address, {
    message: `Redis ${role} ${address} has reached maxclients and rejects new connections`,
    fix: 'Stop clients that connect to it directly, or that block or watch keys through its proxy. Then raise its maxclients',
  });
}

function findMinReplicasProblem({ address, slotCount, limitedBy }: NodeStatus): Problem | null {
  if (limitedBy !== 'min-replicas-to-write' || slotCount === 0) return null;
  return createProblem('MIN_REPLICAS_NOT_MET', 'critical', address, {
    message: `Redis master ${address} rejects writes with NOREPLICAS, because it has min-replicas-to-write set and no working replica`,
    fix: `Restore its replica. To accept writes without one, send "CONFIG SET min-replicas-to-write 0" to ${address}`,
  });
}

function findServerProblem(
  proxy: ProxyStatus,
  node: NodeStatus,
  conditions: ClusterConditions,
): Problem | null {
  const { address, role, replication } = node;
  const master = role === 'replica' ? (node.peers[0] ?? null) : null;
  const label = `Redis server ${address}`;
  const reported = proxy.report?.servers.find((server) => server.address === address);
  if (reported?.state === 'unsafe-replication') {
    return createProblem('REPLICATION_UNSAFE', 'warning', address, {
      message: `Redis replica ${address} is not used: ${reported.reason}`,
      fix: 'Configure all servers of the shard as described in docs/reference/compatibility.md',
    });
  }
  const denied = findAccessProblem(node, label, 'UNDERMOON_BACKEND_PASSWORD');
  const problem = findReplicationProblem(node);
  if (denied !== null || problem === null) return denied;
  const message = `${label} ${problem}`;
  const severity = node.slotCount > 0 ? 'critical' : 'warning';
  if (replication === null) {
    const advice = adviseOnOutage(proxy, [node], conditions);
    const details = { message: `Redis ${role} ${address} ${problem}`, ...advice };
    return role === 'master'
      ? createProblem('MASTER_UNREACHABLE', severity, address, details)
      : createProblem('REPLICA_UNREACHABLE', 'warning', address, details);
  }
  if (node.isIncoming) return null;
  if (replication.role !== role || replication.masterAddress !== master) {
    return createProblem('WRONG_ROLE', severity, address, {
      message,
      remediation: 'Its proxy assigns the role as soon as that is safe',
      fix: `If this lasts, look for the reason in the log of proxy ${proxy.address}${conditions.how.log('proxy', proxy.address)}`,
    });
  }
  const isMasterDown = master !== null && conditions.down.has(master);
  if (node.lagging && !isMasterDown) {
    const { maxLossSeconds: seconds } = node.lagging;
    const loss = seconds === 0 ? 'no acknowledged write' : `up to ${seconds} s of writes`;
    return createProblem('REPLICA_LAGGING', 'warning', address, {
      message: `${message}; a failover would lose ${loss}`,
      remediation: `It is catching up, and can be promoted until it ${seconds === 0 ? 'restarts or needs a full sync' : 'is more than failover_max_loss behind'}`,
      fix: `If this lasts, check its load and its connection to ${master}`,
    });
  }
  const details = isMasterDown
    ? {
        message: `Redis replica ${address} cannot replicate from its unavailable master ${master}`,
        fix: 'Do not restart the replica: it may have the only copy of the data',
      }
    : {
        message,
        remediation: 'It is synchronizing with its master',
        fix: `If this lasts, check its log${conditions.how.log('redis', address)}, and that it can connect and log in to ${master}`,
      };
  return createProblem('REPLICA_OUT_OF_SYNC', 'warning', address, details);
}

function findResetProblem({ address, reason, hasDataLoss, slotCount }: NodeStatus): Problem | null {
  if (reason === undefined || hasDataLoss) return null;
  return createProblem('SERVER_NOT_RESET', slotCount > 0 ? 'critical' : 'warning', address, {
    message: `Redis server ${address} is not used, because it cannot be reset for this cluster: ${reason}`,
    remediation: 'Its proxy keeps trying',
    fix: 'Remove the cause, or delete its data files and restart it',
  });
}

function findServingProblem(proxy: ProxyStatus, node: NodeStatus): Problem | null {
  const { address, peers } = node;
  const replicas = peers.join(' or ');
  if (node.hasDataLoss) {
    return createProblem('MASTER_RESTARTED', 'critical', address, {
      message: `Redis server ${address} is not serving: it has restarted and may have less data than its replica ${replicas}${node.reason === undefined ? '' : ` (${node.reason})`}`,
      remediation: 'It gets no traffic, so that it cannot overwrite the replica',
      fix:
        'Start the replica and its proxy if they are down. ' +
        `If the replica is up and has the data to keep, run "undermoon proxy failover ${proxy.address} --node ${address} --force". ` +
        `Only if the replica's data is lost for good, send "UMCTL SERVE ${address}" to the proxy's control port ${getControlAddress(proxy.address)}, which overwrites the replica and loses the writes that only it has`,
    });
  }
  if (!isWaiting(node)) return null;
  const lease =
    peers.length === 0 ? '' : `no lease from the proxy of its replica ${replicas}, and `;
  return createProblem('MASTER_NOT_SERVING', 'critical', address, {
    message: `Redis server ${address} is not serving: it has ${lease}no confirmation from the broker that it may serve solo`,
    remediation: `Its proxy keeps requesting ${peers.length === 0 ? 'it' : 'both'}`,
    fix: CHECK_COORDINATOR,
  });
}

function describeSaveError(
  proxy: ProxyStatus,
  node: NodeStatus,
  { down, unwritable }: ClusterConditions,
): Problem {
  const { address, peers, slotCount, condition } = node;
  const canSwitch = slotCount > 0 && peers.some((peer) => !down.has(peer) && !unwritable.has(peer));
  const isRejecting = condition === 'write-error';
  const drain = `; meanwhile, "undermoon proxy drain ${proxy.address}" promotes its replicas`;
  return createProblem('DISK_WRITE_ERROR', slotCount === 0 ? 'warning' : 'critical', address, {
    message: `Redis server ${address} cannot write to disk and ${isRejecting ? 'rejects writes with MISCONF' : 'may reject writes'}`,
    remediation:
      isRejecting && canSwitch ? 'Its replica takes over if it is in sync and can write' : null,
    fix: `${FREE_DISK}${canSwitch ? drain : ''}`,
  });
}
