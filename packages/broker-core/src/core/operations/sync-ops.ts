import type { ShardRecord, StoredCluster } from '@undermoon/broker-api';
import {
  type Epoch,
  getReplicaRunId,
  getReplicaState,
  getSyncState,
  type InSyncReplica,
  nextEpoch,
  type NodeAddress,
  type ShardSync,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import { canHostMasters, createSuccessorRecord } from '../placement/promotion.ts';
import { done, type ApplyContext, type StoreEvent, type StoreStep } from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import { isDown, markBlocked } from '../state/failure-reports.ts';
import { withCluster, type StoreState } from '../state/model.ts';
import { trackFormerlyInSync } from '../state/shard-record.ts';
import {
  withRecord,
  findMember,
  listMasterShards,
  withShards,
  type Shard,
} from '../state/shard.ts';
import { renewMigrations, storeRoleChange } from './migration-ops.ts';
import { toPromotionEvent } from './promotion-ops.ts';

/**
 * Applies the masters' requests, each as a compare-and-swap on the record of its shard. Outdated requests are
 * ignored. The changed records of a cluster share one new epoch, which is also their version.
 */
export function syncShards(
  state: StoreState,
  requests: readonly SyncRequest[],
  context: ApplyContext,
): StoreStep {
  const events: StoreEvent[] = [];
  let next = state;
  for (const request of requests) {
    const member = findMember(next, request.proxy);
    if (member === null) continue;
    const shard = listMasterShards(member).find((each) => matches(each, request));
    // A version from this very batch cannot have reached the master.
    if (shard === undefined || request.version > state.globalEpoch) continue;
    const { cluster } = member;
    if (request.successor !== undefined) {
      const step = promoteSuccessor(next, cluster, shard, request.successor);
      next = step.state;
      events.push(...step.events);
      continue;
    }
    const isBumped = cluster.epoch > state.globalEpoch;
    const version = isBumped ? cluster.epoch : nextEpoch(next.globalEpoch);
    const inSync = decideInSync(cluster, shard, request, (proxy) =>
      isUnreachable(state, proxy, context),
    );
    const record = createRecord(shard, { ...request, inSync }, version, context.nowSeconds);
    const updated = withShards(cluster, [withRecord(shard, record)]);
    // A restarted destination may have lost slots that it had taken, and their commit may still be in flight.
    const isRestarted = shard.sync.isTracked && shard.sync.masterRunId !== request.masterRunId;
    const imports = cluster.migrations.filter(({ to }) => to === shard.id);
    const changed = isRestarted ? renewMigrations(updated, imports, version) : updated;
    next = isBumped ? withCluster(next, cluster.name, changed) : bumpCluster(next, changed);
    // The master is alive, so the reason for which its failover was blocked is outdated.
    next = markBlocked(next, request.proxy, request.master, null);
    events.push(
      ...describeRestart(cluster, shard, request),
      ...describeChange(cluster, shard, record.sync),
    );
  }
  return done(next, events);
}

function matches({ master, replicas, sync }: Shard, request: SyncRequest): boolean {
  const named = replicas.filter(({ address }) =>
    request.inSync.some(({ node }) => node === address),
  );
  return (
    master === request.master &&
    sync.version === request.version &&
    named.length === request.inSync.length
  );
}

/** Promotes the replica that a new master has found to be ahead of it. That master has just seen its run ID. */
function promoteSuccessor(
  state: StoreState,
  cluster: StoredCluster,
  shard: Shard,
  successor: NodeAddress,
): StoreStep {
  const replica = shard.replicas.find(({ address }) => address === successor);
  const isInSync = getReplicaState(shard.sync, successor) === 'promoting';
  if (replica === undefined || !isInSync || !canHostMasters(state, replica.proxy))
    return done(state, []);
  const record = createSuccessorRecord({ shard, replica }, nextEpoch(state.globalEpoch));
  const changed = withShards(cluster, [withRecord({ ...shard, master: successor }, record)]);
  const event = toPromotionEvent(cluster, { shard, replica });
  return done(storeRoleChange(state, cluster, changed), [event]);
}

/** It takes a majority of the coordinators, because one of them may share the host, and the fault, of the master. */
function isUnreachable(state: StoreState, proxy: NodeAddress, context: ApplyContext): boolean {
  const { unreachable = [] } = context;
  const votes = unreachable.filter((proxies) => proxies.includes(proxy)).length;
  return 2 * votes > unreachable.length || isDown(state, proxy, context);
}

/** Only replicas that are in the set can be lagging. If none is left, the master goes solo. */
function decideInSync(
  { config }: StoredCluster,
  { sync, replicas, masterProxy }: Shard,
  { inSync, masterRunId, brokerLeaseMs }: SyncRequest,
  isProxyDown: (proxy: NodeAddress) => boolean,
): readonly InSyncReplica[] {
  if (brokerLeaseMs === 0 || masterRunId === null) return inSync;
  // The master may not know the current settings yet.
  const isAllowed = config.failoverMaxLoss > 0;
  if (!isAllowed || sync.requestId === null || sync.masterRunId !== masterRunId) return [];
  // Writes need not wait for replicas that the coordinators have lost too.
  const down =
    config.durability === 'replicated' && !isProxyDown(masterProxy)
      ? replicas.filter(({ proxy }) => isProxyDown(proxy))
      : [];
  return inSync.filter(
    ({ node, runId }) =>
      runId !== null &&
      runId === getReplicaRunId(sync, node) &&
      !down.some(({ address }) => address === node),
  );
}

function createRecord(
  shard: Shard,
  request: SyncRequest,
  version: Epoch,
  nowSeconds: number,
): ShardRecord {
  const { sync: before, leftSyncAt, formerReplica } = shard;
  const { id: requestId, masterRunId, inSync } = request;
  // The master holds the previous lease until it learns of this one, which may be shorter.
  const brokerLeaseMs =
    request.brokerLeaseMs && Math.max(request.brokerLeaseMs, before.brokerLeaseMs);
  const sync = trackFormerlyInSync(shard, {
    isTracked: true,
    version,
    term: before.term,
    requestId,
    masterRunId,
    inSync,
    brokerLeaseMs,
    ...(before.witness && { witness: before.witness }),
    ...(before.witness && request.isWitnessed && { isWitnessed: true }),
  });
  if (getSyncState(sync) === 'in-sync') return { sync, leftSyncAt: null };
  const wasInSync = ['in-sync', 'promoting'].includes(getSyncState(before));
  return { sync, leftSyncAt: wasInSync ? nowSeconds : leftSyncAt, formerReplica };
}

function describeChange({ name }: StoredCluster, shard: Shard, sync: ShardSync): StoreEvent[] {
  const { id, masterProxy: address, master, sync: before } = shard;
  const subject = { name, shard: id, address, master };
  return shard.replicas.flatMap(({ address: replica }): StoreEvent[] => {
    const state = getReplicaState(sync, replica);
    const isSame =
      state === getReplicaState(before, replica) &&
      getReplicaRunId(sync, replica) === getReplicaRunId(before, replica);
    if (isSame || state === 'promoting' || state === 'untracked') return [];
    return [{ kind: `replica-${state}`, ...subject, replica }];
  });
}

/** A restarted master reports its new run ID unless an intact replica takes over. The event means that writes may be lost. */
function describeRestart(
  { name, config }: StoredCluster,
  { id, masterProxy: address, master, sync }: Shard,
  request: SyncRequest,
): StoreEvent[] {
  if (sync.masterRunId === null || sync.masterRunId === request.masterRunId) return [];
  // With `async`, a successor may have stopped before it had caught up.
  const hadAllWrites = config.durability !== 'async' || getSyncState(sync) !== 'promoting';
  if (request.isCleanRestart === true && hadAllWrites) return [];
  return [{ kind: 'master-restarted', name, shard: id, address, master }];
}
