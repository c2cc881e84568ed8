import type { RouteRequest, StoredCluster } from '@undermoon/broker-api';
import type { ClusterName } from '@undermoon/cluster-meta';
import { ok } from '@undermoon/runtime';
import { isDeepEqual } from '@undermoon/runtime/node';
import { apply } from '../core/operations/apply.ts';
import { buildRebalancePlan } from '../core/operations/rebalance-plan.ts';
import { planBetween } from '../core/operations/preview.ts';
import { listAbsentProxies } from '../core/operations/replacement-delay.ts';
import type { StoreCommand, StoreError } from '../core/state/command.ts';
import { isMigrating } from '../core/state/model.ts';
import { clusterMigrations } from '../core/state/query.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import { sampleCluster } from '../proxies/sample-cluster.ts';
import { checkServersCanMigrate } from '../surveys/migration-support.ts';
import {
  EMPTY,
  mutate,
  requireCluster,
  type DryRunReply,
  type RouteContext,
  type RouteHandlers,
  type Success,
} from './route-definition.ts';

/** Handlers that plan and control slot migrations. */
export const MIGRATION_HANDLERS: RouteHandlers<'migrations'> = {
  expandCluster: (context, { params, query }) =>
    change(context, query, { kind: 'expand', ...params }),

  shrinkCluster: (context, { params, query }) =>
    change(context, query, { kind: 'shrink', ...params }),

  rebalanceCluster: (context, { params, query }) =>
    change(context, query, { kind: 'rebalance', ...params }),

  moveSlots: (context, { params, query, body }) =>
    change(context, query, { kind: 'move-slots', ...params, ...body }),

  async scaleCluster(context, { params: { name, nodeNumber }, query }) {
    if (query.isDryRun) {
      return preview(context, name, [
        { kind: 'scale', name, nodeNumber },
        { kind: 'expand', name },
      ]);
    }
    const outcome = await context.scaleJobs.scale(name, nodeNumber, context.origin);
    return outcome.ok ? EMPTY : outcome;
  },

  async planRebalance(context, { params, query: { by, thresholdPercent, sampleSeconds } }) {
    const { state } = context.runner;
    const cluster = requireCluster(context, params.name);
    if (isMigrating(cluster)) {
      const message = `cluster ${cluster.name} has a slot migration in progress`;
      return { ok: false, code: 'MIGRATION_RUNNING', message };
    }
    if (context.measuredClusters.has(cluster.name)) {
      const message = `cluster ${cluster.name} is already being measured for another plan; try again afterwards`;
      return { ok: false, code: 'STATS_UNAVAILABLE', message };
    }
    context.measuredClusters.add(cluster.name);
    try {
      const unsupported = await checkServersCanMigrate(
        state,
        cluster,
        context.options.proxyGateway,
      );
      if (unsupported !== null) return unsupported;
      const sample = await sampleCluster(cluster, {
        by,
        durationMs: 1000 * sampleSeconds,
        failedProxies: listAbsentProxies(state, cluster),
        fetchSlotStats: context.options.proxyGateway.fetchSlotStats,
        clock: context.options.clock,
        isCancelled: () => context.isAbandoned() || context.isStopping(),
      });
      // Load that went to a new master was not measured, so its slots would look idle.
      if (!isDeepEqual(getLayout(cluster), getLayout(requireCluster(context, params.name)))) {
        const message = `the masters or slots of cluster ${cluster.name} changed during the measurement; try again`;
        return { ok: false, code: 'STATS_UNAVAILABLE', message };
      }
      return ok(buildRebalancePlan(state, cluster, sample, thresholdPercent));
    } finally {
      context.measuredClusters.delete(cluster.name);
    }
  },

  migrations: (context, { params }) =>
    ok(clusterMigrations(requireCluster(context, params.name), context.options.migrationLimit)),

  pauseMigrations: (context, { params }) =>
    mutate(context, { kind: 'pause-migrations', ...params }),

  resumeMigrations: (context, { params }) =>
    mutate(context, { kind: 'resume-migrations', ...params }),

  // A running migration is cancelled only if its source agrees, because only the source knows whether it has already
  // handed over the slots.
  async cancelMigrations({ runner, options, origin }, { params: { name } }) {
    const cluster = runner.state.clusters.get(name);
    const planned =
      cluster === undefined ? [] : clusterMigrations(cluster, options.migrationLimit).migrations;
    const running = planned.filter(({ isRunning }) => isRunning).map(({ task }) => task);
    const results = await mapInBatches(running, options.proxyGateway.requestCancel);
    const agreed = running.filter((_, index) => results[index] === 'cancelled');
    const { outcome } = await runner.run({ kind: 'cancel-migrations', name, agreed }, origin);
    if (outcome.ok) return EMPTY;
    if (outcome.code !== 'MIGRATION_RUNNING' || !results.includes('committed')) return outcome;
    const message = `the migrating slots of cluster ${name} have already been handed over and are being committed`;
    return { ...outcome, message };
  },

  commitMigration: (context, { body }) => mutate(context, { kind: 'commit-migration', task: body }),
};

function getLayout({ shards }: StoredCluster): unknown {
  return shards.map(({ id, master, slots }) => [id, master, slots]);
}

export type ClusterCommand = Extract<StoreCommand, { name: ClusterName }>;
export type DryRunQuery = RouteRequest<'expandCluster'>['query'];

/** Previews a change of a cluster's nodes or slots, or applies it unless the cluster is being scaled. */
export async function change(
  context: RouteContext,
  { isDryRun }: DryRunQuery,
  command: ClusterCommand,
): Promise<Success<undefined> | DryRunReply | StoreError> {
  if (isDryRun) return preview(context, command.name, [command]);
  return context.scaleJobs.findConflict(command.name) ?? mutate(context, command);
}

/**
 * Applies the commands to a copy of the state and returns the plan. Only a failure of the first command is an
 * error.
 */
export async function preview(
  context: RouteContext,
  name: ClusterName,
  commands: readonly StoreCommand[],
): Promise<DryRunReply | StoreError> {
  const before = context.runner.state;
  let state = before;
  for (const command of commands) {
    const unsupported = await context.runner.check(command);
    if (unsupported !== null) return unsupported;
    const step = apply(state, command, context.applyContext());
    if (!step.outcome.ok && command === commands[0]) return step.outcome;
    if (step.outcome.ok) state = step.state;
  }
  return { ok: true, plan: planBetween(before, state, name, context.applyContext()) };
}
