import { isDeepStrictEqual } from 'node:util';
import {
  addNodesSchema,
  addNodesUpToSchema,
  clusterMigrationsToJson,
  clusterPlanToJson,
  dryRunSchema,
  moveSlotsSchema,
  nodesToJson,
  REBALANCE_LIMITS,
  rebalancePlanToJson,
  rebalanceQuerySchema,
  type StoredCluster,
} from '@undermoon/broker-api';
import type { ClusterName } from '@undermoon/cluster-meta';
import { apply } from '../core/operations/apply.ts';
import { buildRebalancePlan } from '../core/operations/rebalance-plan.ts';
import { isMigrating } from '../core/state/model.ts';
import type { StoreCommand } from '../core/state/command.ts';
import { BrokerError } from '../errors.ts';
import { planBetween } from '../core/placement/preview.ts';
import { clusterMigrations, clusterView } from '../core/state/query.ts';
import { listShards } from '../core/state/shard.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import { sampleCluster } from '../proxies/sample-cluster.ts';
import { checkServersCanMigrate } from '../store/migration-support.ts';
import {
  parseBody,
  requireCluster,
  parseNameParam,
  EMPTY,
  json,
  mutate,
  parseQuery,
  type RouteCall,
  type RouteContext,
  type RouteReply,
  type RouteDefinition,
} from './route-definition.ts';

/** Routes for scaling clusters and controlling slot migrations. */
export const SCALE_ROUTES: readonly RouteDefinition[] = [
  { route: 'addNodes', body: 'json', handle: addNodes },
  { route: 'addNodesUpTo', body: 'json', handle: addNodesUpTo },
  { route: 'deleteFreeNodes', handle: createChangeHandler('delete-free-nodes') },
  { route: 'expandCluster', handle: createChangeHandler('expand') },
  { route: 'shrinkCluster', handle: shrinkCluster },
  { route: 'scaleCluster', handle: scaleCluster },
  { route: 'rebalanceCluster', handle: createChangeHandler('rebalance') },
  { route: 'planRebalance', isLongRunning: true, handle: planRebalance },
  { route: 'moveSlots', body: 'json', handle: moveSlots },
  { route: 'migrations', handle: migrations },
  { route: 'pauseMigrations', handle: createControlHandler('pause-migrations') },
  { route: 'resumeMigrations', handle: createControlHandler('resume-migrations') },
  { route: 'cancelMigrations', handle: cancelMigrations },
];

type ScaleCommand = Extract<
  StoreCommand,
  {
    kind:
      | 'add-nodes'
      | 'add-nodes-up-to'
      | 'delete-free-nodes'
      | 'expand'
      | 'shrink'
      | 'rebalance'
      | 'move-slots'
      | 'scale';
  }
>;

function addNodes(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  return change(context, call, { kind: 'add-nodes', name, ...parseBody(call, addNodesSchema) });
}

function addNodesUpTo(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  const { nodeNumber } = parseBody(call, addNodesUpToSchema);
  return change(context, call, { kind: 'add-nodes-up-to', name, nodeNumber });
}

function shrinkCluster(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  return change(context, call, { kind: 'shrink', name, nodeNumber: parseNodeNumberParam(call) });
}

async function scaleCluster(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  const nodeNumber = parseNodeNumberParam(call);
  if (parseQuery(call, dryRunSchema).isDryRun) {
    return preview(context, name, [
      { kind: 'scale', name, nodeNumber },
      { kind: 'expand', name },
    ]);
  }
  const outcome = await context.scaleJobs.scale(name, nodeNumber, context.origin);
  return outcome.ok ? EMPTY : outcome;
}

async function planRebalance(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const {
    by,
    thresholdPercent = REBALANCE_LIMITS.thresholdPercent.default,
    sampleSeconds = REBALANCE_LIMITS.sampleSeconds.default,
  } = parseQuery(call, rebalanceQuerySchema);
  const { state } = context.runner;
  const cluster = requireCluster(context, call);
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
    const unsupported = await checkServersCanMigrate(state, cluster, context.options.proxyGateway);
    if (unsupported !== null) return unsupported;
    const sample = await sampleCluster(cluster, {
      by,
      durationMs: 1000 * sampleSeconds,
      failedProxies: state.failedProxies,
      fetchSlotStats: context.options.proxyGateway.fetchSlotStats,
      clock: context.options.clock,
      isCancelled: () => call.isAbandoned() || context.isStopping(),
    });
    // Load that went to a new master was not measured, so its slots would look idle.
    if (!isDeepStrictEqual(getLayout(cluster), getLayout(requireCluster(context, call)))) {
      const message = `the masters or slots of cluster ${cluster.name} changed during the measurement; try again`;
      return { ok: false, code: 'STATS_UNAVAILABLE', message };
    }
    return json(rebalancePlanToJson(buildRebalancePlan(state, cluster, sample, thresholdPercent)));
  } finally {
    context.measuredClusters.delete(cluster.name);
  }
}

function getLayout({ chunks }: StoredCluster): unknown {
  return chunks.map((chunk) => [listShards(chunk).map(({ master }) => master), chunk.stableSlots]);
}

function moveSlots(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  return change(context, call, { kind: 'move-slots', name, ...parseBody(call, moveSlotsSchema) });
}

function createChangeHandler(
  kind: 'delete-free-nodes' | 'expand' | 'rebalance',
): RouteDefinition['handle'] {
  return (context, call) => change(context, call, { kind, name: parseNameParam(call) });
}

function migrations(context: RouteContext, call: RouteCall): RouteReply {
  const { migrationLimit } = context.options;
  const planned = clusterMigrations(requireCluster(context, call), migrationLimit);
  return json(clusterMigrationsToJson(planned));
}

function createControlHandler(
  kind: 'pause-migrations' | 'resume-migrations',
): RouteDefinition['handle'] {
  return (context, call) => mutate(context, { kind, name: parseNameParam(call) });
}

// A running migration is cancelled only if its source agrees, because only the source knows whether it has already
// handed over the slots.
async function cancelMigrations(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  const { runner, options, origin } = context;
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
}

async function change(
  context: RouteContext,
  call: RouteCall,
  command: ScaleCommand,
): Promise<RouteReply> {
  if (parseQuery(call, dryRunSchema).isDryRun) return preview(context, command.name, [command]);
  const conflict = context.scaleJobs.findConflict(command.name);
  if (conflict !== null) return conflict;
  const step = await context.runner.run(command, context.origin);
  if (!step.outcome.ok) return step.outcome;
  const added = step.events.find((event) => event.kind === 'nodes-added');
  const cluster = step.state.clusters.get(command.name);
  if (added === undefined || cluster === undefined) return EMPTY;
  const { nodes } = clusterView(step.state, cluster, context.options.migrationLimit);
  return json(nodesToJson(nodes.slice(-added.nodeNumber)));
}

/**
 * Applies the commands to a copy of the state and returns the plan. Only a failure of the first command is an
 * error.
 */
export async function preview(
  context: RouteContext,
  name: ClusterName,
  commands: readonly StoreCommand[],
): Promise<RouteReply> {
  const before = context.runner.state;
  let state = before;
  for (const command of commands) {
    const unsupported = await context.runner.check(command);
    if (unsupported !== null) return unsupported;
    const step = apply(state, command, context.applyContext());
    if (!step.outcome.ok && command === commands[0]) return step.outcome;
    if (step.outcome.ok) state = step.state;
  }
  const plan = planBetween(before, state, name);
  return plan === null ? json({ plan: null }) : json(clusterPlanToJson(plan));
}

function parseNodeNumberParam({ params }: RouteCall): number {
  const text = params['nodeNumber'] ?? '';
  if (/^\d{1,9}$/.test(text)) return Number(text);
  const message = 'nodeNumber: expected an integer';
  throw new BrokerError('INVALID_REQUEST', message, { field: 'nodeNumber' });
}
