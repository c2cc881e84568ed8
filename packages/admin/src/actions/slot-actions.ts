// The plans for starting, pausing and cancelling slot migrations.
import {
  BrokerClientError,
  type BrokerClient,
  type RebalancePlan,
} from '@undermoon/broker-api/client';
import { formatBytes } from '@undermoon/runtime';

import { fetchCluster } from '../clusters/fetch-cluster.ts';
import { planRebalance, rebalanceCluster } from '../clusters/scale-cluster.ts';
import { runOperation } from '../context.ts';
import { isSlotOwnedBy } from '../migrations/slot-ownership.ts';
import { formatSlots } from '../slot-ranges.ts';
import type { Action, ActionPlan } from './action.ts';
import { describeChange, formatCommand } from './describe-change.ts';

export async function planEvenSlots(
  broker: BrokerClient,
  action: Action<'rebalance'>,
): Promise<ActionPlan> {
  const { cluster } = action;
  const common = { cluster, command: `undermoon cluster rebalance ${cluster}` };
  try {
    const plan = await broker.previewChange({ kind: 'rebalanceCluster', name: cluster });
    return {
      ...common,
      ...(await describeChange(broker, plan)),
      summary: `Migrate ${plan.slotCount} slots so that every master of cluster ${cluster} has its share.`,
      run: createRebalanceRun(action, plan.slotCount),
    };
  } catch (error) {
    if (!(error instanceof BrokerClientError) || error.code !== 'SLOTS_ALREADY_EVEN') throw error;
    const summary = `The slots of cluster ${cluster} are already balanced.`;
    return { ...common, summary, isEmpty: true, run: createRebalanceRun(action, 0) };
  }
}

export async function planEvenLoad(
  broker: BrokerClient,
  action: Action<'rebalance'>,
  by: RebalancePlan['by'],
): Promise<ActionPlan> {
  const { cluster, thresholdPercent, sampleSeconds } = action;
  const plan = await planRebalance({ broker, cluster, by, thresholdPercent, sampleSeconds });
  const { masters, moves } = plan;
  const slotCount = moves.reduce((sum, move) => sum + move.slotCount, 0);
  const warnings = plan.warnings.map(({ message }) => message);
  const emptyCount = masters.filter(({ after }) => after.slotCount === 0).length;
  if (emptyCount > 0)
    warnings.push(`Masters that stay without slots: ${emptyCount}. Rebalance by slots first.`);
  if (masters.every(({ before }) => before.traffic === 0))
    warnings.push(`Cluster ${cluster} had no traffic. Measure it under typical load.`);
  const flags = { by, threshold: thresholdPercent, sample: sampleSeconds };
  return {
    cluster,
    isEmpty: slotCount === 0,
    summary:
      slotCount === 0
        ? `No migration would spread the ${by} of cluster ${cluster} more evenly.`
        : `Migrate ${slotCount} slots to even out the ${by} of cluster ${cluster}.`,
    command: formatCommand(`cluster rebalance ${cluster}`, flags),
    steps: moves.map((move) => {
      const traffic = move.traffic === null ? '' : `, ${move.traffic} key accesses per second`;
      return `Migrate ${move.slotCount} slots (${formatBytes(move.bytes)}${traffic}) from ${move.from} to ${move.to}: ${formatSlots([move])}`;
    }),
    warnings,
    masters,
    details: { by, masters, moves, warnings: plan.warnings },
    run: createRebalanceRun(action, slotCount, plan),
  };
}

function createRebalanceRun(
  { cluster, detach }: Action<'rebalance'>,
  slotCount: number,
  plan?: RebalancePlan,
): ActionPlan['run'] {
  return async (admin, progress) => {
    if (slotCount === 0) return { message: 'Nothing was changed.' };
    await rebalanceCluster({ ...admin, ...progress, cluster, detach, plan });
    const state = detach ? 'are migrating' : 'were migrated';
    return { message: `${slotCount} slots of cluster ${cluster} ${state}.` };
  };
}

/** Plans a pause or its end. Like that of `planCancel`, the plan has no counts, which would be outdated at once. */
export async function planPause(
  broker: BrokerClient,
  { kind, cluster }: Action<'pause' | 'resume'>,
): Promise<ActionPlan> {
  const { isPaused, migrations } = await broker.migrations(cluster);
  const subject = `slot migrations of cluster ${cluster}`;
  const command = `undermoon cluster migrations ${cluster} --${kind}`;
  const run: ActionPlan['run'] = async (admin) => {
    await runOperation(admin, [], (context) => context.broker[`${kind}Migrations`](cluster));
    return { message: `The ${subject} were ${kind}d.` };
  };
  const common = { cluster, command, run };
  if (migrations.length === 0)
    return { ...common, summary: `Cluster ${cluster} has no slot migrations.`, isEmpty: true };
  if (isPaused === (kind === 'pause')) {
    const summary = `The ${subject} are ${isPaused ? 'already' : 'not'} paused.`;
    return { ...common, summary, isEmpty: true };
  }
  return {
    ...common,
    summary: `${isPaused ? 'Resume' : 'Pause'} the ${subject}.`,
    steps: isPaused ? [] : ['Stop copying keys, and start no further migration until you resume'],
  };
}

export async function planCancel(
  broker: BrokerClient,
  { cluster }: Action<'cancel'>,
): Promise<ActionPlan> {
  const { isMigrating, shape } = await broker.clusterInfo(cluster);
  const command = `undermoon cluster migrations ${cluster} --cancel`;
  const isEmpty = !isMigrating && (shape?.phase ?? 'complete') === 'complete';
  const run: ActionPlan['run'] = async (admin) => {
    const left = await runOperation(admin, [], (context) =>
      cancel(context.broker, cluster, isEmpty),
    );
    if (left === 'too-late') {
      const message = `Too late: all slots of cluster ${cluster} had already migrated, and stay at their destination.`;
      return {
        message,
        warnings: ['To move them back, scale or rebalance the cluster.'],
        isPartial: true,
      };
    }
    if (left === 0) return { message: `The slot migrations of cluster ${cluster} were cancelled.` };
    const message = `${left} of the migrations could not be cancelled and will finish.`;
    const reason =
      'A migration cannot be cancelled if its slots were already handed over, or its source is unreachable or runs undermoon 0.6.';
    return { message, warnings: [reason], isPartial: true };
  };
  const common = { cluster, command, run };
  if (isEmpty) return { ...common, summary: `Cluster ${cluster} has no slot migrations.`, isEmpty };
  return {
    ...common,
    summary: `Cancel the slot migrations of cluster ${cluster}, and any change of its shape.`,
    steps: [
      'Slots that have not been handed over stay at their source, with all their keys',
      'Slots that have already migrated stay at their destination',
    ],
    warnings: ['The slots can be left uneven. Rebalance or scale the cluster afterwards.'],
  };
}

/**
 * Returns the number of migrations that continue, or `too-late` if they have all finished.
 * @param wasIdle The plan had nothing to cancel either.
 */
async function cancel(
  broker: BrokerClient,
  cluster: string,
  wasIdle: boolean,
): Promise<number | 'too-late'> {
  const { migrations: before } = await broker.migrations(cluster);
  const { shape } = await broker.clusterInfo(cluster);
  try {
    await broker.cancelMigrations(cluster);
  } catch (error) {
    const code = error instanceof BrokerClientError ? error.code : null;
    if (code === 'MIGRATION_RUNNING' && before.length > 0) return before.length;
    if (code === 'MIGRATION_TASK_NOT_FOUND' && !wasIdle) return 'too-late';
    throw error;
  }
  const left = (await broker.migrations(cluster)).migrations.length;
  if (left > 0 || (before.length === 0 && shape?.phase !== 'cleanup')) return left;
  // The broker also accepts the request while it only cleans up after the migrations, so the effect decides.
  const { nodes } = await fetchCluster(broker, cluster);
  const hasStayed = before.some(
    ({
      task: {
        slots: { ranges, tag },
      },
    }) => tag.kind !== 'none' && isSlotOwnedBy(nodes, ranges[0]?.[0] ?? 0, tag.meta.srcNodeAddress),
  );
  const after = (await broker.clusterInfo(cluster)).shape;
  return hasStayed || after?.desiredReplicas !== shape?.desiredReplicas ? 0 : 'too-late';
}
