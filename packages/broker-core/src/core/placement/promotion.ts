// Promotion rules. A replica is promoted only if its proxy reports right now that it is reachable, replicates this
// master, and was in sync when the master failed. A replica that lags by at most `copyGapMs` is promoted after a
// minute, in case the old master returns with all its data. In every other case the old master keeps its slots
// until an administrator forces the failover.

import type { Chunk, ChunkPart, BlockedReasonCode } from '@undermoon/broker-api';
import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import {
  CHUNK_PARTS,
  getHalf,
  getMasterIndex,
  getPeerIndex,
  type NodeIndex,
} from '../state/model.ts';
import type { StoreState } from '../state/model.ts';
import type { ProxyStatus, BackendStatus } from '../state/proxy-status.ts';

/** A replica that is a candidate for promotion. */
export interface Promotion {
  readonly nodeAddress: NodeAddress;
  /** The replica's proxy. */
  readonly proxyAddress: NodeAddress;
  /** The current master and its proxy. */
  readonly masterAddress: NodeAddress;
  readonly masterProxyAddress: NodeAddress;
}

/** The reason a replica cannot be promoted. */
export interface PromotionBlocker {
  readonly reason: BlockedReasonCode;
  readonly message: string;
}

/** Inputs for judging a replica's lag. */
export interface LagLimits {
  /** Time for which the master has been down. */
  readonly downMs: number;
  readonly copyGapMs: number;
}

/** Lists the replicas to promote when a chunk half is demoted. Empty if the half hosts no masters. */
export function promotionsAwayFrom(chunk: Chunk, half: ChunkPart): Promotion[] {
  return CHUNK_PARTS.map((part) => getMasterIndex(chunk.rolePosition, part))
    .filter((master) => getHalf(master) === half)
    .map((master) => createPromotion(chunk, getPeerIndex(master)));
}

/** Checks whether a proxy can receive masters in a planned switch: it must not be failed, reported or drained. */
export function canHostMasters(state: StoreState, address: NodeAddress): boolean {
  const isDrained = state.proxies.get(address)?.isDrained ?? false;
  return !isDrained && !state.failedProxies.has(address) && !state.failures.has(address);
}

/** Returns the replica that balancing would promote, or `null` if the chunk is balanced or a half is unavailable. */
export function promotedByBalance(state: StoreState, chunk: Chunk): Promotion | null {
  const { rolePosition } = chunk;
  if (rolePosition === 'Normal') return null;
  if (!chunk.proxyAddresses.every((address) => canHostMasters(state, address))) return null;
  return createPromotion(
    chunk,
    getMasterIndex('Normal', rolePosition === 'FirstChunkMaster' ? 1 : 0),
  );
}

/** Lists the replicas that balancing a cluster would promote. */
export function promotedInCluster(state: StoreState, name: ClusterName): Promotion[] {
  const chunks = state.clusters.get(name)?.chunks ?? [];
  return chunks.flatMap((chunk) => promotedByBalance(state, chunk) ?? []);
}

/**
 * Proxies check their replicas every second. A replica of a live master is only considered current if it was
 * confirmed in sync more recently than this.
 */
const FRESH_MS = 2500;

/**
 * Sync is checked once per second, so on a healthy link the last confirmation can be up to 3 s older than the
 * failure. A replica with more lag than this is missing writes.
 */
const IN_SYNC_LAG_MS = 4000;

/** Time that a lagging replica waits for the old master, whose host or network may only be restarting. */
const MASTER_RETURN_WAIT_MS = 60_000;

/**
 * Checks whether a replica can replace a failed master.
 * @returns The reason promotion is blocked, or `null` if it is allowed.
 */
export function findPromotionBlocker(
  promotion: Promotion,
  statuses: readonly ProxyStatus[],
  { downMs, copyGapMs }: LagLimits,
): PromotionBlocker | null {
  const { nodeAddress: node, proxyAddress: proxy, masterAddress: master } = promotion;
  const servers = statuses.find((status) => status.proxy === proxy)?.servers ?? null;
  if (servers === null) {
    return { reason: 'PARTNER_DOWN', message: `the replica's proxy ${proxy} is unreachable` };
  }
  const status = servers.find((server) => server.node === node);
  if (status?.master !== master) {
    return { reason: 'COPY_UNKNOWN', message: `${node} is not replicating ${master} yet` };
  }
  if (!status.reportsHealth) return null;
  if (status.downForMs > 0) {
    return { reason: 'REPLICA_DOWN', message: `${proxy} cannot reach the replica ${node}` };
  }
  const masterStatus = findMasterStatus(promotion, statuses);
  // The master restarted with less data than its replica, so waiting for it gains nothing.
  if (masterStatus?.isBehindReplica === true) return null;
  if (status.lastInSyncAgoMs === null) {
    const message = `the replica ${node} has not been seen in sync`;
    return { reason: 'COPY_UNKNOWN', message };
  }
  if (masterStatus?.downForMs === 0 && status.lastInSyncAgoMs > FRESH_MS) {
    const message = `${master} is reachable again, and the replica ${node} is missing its latest writes`;
    return { reason: 'COPY_OLD', message };
  }
  // Without a report, take the down time from the master's proxy, or else from the replica's proxy.
  const unreachableMs =
    masterStatus === undefined ? status.lastContactAgoMs : masterStatus.downForMs;
  const goneMs = Math.max(downMs, unreachableMs ?? 0);
  const behindMs = status.lastInSyncAgoMs - goneMs;
  const isAllowed = behindMs <= copyGapMs;
  if (isAllowed && (behindMs <= IN_SYNC_LAG_MS || goneMs >= MASTER_RETURN_WAIT_MS)) return null;
  const seconds = Math.round(behindMs / 1000);
  const lack = `the replica ${node} may be missing the last ${seconds} s of writes before the failure was detected`;
  const until = `, and will be promoted once ${master} has been down for ${MASTER_RETURN_WAIT_MS / 1000} s`;
  return { reason: 'COPY_OLD', message: isAllowed ? `${lack}${until}` : lack };
}

/** Describes the last known key counts of a master and its replica. Returns an empty string if none are known. */
export function describeKeysAtRisk(promotion: Promotion, statuses: readonly ProxyStatus[]): string {
  const { masterAddress, nodeAddress } = promotion;
  const master = findMasterStatus(promotion, statuses);
  const replica = statuses
    .flatMap(({ servers }) => servers ?? [])
    .find(({ node }) => node === nodeAddress);
  const parts: string[] = [];
  if (master?.restartedEmpty === true) {
    parts.push(`${masterAddress} restarted without its data`);
  }
  for (const status of [master, replica]) {
    if (status === undefined || status.keyCount === null) continue;
    const verb = status.downForMs > 0 && !status.restartedEmpty ? 'had' : 'has';
    parts.push(`${status.node} ${verb} ${status.keyCount} keys`);
  }
  return parts.join(', ');
}

/** Returns the master's status, or `undefined` if its proxy was unreachable or not queried. */
function findMasterStatus(
  { masterAddress, masterProxyAddress }: Promotion,
  statuses: readonly ProxyStatus[],
): BackendStatus | undefined {
  const own = statuses.find(({ proxy }) => proxy === masterProxyAddress)?.servers;
  return own?.find(({ node }) => node === masterAddress);
}

/** Checks whether a replica is in sync right now, so that it can take over from a live master. */
export function isInSync(promotion: Promotion, statuses: readonly ProxyStatus[]): boolean {
  const { nodeAddress, proxyAddress, masterAddress } = promotion;
  const replica = statuses
    .find(({ proxy }) => proxy === proxyAddress)
    ?.servers?.find(({ node }) => node === nodeAddress);
  const master = findMasterStatus(promotion, statuses);
  if (replica === undefined || master === undefined) return false;
  const isSynced =
    !replica.reportsHealth || (replica.downForMs === 0 && replica.lastInSyncAgoMs !== null);
  return (
    replica.master === masterAddress && isSynced && replica.isFollowing && master.downForMs === 0
  );
}

function createPromotion({ nodeAddresses, proxyAddresses }: Chunk, node: NodeIndex): Promotion {
  const master = getPeerIndex(node);
  return {
    nodeAddress: nodeAddresses[node],
    proxyAddress: proxyAddresses[getHalf(node)],
    masterAddress: nodeAddresses[master],
    masterProxyAddress: proxyAddresses[getHalf(master)],
  };
}
