import type {
  ClusterPlan,
  RebalancePlan,
  RebalanceQuery,
  ShapeRequest,
} from '@undermoon/broker-api/client';
import { REBALANCE_LIMITS } from '@undermoon/broker-api/internal';

import {
  invalidArgument,
  runAbortable,
  toAddress,
  toClusterName,
  type ClusterOptions,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import {
  followCleanup,
  followMigrations,
  type ScalingContext,
  type ScalingEvent,
} from '../migrations/follow-migrations.ts';
import { followShape, requireShape } from './follow-shape.ts';
import { checkShapeOptions, rethrowShapeError, type ShapeOptions } from './shape-request.ts';

/** The options of every operation that migrates slots. */
export interface ScalingOptions extends ClusterOptions {
  /** Called as the slot migrations make progress. */
  readonly onProgress?: ((event: ScalingEvent) => void) | undefined;
  /** Waits for paused migrations to be resumed, instead of throwing MIGRATION_PAUSED. Default: false. */
  readonly waitWhilePaused?: boolean | undefined;
}

/** Options of `planRebalance`. */
export interface RebalancePlanOptions extends ClusterOptions, RebalanceQuery {}

/** Options of `rebalanceCluster`. */
export interface RebalanceOptions extends ScalingOptions {
  /** Resolves as soon as the change is planned. It continues on its own. */
  readonly detach?: boolean | undefined;
  /** A result of `planRebalance` to carry out. By default, the number of slots is evened out. */
  readonly plan?: RebalancePlan | undefined;
}

/** Options of `scaleCluster`. An omitted count stays as it is. */
export interface ScaleOptions extends Omit<RebalanceOptions, 'plan'>, ShapeOptions {
  /** The addresses of proxies that leave the cluster. Their servers are moved to other proxies first. */
  readonly vacate?: readonly string[] | undefined;
  /** Scales in even if the data does not fit into `maxmemory` of the remaining masters. */
  readonly force?: boolean | undefined;
}

/** The result of `scaleCluster` and `rebalanceCluster`. */
export interface ScalingResult {
  /** The number of slot migrations that were planned or, for a change of shape, seen to finish. */
  readonly migrationCount: number;
}

const SCALE_OPTIONS = ['shards', 'replicas', 'vacate', 'force', 'detach'] as const;

/**
 * Changes the number of shards or replicas, and waits until all slots have migrated, their sources have deleted the
 * keys, and every replica is in sync.
 * Aborting does not stop the change. Calling it again, also without any count, resumes the wait.
 * @throws AdminError INSUFFICIENT_SERVERS, INSUFFICIENT_MEMORY, REFUSED if the cluster consists of chunks,
 * MIGRATION_PAUSED, MIGRATION_CANCELLED, TIMEOUT or INTERRUPTED
 */
export function scaleCluster(options: ScaleOptions): Promise<ScalingResult> {
  return runScaling(options, SCALE_OPTIONS, async (context) => {
    const { broker, cluster } = context;
    const request = toShapeRequest(options);
    if ((request.shards ?? request.replicas ?? request.vacate) !== undefined) {
      await broker.changeShape(cluster, request).catch(rethrowShapeError);
    }
    if (options.detach === true) return { migrationCount: 0 };
    const status = requireShape(await broker.clusterInfo(cluster));
    const { shards = status.desiredShards, replicas = status.desiredReplicas } = request;
    const migrationCount = await followShape(context, { shards, replicas });
    // The broker does not wait for a cleanup that is stuck.
    await followCleanup(context);
    await checkVacated(context, request.vacate ?? []);
    return { migrationCount };
  });
}

/**
 * Returns what `scaleCluster` would move, and what could then fail. It changes nothing.
 * @throws AdminError INSUFFICIENT_SERVERS, INSUFFICIENT_MEMORY or REFUSED
 */
export function previewScaling(options: ScaleOptions): Promise<ClusterPlan> {
  return runScaling(options, SCALE_OPTIONS, ({ broker, cluster: name }) =>
    broker
      .previewChange({ kind: 'changeShape', name, ...toShapeRequest(options) })
      .catch(rethrowShapeError),
  );
}

/**
 * Converts a cluster of chunks, so that it can have any shape. That moves no data, and cannot be reversed. It does
 * nothing to any other cluster.
 * @returns The number of shards, and of replicas per shard.
 * @throws AdminError REFUSED if a proxy or coordinator runs undermoon 0.6
 */
export function convertCluster(
  options: ClusterOptions,
): Promise<{ shards: number; replicas: number }> {
  return runAbortable(options, ['cluster'], async ({ broker }) => {
    const name = toClusterName(options.cluster);
    if ((await broker.clusterInfo(name)).shape === undefined) {
      await broker.changeShape(name, { layout: 'shards' }).catch(rethrowShapeError);
    }
    const { shards, replicas } = requireShape(await broker.clusterInfo(name));
    return { shards, replicas };
  });
}

function toShapeRequest(options: ScaleOptions): ShapeRequest {
  checkShapeOptions(options);
  const { shards, replicas, force: isForced = false } = options;
  const vacate = options.vacate?.map((address) => toAddress(address, 'vacate'));
  return { shards, replicas, vacate, isForced };
}

/** Throws if one of the proxies still has a server in a shard. The counts alone do not reveal a cancelled move. */
async function checkVacated(
  { broker, cluster }: ScalingContext,
  proxies: readonly string[],
): Promise<void> {
  if (proxies.length === 0) return;
  const nodes = (await broker.cluster(cluster))?.nodes ?? [];
  const left = nodes.find(
    (node) => node.shard !== undefined && proxies.includes(node.proxyAddress),
  );
  if (left === undefined) return;
  const message = `the change was cancelled or replaced, and ${left.address} is still in shard ${left.shard}`;
  throw new AdminError('MIGRATION_CANCELLED', message);
}

/**
 * Measures the memory or traffic of every slot, and returns the migrations that would even it out across the masters.
 * It changes nothing. Pass the result to `rebalanceCluster`.
 * @throws AdminError INVALID_ARGUMENT or INTERRUPTED
 */
export function planRebalance(options: RebalancePlanOptions): Promise<RebalancePlan> {
  return runScaling(options, ['by', 'thresholdPercent', 'sampleSeconds'], async (context) => {
    const { by, thresholdPercent, sampleSeconds } = options;
    if (by !== 'memory' && by !== 'traffic')
      throw invalidArgument('by', '"memory" or "traffic"', by);
    for (const name of ['thresholdPercent', 'sampleSeconds'] as const) {
      const { min, max } = REBALANCE_LIMITS[name];
      const value = options[name] ?? min;
      if (Number.isInteger(value) && value >= min && value <= max) continue;
      throw invalidArgument(name, `an integer from ${min} to ${max}`, value);
    }
    return context.broker.planRebalance(context.cluster, { by, thresholdPercent, sampleSeconds });
  });
}

/**
 * Migrates slots until every master has its share of them, or as `plan` says, and waits until the sources have deleted the keys.
 * @throws AdminError MIGRATION_PAUSED, MIGRATION_CANCELLED, TIMEOUT or INTERRUPTED
 */
export function rebalanceCluster(options: RebalanceOptions): Promise<ScalingResult> {
  return runScaling(options, ['detach', 'plan'], async (context) => {
    const { broker, cluster } = context;
    const { plan } = options;
    if (plan === undefined) await broker.rebalanceCluster(cluster);
    else if (plan.moves.length > 0) await broker.moveSlots(cluster, plan.moves);
    const migrationCount =
      plan?.moves.length ?? (await broker.migrations(cluster)).migrations.length;
    context.emit({ type: 'planned', migrationCount });
    if (options.detach !== true && migrationCount > 0) {
      await followMigrations(context);
      await followCleanup(context);
    }
    return { migrationCount };
  });
}

function runScaling<Options extends ScalingOptions, Result>(
  options: Options,
  ownOptions: readonly (keyof Options & string)[],
  operation: (context: ScalingContext) => Promise<Result>,
): Promise<Result> {
  return runAbortable(
    options,
    ['cluster', 'onProgress', 'waitWhilePaused', ...ownOptions],
    async (context) => {
      const emit = (event: ScalingEvent): void => {
        if (!context.signal.aborted) options.onProgress?.(event);
      };
      const { waitWhilePaused } = options;
      return operation({
        ...context,
        cluster: toClusterName(options.cluster),
        emit,
        waitWhilePaused,
      });
    },
  );
}
