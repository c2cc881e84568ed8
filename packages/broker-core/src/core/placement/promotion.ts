// The promotion rule, for failover, drain and balance alike. It is that of Kafka's in-sync replica set (KIP-903): a
// replica is promoted only if it is in the in-sync set of the shard's record, and it is still the recorded process.
// No timestamps are involved. The statuses are fetched before the command is applied, but the record is the one that
// the command meets, so of a request to drop a replica and its promotion exactly one wins. The other replicas and the old
// master stay in the set, so a second promotion is always possible.
//
// The record means nothing if no master has reported or the replica's proxy grants no leases. Any replica that has
// completed a sync is promoted then, without protection against split brain.

import type { BlockedReason, ShardRecord, ShardServer, StoredCluster } from '@undermoon/broker-api';
import {
  compareMarkers,
  getLaggingLossSeconds,
  getReplicaRunId,
  getReplicaState,
  getSyncState,
  UNTRACKED,
  type ClusterConfig,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { formatTime } from '@undermoon/runtime';
import { isUnusable } from '../state/client-outage.ts';
import type { StoreState } from '../state/model.ts';
import {
  findBackendStatus,
  isReachable,
  type BackendStatus,
  type ProxyStatus,
} from '../state/proxy-status.ts';
import { createOutOfSync, isTracked, trackFormerlyInSync } from '../state/shard-record.ts';
import { withRecord, withShards, type Shard } from '../state/shard.ts';

/** A replica that is to become the master of its shard. */
export interface Promotion {
  readonly shard: Shard;
  readonly replica: ShardServer;
}

/** The reason a replica cannot be promoted, and what forcing it would lose. */
export type PromotionBlocker = Pick<BlockedReason, 'reason' | 'message' | 'loss'>;

/** Lists the possible promotions of a shard, in order of preference. */
export function listPromotions(shard: Shard): Promotion[] {
  return shard.replicas.map((replica) => ({ shard, replica }));
}

/**
 * Chooses the replica to promote: the one with the highest offset among those that may be promoted, or else the best
 * one to force. Ties go to the first. Returns `null` if the shard has none.
 */
export function chooseSuccessor(
  state: StoreState,
  shard: Shard,
  statuses: readonly ProxyStatus[],
): Promotion | null {
  const getStatus = ({ replica }: Promotion): BackendStatus | undefined =>
    findBackendStatus(statuses, replica.proxy, replica.address);
  const isAllowed = (each: Promotion): boolean => findPromotionBlocker(each, statuses) === null;
  const preferences: readonly ((each: Promotion, index: number, all: Promotion[]) => boolean)[] = [
    isAllowed,
    (each) => isReachable(getStatus(each)),
    (each) => isAllowed(each) || getStatus(each)?.keyCount !== 0,
    ({ replica }) => getReplicaState(shard.sync, replica.address) !== 'out-of-sync',
    (each) => getStatus(each)?.isUp === true,
    // A server that has restarted from its AOF has a commit marker, but no offset.
    (each, _, all) =>
      isAllowed(each) ||
      all.every((other) => compareMarkers(getStatus(each)?.marker, getStatus(other)?.marker) >= 0),
    (each) => getStatus(each)?.needsUpgrade !== true,
    ({ replica }) => canHostMasters(state, replica.proxy),
  ];
  const [first = null, ...others] = preferences.reduce(
    (candidates, isPreferred) =>
      candidates.some(isPreferred) ? candidates.filter(isPreferred) : candidates,
    listPromotions(shard),
  );
  // An unknown offset decides nothing. The successor compares itself with the others before it takes over.
  const isAhead = (one: Promotion, other: Promotion): boolean =>
    (getStatus(one)?.finalOffset ?? -Infinity) > (getStatus(other)?.finalOffset ?? Infinity);
  return first && others.reduce((best, each) => (isAhead(each, best) ? each : best), first);
}

/** Chooses the replica that a forced failover of `address` promotes. Returns `null` if the master has the best reachable copy. */
export function chooseForcedSuccessor(
  state: StoreState,
  shard: Shard,
  {
    address,
    statuses,
  }: { readonly address: NodeAddress; readonly statuses: readonly ProxyStatus[] },
): Promotion | null {
  const promotion = chooseSuccessor(state, shard, statuses);
  const master = findBackendStatus(statuses, shard.masterProxy, shard.master);
  if (promotion === null || !isReachable(master)) return promotion;
  if (findPromotionBlocker(promotion, statuses) === null) return promotion;
  const replica = findBackendStatus(statuses, promotion.replica.proxy, promotion.replica.address);
  if (master?.restart === undefined || !isReachable(replica)) return null;
  // The master's proxy may not reach a replica that the broker does.
  if (master.keyCount === 0 && !master.marker && (replica?.keyCount ?? 0) > 0) return promotion;
  const givesWay =
    master.restart === 'behind' || (master.restart === 'rival' && address === shard.masterProxy);
  return givesWay ? promotion : null;
}

/** Returns the reason a replica must not replace its master, or `null` if it may. */
export function findPromotionBlocker(
  promotion: Promotion,
  statuses: readonly ProxyStatus[],
): PromotionBlocker | null {
  const { shard } = promotion;
  const { master, sync } = shard;
  const { address: replica, proxy: replicaProxy } = promotion.replica;
  const status = findBackendStatus(statuses, replicaProxy, replica);
  if (status === undefined) {
    const message = `the replica's proxy ${replicaProxy} is unreachable, rejects the broker's login or has no roles yet`;
    return { reason: 'PARTNER_DOWN', message, loss: describeUnknownLoss(promotion) };
  }
  const hasRecord = isRecordValid(shard, status);
  if (!status.isUp || (hasRecord && status.runId === null)) {
    const message = `the replica ${replica} is down or still loading its data`;
    return { reason: 'REPLICA_DOWN', message, loss: describeUnknownLoss(promotion) };
  }
  if (!shard.hasSlots) return null;
  const keys =
    status.keyCount === null
      ? ''
      : ` (it has ${status.keyCount} ${status.keyCount === 1 ? 'key' : 'keys'})`;
  const isInSync = hasRecord
    ? getReplicaState(sync, replica) !== 'out-of-sync'
    : status.master === master && status.hasSynced;
  if (!isInSync) {
    const message = `the replica ${replica} is not in sync with ${master}${keys}`;
    return { reason: 'REPLICA_OUT_OF_SYNC', message, loss: describeMissedWrites(promotion) };
  }
  if (hasRecord && status.runId !== getReplicaRunId(sync, replica)) {
    const message = `the replica ${replica} has restarted since it was last in sync${keys}`;
    return { reason: 'REPLICA_RESTARTED', message, loss: describeMissedWrites(promotion) };
  }
  return null;
}

/** Returns the reason a lagging replica must not replace a master that has not been reported as down, or `null`. */
export function findLaggingBlocker(
  { shard, replica }: Promotion,
  config: ClusterConfig,
): PromotionBlocker | null {
  const loss =
    getSyncState(shard.sync) === 'lagging' ? describeLaggingLoss({ shard, replica }, config) : null;
  if (loss === null || !shard.hasSlots) return null;
  const message = `the replica ${replica.address} is lagging, and the coordinators have not reported ${shard.master} as down`;
  return { reason: 'REPLICA_OUT_OF_SYNC', message, loss };
}

/** Checks whether a replica can take over from a live master: it must also be replicating that master right now. */
export function canSwitchOver(promotion: Promotion, statuses: readonly ProxyStatus[]): boolean {
  const { shard, replica } = promotion;
  const status = findBackendStatus(statuses, replica.proxy, replica.address);
  if (status === undefined || findPromotionBlocker(promotion, statuses) !== null) return false;
  if (status.needsUpgrade) return false;
  if (!shard.hasSlots) return true;
  if (isRecordValid(shard, status) && getReplicaState(shard.sync, replica.address) !== 'in-sync')
    return false;
  return status.master === shard.master && status.isLinked;
}

/** Checks whether a proxy can receive masters in a planned switchover: it must not be failed, reported, drained or unusable. */
export function canHostMasters(state: StoreState, address: NodeAddress): boolean {
  const proxy = state.proxies.get(address);
  if (proxy?.isDrained === true || isUnusable(proxy)) return false;
  return !state.failedProxies.has(address) && !state.failures.has(address);
}

/**
 * Promotes replicas, whether or not the rule allows it. The order of each shard's servers stays the same.
 * @param version The epoch with which the cluster will be stored.
 */
export function promote(
  cluster: StoredCluster,
  promotions: readonly Promotion[],
  statuses: readonly ProxyStatus[],
  version: Epoch,
): StoredCluster {
  const promoted = promotions.map((promotion) => {
    const { shard, replica } = promotion;
    const record = isTracked(shard) ? createPromotedRecord(promotion, statuses, version) : shard;
    return withRecord({ ...shard, master: replica.address }, record);
  });
  return withShards(cluster, promoted);
}

function createPromotedRecord(
  { shard, replica }: Promotion,
  statuses: readonly ProxyStatus[],
  version: Epoch,
): ShardRecord {
  const status = findBackendStatus(statuses, replica.proxy, replica.address);
  if (status?.isManaged === false)
    return { sync: { ...UNTRACKED, version, term: version }, leftSyncAt: null };
  // A shard without slots is promoted in any state, so check the rule as if it had some.
  if (findPromotionBlocker({ shard: { ...shard, hasSlots: true }, replica }, statuses) !== null) {
    // Naming the process makes its proxy serve it, instead of waiting to compare it with the old master.
    const { sync } = createOutOfSync(version, status?.runId ?? null);
    const forced = { ...sync, brokerLeaseMs: shard.sync.brokerLeaseMs };
    const reported = shard.sync.requestId === null ? undefined : shard.master;
    return { sync: trackFormerlyInSync(shard, forced, reported), leftSyncAt: null };
  }
  return createSuccessorRecord({ shard, replica }, version);
}

/** Creates the record of a shard whose in-sync replica is promoted. */
export function createSuccessorRecord({ shard, replica }: Promotion, version: Epoch): ShardRecord {
  const { master, sync: before, leftSyncAt } = shard;
  const others = before.inSync.filter(({ node }) => node !== replica.address);
  // The old master comes first. The broker lease stays, because the master that holds it may have heard of none of the promotions since.
  const sync = {
    ...before,
    version,
    term: version,
    requestId: null,
    masterRunId: getReplicaRunId(before, replica.address),
    inSync: [{ node: master, runId: before.masterRunId }, ...others],
  };
  return { sync, leftSyncAt: sync.brokerLeaseMs > 0 ? leftSyncAt : null };
}

/** States what a promotion may lose because the replica is lagging, or returns `null` if nothing. */
export function describeLaggingLoss(promotion: Promotion, config: ClusterConfig): string | null {
  const { sync } = promotion.shard;
  const isLagging = sync.brokerLeaseMs > 0 && sync.inSync.length > 0;
  const seconds = isLagging ? getLaggingLossSeconds(config, sync) : 0;
  return seconds === 0 ? null : `up to ${seconds} s of ${describeMissedWrites(promotion)}`;
}

function isRecordValid(shard: Shard, replica: BackendStatus): boolean {
  return isTracked(shard) && replica.isManaged;
}

function describeMissedWrites({ shard: { master, leftSyncAt }, replica }: Promotion): string {
  if (leftSyncAt === null) return `all data of ${master} that ${replica.address} does not have`;
  const time = formatTime(leftSyncAt * 1000, 'seconds');
  return `the writes that ${master} has acknowledged since about ${time}`;
}

function describeUnknownLoss(promotion: Promotion): string {
  const { shard, replica } = promotion;
  const all = `all data of ${shard.master} if ${replica.address} comes back empty`;
  return shard.leftSyncAt === null ? all : `${describeMissedWrites(promotion)}, or ${all}`;
}
