// The first step of a failover, shard by shard. A master is replaced by a replica if the promotion rule allows it.
// Otherwise the shard keeps its master, and the reason is stored with the proxy's failure reports (FAILOVER_BLOCKED).

import type { BlockedReason, StoredCluster } from '@undermoon/broker-api';
import { nextEpoch } from '@undermoon/cluster-meta';
import {
  chooseForcedSuccessor,
  chooseSuccessor,
  findLaggingBlocker,
  findPromotionBlocker,
  promote,
  type Promotion,
  type PromotionBlocker,
} from '../placement/promotion.ts';
import {
  done,
  type ApplyContext,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { isDown, markBlocked, markFailed } from '../state/failure-reports.ts';
import type { StoreState } from '../state/model.ts';
import { findBackendStatus } from '../state/proxy-status.ts';
import { listMasterShards, type Member, type Shard } from '../state/shard.ts';
import { block, formatForceCommand } from './blocked-failover.ts';
import { storeRoleChange } from './migration-ops.ts';
import { findRecreationBlocker } from './recreate-shards.ts';

type Explanation = Omit<BlockedReason, 'since'>;

/** Fails over the masters of a member, or only `command.node`. Succeeds only if all of them were replaced. */
export function promoteReplicas(
  state: StoreState,
  member: Member,
  command: StoreCommands['failover'],
  context: ApplyContext,
): StoreStep {
  const { address, node, statuses } = command;
  const { cluster } = member;
  const shards = listMasterShards(member).filter(({ master }) => node === null || master === node);
  const promotions: Promotion[] = [];
  const blocked: Explanation[] = [];
  const events: StoreEvent[] = [];
  const findBlocker = (promotion: Promotion): PromotionBlocker | null =>
    findPromotionBlocker(promotion, statuses) ??
    (isDown(state, address, context) ? null : findLaggingBlocker(promotion, cluster.config));
  const explain = (shard: Shard, blocker: PromotionBlocker): Explanation => ({
    ...blocker,
    loss:
      (describeRestartLoss(state, shard, command) ?? blocker.loss) + describeFormerReplica(shard),
    node: shard.master,
    command: formatForceCommand(command),
  });
  let next = state;
  for (const shard of shards) {
    const promotion = chooseSuccessor(state, shard, statuses);
    const blocker =
      promotion === null
        ? findRecreationBlocker(state, { cluster, shard }, command, context)
        : findBlocker(promotion);
    if (blocker === null) {
      if (promotion === null) {
        // Report the reason without storing it as a blocked failover. Only the master's return or an administrator can
        // end it.
        blocked.push(explain(shard, describeOnlyCopy(shard)));
        continue;
      }
      promotions.push(promotion);
      events.push(toPromotionEvent(cluster, promotion));
      next = markBlocked(next, address, shard.master, null);
      // The replica's proxy now hosts a master, so it must not be replaced.
      next = markFailed(next, promotion.replica.proxy, false);
      continue;
    }
    const explanation = explain(shard, blocker);
    const entry = { ...explanation, since: context.nowSeconds };
    blocked.push(explanation);
    // A shard without slots needs no manual action.
    if (!shard.hasSlots) continue;
    const marked = markBlocked(next, address, shard.master, entry);
    // Coordinators keep retrying, so emit the event only when the reason changes.
    if (marked !== next || !state.failures.has(address)) {
      events.push({
        kind: 'failover-blocked',
        name: cluster.name,
        shard: shard.id,
        address,
        ...explanation,
      });
    }
    next = marked;
  }
  if (promotions.length > 0) {
    const changed = promote(cluster, promotions, statuses, nextEpoch(next.globalEpoch));
    next = storeRoleChange(next, cluster, changed);
  }
  return { ...decideOutcome(next, blocked), events };
}

export function toPromotionEvent(
  { name }: StoredCluster,
  { shard, replica }: Promotion,
): StoreEvent {
  const { id, masterProxy: address, master } = shard;
  return { kind: 'replica-promoted', name, shard: id, address, master, replica: replica.address };
}

function decideOutcome(state: StoreState, blocked: readonly Explanation[]): StoreStep {
  const [first] = blocked;
  if (first === undefined) return done(state, []);
  const reasons = [...new Set(blocked.map(({ message }) => message))].join(', and ');
  const loss = blocked.map((each) => each.loss).join(', and ');
  const message = `${reasons}; "${first.command}" would lose ${loss}`;
  return block(state, first.reason, message, first.command);
}

function describeOnlyCopy({ id, master }: Shard): PromotionBlocker {
  const message = `shard ${id} has no replica to promote`;
  return { reason: 'ONLY_COPY', message, loss: `all data of ${master}` };
}

/** States what a forced failover loses if it would serve the restarted master, and otherwise returns `null`. */
function describeRestartLoss(
  state: StoreState,
  shard: Shard,
  command: StoreCommands['failover'],
): string | null {
  const status = findBackendStatus(command.statuses, shard.masterProxy, shard.master);
  if (!status?.restart || chooseForcedSuccessor(state, shard, command) !== null) return null;
  return status.keyCount === 0
    ? `all data of the shard, because ${shard.master} has restarted empty and would serve again`
    : `any writes that ${shard.master} has lost in its restart, because it would serve again`;
}

function describeFormerReplica({ formerReplica }: Shard): string {
  if (formerReplica === undefined) return '';
  return ` (the former replica ${formerReplica} may still have that data: first run SAVE there and copy its RDB file, which "undermoon import" can restore afterwards)`;
}
