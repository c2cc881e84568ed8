import {
  BrokerClientError,
  fitsInMemory,
  REBALANCE_LIMITS,
  type BrokerClient,
  type RebalancePlan,
  type RebalanceQuery,
} from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';

import { throwIfAborted } from '../abort.ts';
import {
  checkPositiveInteger,
  runAbortable,
  toClusterName,
  type ClusterOptions,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import {
  followMigrations,
  type ScalingContext,
  type ScalingEvent,
} from '../migrations/follow-migrations.ts';
import { countNodesAfterMigrations } from '../migrations/slot-ownership.ts';
import { CHUNK_NODES, freeNodes, hasFreeChunk } from './free-nodes.ts';

/** Options of `removeFreeNodes`. */
export interface ScalingOptions extends ClusterOptions {
  /** Called as the slot migrations make progress. */
  readonly onProgress?: ((event: ScalingEvent) => void) | undefined;
}

/** Options of `planRebalance`. */
export interface RebalancePlanOptions extends ClusterOptions, RebalanceQuery {}

/** Options of `rebalanceCluster`. */
export interface RebalanceOptions extends ScalingOptions {
  /** Resolves as soon as the migrations are planned. They continue on their own. */
  readonly detach?: boolean | undefined;
  /** A result of `planRebalance` to carry out. By default, the number of slots is evened out. */
  readonly plan?: RebalancePlan | undefined;
}

/** Options of `scaleCluster`. */
export interface ScaleOptions extends Omit<RebalanceOptions, 'plan'> {
  /** The desired number of Redis servers, a multiple of 4. */
  readonly nodes: number;
  /** Scales in even if the data does not fit into `maxmemory` of the remaining masters. */
  readonly force?: boolean | undefined;
}

/** The result of `scaleCluster` and `rebalanceCluster`. */
export interface ScalingResult {
  /** The number of slot migrations that were planned. */
  readonly migrationCount: number;
}

/**
 * Scales a cluster out or in, waits for the slot migrations, and removes nodes that are left without
 * slots. Aborting does not stop the migrations; calling it again resumes the wait.
 * @throws AdminError INSUFFICIENT_MEMORY, MIGRATION_PAUSED, MIGRATION_CANCELLED or INTERRUPTED
 */
export function scaleCluster(options: ScaleOptions): Promise<ScalingResult> {
  return runScaling(options, ['nodes', 'force', 'detach'], async (context) => {
    const { broker, cluster, signal } = context;
    const { nodes, force = false, detach = false } = options;
    checkPositiveInteger('nodes', nodes);
    if (!(await isAlreadyPlanned(broker, cluster, nodes))) {
      if (!force) await checkMemory(broker, cluster, nodes);
      // The broker would remove free nodes at once, with the keys that they have not deleted yet.
      const current = (await broker.cluster(cluster))?.nodes ?? [];
      const isScaleIn = nodes < current.length && nodes % CHUNK_NODES === 0;
      if (isScaleIn && hasFreeChunk(current)) await freeNodes(context, nodes);
      throwIfAborted(signal);
      await broker.scaleCluster(cluster, nodes);
    }
    const [{ migrations }, info] = await Promise.all([
      broker.migrations(cluster),
      broker.clusterInfo(cluster),
    ]);
    const migrationCount = migrations.length;
    const surplusNodes = migrationCount === 0 ? 0 : info.nodeNumber - nodes;
    context.emit({ type: 'planned', migrationCount, surplusNodes });
    if (!detach && migrationCount > 0) await followMigrations(context);
    if (!detach && surplusNodes > 0) await freeNodes(context, nodes);
    return { migrationCount };
  });
}

/**
 * Runs the memory check of `scaleCluster` without changing anything.
 * @throws AdminError INSUFFICIENT_MEMORY
 */
export function checkScaleIn(options: ClusterOptions & Pick<ScaleOptions, 'nodes'>): Promise<void> {
  return runAbortable(options, ['cluster', 'nodes'], async ({ broker }) => {
    checkPositiveInteger('nodes', options.nodes);
    return checkMemory(broker, toClusterName(options.cluster), options.nodes);
  });
}

/**
 * Measures the memory or traffic of every slot, and returns the migrations that would even it out across the masters.
 * It changes nothing. Pass the result to `rebalanceCluster`.
 * @throws AdminError INVALID_ARGUMENT or INTERRUPTED
 */
export function planRebalance(options: RebalancePlanOptions): Promise<RebalancePlan> {
  return runScaling(options, ['by', 'thresholdPercent', 'sampleSeconds'], async (context) => {
    const { by, thresholdPercent, sampleSeconds } = options;
    if (by !== 'memory' && by !== 'traffic') {
      throw new AdminError('INVALID_ARGUMENT', 'by: expected "memory" or "traffic"');
    }
    for (const name of ['thresholdPercent', 'sampleSeconds'] as const) {
      const { min, max } = REBALANCE_LIMITS[name];
      const value = options[name] ?? min;
      if (Number.isInteger(value) && value >= min && value <= max) continue;
      throw new AdminError(
        'INVALID_ARGUMENT',
        `${name}: expected an integer from ${min} to ${max}`,
      );
    }
    return context.broker.planRebalance(context.cluster, { by, thresholdPercent, sampleSeconds });
  });
}

/**
 * Migrates slots until every master has its share of them, or as `plan` says.
 * @throws AdminError MIGRATION_PAUSED, MIGRATION_CANCELLED or INTERRUPTED
 */
export function rebalanceCluster(options: RebalanceOptions): Promise<ScalingResult> {
  return runScaling(options, ['detach', 'plan'], async (context) => {
    const { broker, cluster } = context;
    const { plan } = options;
    if (plan === undefined) await broker.rebalanceCluster(cluster);
    else if (plan.moves.length > 0) await broker.moveSlots(cluster, plan.moves);
    const migrationCount =
      plan?.moves.length ?? (await broker.migrations(cluster)).migrations.length;
    context.emit({ type: 'planned', migrationCount, surplusNodes: 0 });
    if (options.detach !== true && migrationCount > 0) await followMigrations(context);
    return { migrationCount };
  });
}

/** Waits until the nodes without slots have deleted their keys, then removes them from the cluster. */
export function removeFreeNodes(options: ScalingOptions): Promise<void> {
  return runScaling(options, [], (context) => freeNodes(context));
}

function runScaling<Options extends ScalingOptions, Result>(
  options: Options,
  ownOptions: readonly (keyof Options & string)[],
  operation: (context: ScalingContext) => Promise<Result>,
): Promise<Result> {
  return runAbortable(options, ['cluster', 'onProgress', ...ownOptions], async (context) => {
    const emit = (event: ScalingEvent): void => {
      if (!context.signal.aborted) options.onProgress?.(event);
    };
    return operation({ ...context, cluster: toClusterName(options.cluster), emit });
  });
}

/** Checks whether pending migrations already lead to a cluster of this size. */
async function isAlreadyPlanned(
  broker: BrokerClient,
  name: ClusterName,
  nodes: number,
): Promise<boolean> {
  const [{ migrations }, cluster] = await Promise.all([
    broker.migrations(name),
    broker.cluster(name),
  ]);
  const tasks = migrations.map(({ task }) => task);
  return tasks.length > 0 && countNodesAfterMigrations(cluster?.nodes ?? [], tasks) === nodes;
}

/** Masters that run out of memory during a scale-in would reject client writes. */
async function checkMemory(broker: BrokerClient, name: ClusterName, nodes: number): Promise<void> {
  const { nodeNumberWithSlots } = await broker.clusterInfo(name);
  if (nodes >= nodeNumberWithSlots) return;
  const memory = await broker.clusterMemory(name).catch((error: unknown) => {
    // Brokers of undermoon 0.6 do not have this route.
    if (error instanceof BrokerClientError) return null;
    throw error;
  });
  if (memory === null || memory.maxBytes === null) return;
  const capacity = (memory.maxBytes * nodes) / nodeNumberWithSlots;
  if (fitsInMemory(memory, capacity)) return;
  const [used, left] = [memory.usedBytes, capacity].map((bytes) => Math.ceil(bytes / 1024 / 1024));
  throw new AdminError(
    'INSUFFICIENT_MEMORY',
    `cannot scale in cluster ${name}: not enough memory. The data uses ${used} MB; the remaining masters have ${left} MB, of which 10% must stay free. Increase maxmemory`,
  );
}
