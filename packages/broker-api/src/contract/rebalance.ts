import * as z from 'zod';
import { listOf, orDefault, typed } from '../payloads/codecs.ts';
import {
  clusterNameSchema,
  countSchema,
  countTextSchema,
  nodeAddressSchema,
  rangesSchema,
} from '../payloads/primitives.ts';
import { wireObject, type RequestValue } from '../payloads/wire-object.ts';
import { CLUSTER_CODES, MIGRATE_CODES } from './clusters.ts';
import { defineRoutes } from './route.ts';

/** The bounds and defaults of the numbers in a `RebalanceQuery`. */
export const REBALANCE_LIMITS = {
  thresholdPercent: { min: 1, max: 1000, default: 5 },
  sampleSeconds: { min: 1, max: 3600, default: 10 },
} as const;

const metricSchema = z.enum(['memory', 'traffic']);

function bounded(limits: Readonly<Record<'min' | 'max' | 'default', number>>) {
  return orDefault(countTextSchema.check(z.gte(limits.min), z.lte(limits.max)), limits.default);
}

const rebalanceQuerySchema = wireObject({
  by: metricSchema,
  /** A master is relieved only if it exceeds its share by more than this. From 1 to 1,000. Default: 5. */
  thresholdPercent: bounded(REBALANCE_LIMITS.thresholdPercent),
  /** How long traffic is measured, and the time limit for scanning keys. From 1 to 3,600. Default: 10. */
  sampleSeconds: bounded(REBALANCE_LIMITS.sampleSeconds),
});

/** What to measure and plan for. */
export interface RebalanceQuery extends RequestValue<typeof rebalanceQuerySchema> {}

/** What a rebalance evens out: the bytes of the keys, or the key accesses per second. */
export type RebalanceMetric = RebalanceQuery['by'];

const moveSchema = wireObject({
  from: nodeAddressSchema,
  to: nodeAddressSchema,
  ranges: rangesSchema,
});

/** Slots to migrate between two masters. */
export interface SlotMove extends z.output<typeof moveSchema> {}

const loadSchema = wireObject({
  slotCount: countSchema,
  bytes: countSchema,
  /** Key accesses per second, or `null` if traffic was not measured. */
  traffic: countSchema.nullable(),
});

/** What a set of slots amounts to. `bytes` and `traffic` are estimates. */
export interface SlotLoad extends z.output<typeof loadSchema> {}

const masterLoadSchema = wireObject({
  address: nodeAddressSchema,
  before: typed<SlotLoad>(loadSchema),
  after: typed<SlotLoad>(loadSchema),
});

/** A master before and after a rebalance. */
export interface MasterLoad extends z.output<typeof masterLoadSchema> {}

const warningSchema = wireObject({
  /**
   * - `SLOT_TOO_LARGE`: a slot cannot be split, and moving it would not help.
   * - `INSUFFICIENT_MEMORY`: the other masters would exceed 90% of their `maxmemory`.
   * - `NEEDS_ANOTHER_RUN`: a second rebalance after this one can relieve the master further.
   * - `INCOMPLETE_SAMPLE`: the keys that were scanned in time do not explain the master's memory usage.
   */
  code: z.enum(['SLOT_TOO_LARGE', 'INSUFFICIENT_MEMORY', 'NEEDS_ANOTHER_RUN', 'INCOMPLETE_SAMPLE']),
  master: nodeAddressSchema,
  /** The slot for `SLOT_TOO_LARGE`, and otherwise `null`. */
  slot: countSchema.nullable(),
  message: z.string(),
});

/** A reason why a rebalance leaves a master above its share, or why its estimates may be wrong. */
export interface RebalanceWarning extends z.output<typeof warningSchema> {}

const rebalancePlanSchema = wireObject({
  clusterName: clusterNameSchema,
  by: metricSchema,
  masters: listOf<MasterLoad>(masterLoadSchema),
  /** Empty if the cluster is balanced, or cannot be improved. */
  moves: listOf<SlotMove & SlotLoad>(wireObject({ ...moveSchema.fields, ...loadSchema.fields })),
  warnings: listOf<RebalanceWarning>(warningSchema),
});

/** The measured load of a cluster's masters, and the migrations that would even it out. */
export interface RebalancePlan extends z.output<typeof rebalancePlanSchema> {}

/** Routes that even out the load of a cluster. The response of the first is a valid body for the second. */
export const REBALANCE_ROUTES = defineRoutes('migrations', {
  planRebalance: {
    method: 'GET',
    path: '/api/v3/clusters/rebalance_plan/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Measures memory or traffic per slot and returns the moves that would even it out.',
    lookup: 'name',
    query: rebalanceQuerySchema,
    response: rebalancePlanSchema,
    codes: [...CLUSTER_CODES, 'MIGRATION_RUNNING', 'MIGRATION_UNSUPPORTED', 'STATS_UNAVAILABLE'],
    isLongRunning: true,
  },
  moveSlots: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/move/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Plans the given slot migrations, such as the moves of a rebalance plan.',
    body: wireObject({ moves: listOf<SlotMove>(moveSchema).min(1).max(4096) }),
    codes: [...MIGRATE_CODES, 'INVALID_MIGRATION_TASK'],
    hasDryRun: true,
  },
});
