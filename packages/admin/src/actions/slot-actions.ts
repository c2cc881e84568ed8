// The plans for starting, pausing and cancelling slot migrations.
import {
  BrokerClientError,
  type BrokerClient,
  type RebalancePlan,
} from '@undermoon/broker-api/client';
import { formatBytes } from '@undermoon/runtime';

import { planRebalance, rebalanceCluster } from '../clusters/scale-cluster.ts';
import { runOperation } from '../context.ts';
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
  const run: ActionPlan['run'] = async (admin) => {
    const left = await runOperation(admin, [], (context) => cancel(context.broker, cluster));
    if (left === 0) return { message: `The slot migrations of cluster ${cluster} were cancelled.` };
    const message = `${left} of the migrations could not be cancelled and will finish.`;
    const reason =
      'A migration cannot be cancelled if its slots were already handed over, or its source is unreachable or runs undermoon 0.6.';
    return { message, warnings: [reason], isPartial: true };
  };
  const common = { cluster, command, run };
  if (!isMigrating && (shape?.phase ?? 'complete') === 'complete')
    return { ...common, summary: `Cluster ${cluster} has no slot migrations.`, isEmpty: true };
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

/** Returns the number of migrations that continue. */
async function cancel(broker: BrokerClient, cluster: string): Promise<number> {
  const { length: before } = (await broker.migrations(cluster)).migrations;
  try {
    await broker.cancelMigrations(cluster);
  } catch (error) {
    const isTooLate = error instanceof BrokerClientError && error.code === 'MIGRATION_RUNNING';
    if (isTooLate && before > 0) return before;
    throw error;
  }
  return (await broker.migrations(cluster)).migrations.length;
}
