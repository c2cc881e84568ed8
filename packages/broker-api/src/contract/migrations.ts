import { MIGRATION_TASK_CODEC } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { fromJsonCodec, listOf, typed } from '../payloads/codecs.ts';
import { clusterNameSchema, countSchema, nodeAddressSchema } from '../payloads/primitives.ts';
import { wireObject } from '../payloads/wire-object.ts';
import { ALLOCATION_CODES, CLUSTER_CODES, MIGRATE_CODES } from './clusters.ts';
import { defineRoutes } from './route.ts';
import { shapePlanSchema, type ShapePlan } from './shapes.ts';

const migrationTaskSchema = fromJsonCodec(MIGRATION_TASK_CODEC);

const migrationStatusSchema = wireObject({
  task: migrationTaskSchema,
  isRunning: z.boolean(),
});

/** A queued or running migration. Proxies see only the running ones. */
export interface MigrationStatus extends z.output<typeof migrationStatusSchema> {}

const clusterMigrationsSchema = wireObject({
  clusterName: clusterNameSchema,
  /** True if the migrations are paused until they are resumed. */
  isPaused: z.boolean(),
  /** Listed in start order. */
  migrations: listOf<MigrationStatus>(migrationStatusSchema),
});

/** All migrations of a cluster. */
export interface ClusterMigrations extends z.output<typeof clusterMigrationsSchema> {}

const clusterPlanSchema = wireObject({
  clusterName: clusterNameSchema,
  /** Number of nodes after the change. */
  nodeNumber: countSchema,
  /** Proxies that would join, in order. */
  addedProxies: z.array(nodeAddressSchema),
  /** Proxies that would become free. */
  removedProxies: z.array(nodeAddressSchema),
  /** Total number of slots that would be migrated. */
  slotCount: countSchema,
  /** The migrations that would be planned, using the current master addresses. Their epochs are provisional. */
  tasks: z.array(migrationTaskSchema),
  /** Present if the cluster would have the layout `shards`. */
  shape: typed<ShapePlan>(shapePlanSchema).optional(),
});

/** The effect that a cluster change would have, as returned for `dry_run=true`. */
export interface ClusterPlan extends z.output<typeof clusterPlanSchema> {}

/** The schema of the response to a dry run. */
export const dryRunResponseSchema: z.ZodType<{ readonly plan: ClusterPlan }> = wireObject({
  plan: clusterPlanSchema,
});

/** Routes that plan and control slot migrations. */
export const MIGRATION_ROUTES = defineRoutes('migrations', {
  expandCluster: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/expand/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Plans slot migrations to the nodes that have no slots.',
    codes: [...MIGRATE_CODES, 'SLOTS_ALREADY_EVEN'],
    hasDryRun: true,
  },
  shrinkCluster: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/shrink/:name/:nodeNumber',
    role: 'operate',
    scope: 'cluster',
    summary: 'Plans slot migrations that empty the last chunks.',
    codes: [...MIGRATE_CODES, 'FREE_NODE_FOUND', 'INVALID_NODE_NUMBER', 'LAYOUT_MISMATCH'],
    hasDryRun: true,
  },
  scaleCluster: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/auto/:name/:nodeNumber',
    role: 'operate',
    scope: 'cluster',
    summary: 'Scales a cluster to the given number of nodes and plans the slot migrations.',
    codes: [
      ...MIGRATE_CODES,
      ...ALLOCATION_CODES,
      'FREE_NODE_FOUND',
      'SLOTS_ALREADY_EVEN',
      'PROXY_NOT_SYNC',
    ],
    hasDryRun: true,
  },
  rebalanceCluster: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/rebalance/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Plans slot migrations that give every master its share of the slots.',
    codes: [...MIGRATE_CODES, 'SLOTS_ALREADY_EVEN'],
    hasDryRun: true,
  },
  migrations: {
    method: 'GET',
    path: '/api/v3/clusters/migrations/:name',
    role: 'read',
    scope: 'cluster',
    summary: 'Lists the queued and running migrations of a cluster.',
    lookup: 'name',
    response: clusterMigrationsSchema,
    codes: ['CLUSTER_NOT_FOUND'],
  },
  pauseMigrations: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/pause/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Pauses running migrations and keeps queued ones from starting.',
    codes: [...CLUSTER_CODES, 'MIGRATION_TASK_NOT_FOUND'],
  },
  resumeMigrations: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/resume/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Resumes paused migrations.',
    codes: CLUSTER_CODES,
  },
  cancelMigrations: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/cancel/:name',
    role: 'operate',
    scope: 'cluster',
    summary:
      'Cancels the migrations that are queued or whose source has not handed over the slots, and any change of shape.',
    codes: [...CLUSTER_CODES, 'MIGRATION_RUNNING', 'MIGRATION_TASK_NOT_FOUND'],
  },
  commitMigration: {
    method: 'PUT',
    path: '/api/v3/clusters/migrations',
    role: 'admin',
    summary: 'Commits a finished migration and assigns its slots to the destination.',
    body: migrationTaskSchema,
    codes: ['CLUSTER_NOT_FOUND', 'INVALID_MIGRATION_TASK', 'MIGRATION_TASK_NOT_FOUND'],
    fieldCodes: { 'slot_range.tag': 'INVALID_MIGRATION_TASK' },
  },
});
