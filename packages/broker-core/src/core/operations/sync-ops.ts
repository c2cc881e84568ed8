import type { ShardRecord } from '@undermoon/broker-api';
import {
  type ClusterConfig,
  nextEpoch,
  type Epoch,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import { done, type ApplyContext, type StoreEvent, type StoreStep } from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import { markBlocked } from '../state/failure-reports.ts';
import { withCluster, type StoreState } from '../state/model.ts';
import { getRecordedReplica, withRecord } from '../state/shard-record.ts';
import { findMember, listMasterShards, withShards, type Shard } from '../state/shard.ts';
import { renewMigrations } from './migration-ops.ts';

type GrantedState = 'in-sync' | 'lagging' | 'out-of-sync';

/**
 * Applies the masters' requests, each as a compare-and-swap on the record of its shard. Outdated requests are
 * ignored. Each changed cluster gets one new epoch, which is also the new version of its changed records.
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
    const isBumped = cluster.epoch > state.globalEpoch;
    const version = isBumped ? cluster.epoch : nextEpoch(next.globalEpoch);
    const granted = decideState(shard, request, cluster.config);
    const record = createRecord(shard, request, granted, version, context.nowSeconds);
    const updated = withShards(cluster, [withRecord(shard, record)]);
    // A restarted destination may have lost slots that it had taken, and their commit may still be in flight.
    const isRestarted =
      shard.sync.state !== 'untracked' && shard.sync.masterRunId !== request.masterRunId;
    const imports = cluster.migrations.filter(({ to }) => to === shard.id);
    const changed = isRestarted ? renewMigrations(updated, imports, version) : updated;
    next = isBumped ? withCluster(next, cluster.name, changed) : bumpCluster(next, changed);
    const { proxy: address, master, replica } = request;
    // The master is alive, so the reason for which its failover was blocked is outdated.
    next = markBlocked(next, address, master, null);
    if (granted === 'lagging' && shard.sync.state === 'lagging') continue;
    events.push({
      kind: `replica-${granted}`,
      name: cluster.name,
      shard: shard.id,
      address,
      master,
      replica,
    });
  }
  return done(next, events);
}

function matches(shard: Shard, request: SyncRequest): boolean {
  const { master, sync } = shard;
  const replica = getRecordedReplica(shard)?.address;
  return (
    master === request.master && replica === request.replica && sync.version === request.version
  );
}

/** A request for a lease that cannot be granted marks the replica out of sync, which makes the master go solo. */
function decideState({ sync }: Shard, request: SyncRequest, config: ClusterConfig): GrantedState {
  if (request.kind !== 'lease') return request.kind === 'mark-in-sync' ? 'in-sync' : 'out-of-sync';
  const isEligible =
    (sync.state === 'in-sync' || sync.state === 'lagging') &&
    sync.masterRunId === request.masterRunId &&
    sync.replicaRunId === request.replicaRunId;
  // The master may not know the current settings yet.
  const isAllowed = config.durability !== 'replicated' && config.failoverMaxLoss > 0;
  return isEligible && isAllowed ? 'lagging' : 'out-of-sync';
}

function createRecord(
  { sync, leftSyncAt, formerReplica }: Shard,
  { id: requestId, masterRunId, replicaRunId }: SyncRequest,
  state: GrantedState,
  version: Epoch,
  nowSeconds: number,
): ShardRecord {
  const record = { state, version, requestId, masterRunId, replicaRunId };
  if (state === 'in-sync') return { sync: record, leftSyncAt: null };
  const wasInSync = sync.state === 'in-sync' || sync.state === 'promoting';
  return {
    sync: state === 'lagging' ? record : { ...record, replicaRunId: null },
    leftSyncAt: wasInSync ? nowSeconds : leftSyncAt,
    ...(formerReplica && { formerReplica }),
  };
}
