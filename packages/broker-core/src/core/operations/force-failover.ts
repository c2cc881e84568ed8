// A forced failover serves the best reachable copy of each blocked shard, whichever of its proxies is named:
//
// 1. A replica that the promotion rule allows.
// 2. A master that is running and has not restarted with less data than a reachable replica. Its proxy compares the two.
//    If it cannot tell which is newer, the copy on the named proxy is given up.
// 3. The best other replica, which is an unreachable one only if no server of the shard is reachable.

import { nextEpoch } from '@undermoon/cluster-meta';
import { chooseForcedSuccessor, findPromotionBlocker, promote } from '../placement/promotion.ts';
import {
  done,
  rejected,
  type ApplyContext,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { isDown, markBlocked, markFailed } from '../state/failure-reports.ts';
import { isFailoverBlocked, type StoreState } from '../state/model.ts';
import { findBackendStatus, isReachable } from '../state/proxy-status.ts';
import { createOutOfSync, trackFormerlyInSync } from '../state/shard-record.ts';
import { withRecord, withShards, type Member, type Shard } from '../state/shard.ts';
import { block, formatForceCommand } from './blocked-failover.ts';
import { renewMigrations, storeRoleChange } from './migration-ops.ts';
import { toPromotionEvent } from './promotion-ops.ts';

type Failover = StoreCommands['failover'];

/** Lists the shards that a forced failover decides: those of the member's masters, and those whose failover is blocked. */
export function listForcedShards(
  state: StoreState,
  { address, shards }: Member,
  { node, statuses }: Failover,
  context: ApplyContext,
): Shard[] {
  return shards.filter(({ master, masterProxy, servers, replicas }) => {
    if (node !== null && servers.every((each) => each.address !== node)) return false;
    if (masterProxy === address) return true;
    // The administrator has confirmed only the losses that were listed. Any other master may just be busy.
    if (!isFailoverBlocked(state, masterProxy, master)) return false;
    const status = findBackendStatus(statuses, masterProxy, master);
    if (isReachable(status)) return status?.restart !== undefined;
    return (
      isDown(state, masterProxy, context) &&
      replicas.some((each) => isReachable(findBackendStatus(statuses, each.proxy, each.address)))
    );
  });
}

/** Serves the best reachable copy of each of `member.shards`. Fails if all of them do so already. */
export function forceFailover(
  state: StoreState,
  { cluster, shards }: Member,
  command: Failover,
): StoreStep {
  const { statuses } = command;
  const version = nextEpoch(state.globalEpoch);
  const events: StoreEvent[] = [];
  let [next, changed] = [state, cluster];
  for (const shard of shards) {
    const { id, master, masterProxy: address } = shard;
    const promotion = chooseForcedSuccessor(state, shard, command);
    const status = findBackendStatus(statuses, address, master);
    const isLossy = promotion ? findPromotionBlocker(promotion, statuses) : status?.restart;
    const loading = isLossy ? findLoadingRival(shard, command) : undefined;
    if (loading !== undefined) {
      const message = `cannot fail over ${master} yet: its replica ${loading} is still loading its data, so the best copy is unknown. Try again once it has finished, or stop it to give up its data`;
      return block(state, 'REPLICA_DOWN', message, formatForceCommand(command));
    }
    if (promotion !== null) {
      changed = promote(changed, [promotion], statuses, version);
      next = markFailed(next, promotion.replica.proxy, false);
      events.push(toPromotionEvent(cluster, promotion));
    } else if (status?.restart !== undefined) {
      // Naming the process makes its proxy serve it. It may have lost slots that it was importing.
      const { brokerLeaseMs } = shard.sync;
      const forced = { ...createOutOfSync(version, status.runId).sync, brokerLeaseMs };
      const sync = trackFormerlyInSync(shard, forced, master);
      const accepted = withRecord(shard, { ...shard, sync, leftSyncAt: null });
      const imports = changed.migrations.filter(({ to }) => to === id);
      changed = renewMigrations(withShards(changed, [accepted]), imports, version);
      events.push({ kind: 'master-restarted', name: cluster.name, shard: id, address, master });
    } else continue;
    next = markBlocked(next, address, master, null);
  }
  if (changed !== cluster) return done(storeRoleChange(next, cluster, changed), events);
  const masters = shards.map(({ master }) => master).join(' and ');
  const message = `cannot fail over ${masters}: it is running, and has the best reachable copy of its data. Run "undermoon proxy drain ${command.address}" once another server can take over, or stop it first to give up its data`;
  return rejected(state, 'NO_AVAILABLE_RESOURCE', message);
}

/** Finds a replica that cannot be compared with the other reachable copies yet. */
function findLoadingRival({ servers, master }: Shard, { statuses }: Failover): string | undefined {
  const reachable = servers
    .flatMap(({ proxy, address }) => findBackendStatus(statuses, proxy, address) ?? [])
    .filter(isReachable);
  if (reachable.length < 2) return undefined;
  return reachable.find(({ node, isUp }) => node !== master && !isUp)?.node;
}
