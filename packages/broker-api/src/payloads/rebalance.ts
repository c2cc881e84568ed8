import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';
import { z } from 'zod';
import { rangesSchema } from './meta-store.ts';
import {
  clusterNameSchema,
  countSchema,
  countTextSchema,
  nodeAddressSchema,
} from './primitives.ts';
import { toWire, wireObject } from './wire-names.ts';

/** What a rebalance evens out: the bytes of the keys, or the key accesses per second. */
export type RebalanceMetric = 'memory' | 'traffic';

/** The bounds and defaults of the numbers in a `RebalanceQuery`. */
export const REBALANCE_LIMITS = {
  thresholdPercent: { min: 1, max: 1000, default: 5 },
  sampleSeconds: { min: 1, max: 3600, default: 10 },
} as const;

/** What to measure and plan for. */
export interface RebalanceQuery {
  readonly by: RebalanceMetric;
  /** A master is relieved only if it exceeds its share by more than this. From 1 to 1,000. Default: 5. */
  readonly thresholdPercent?: number | undefined;
  /** How long traffic is measured, and the time limit for scanning keys. From 1 to 3,600. Default: 10. */
  readonly sampleSeconds?: number | undefined;
}

/** Slots to migrate between two masters. */
export interface SlotMove {
  readonly from: NodeAddress;
  readonly to: NodeAddress;
  readonly ranges: SlotRanges;
}

/** What a set of slots amounts to. `bytes` and `traffic` are estimates. */
export interface SlotLoad {
  readonly slotCount: number;
  readonly bytes: number;
  /** Key accesses per second, or `null` if traffic was not measured. */
  readonly traffic: number | null;
}

/** A master before and after a rebalance. */
export interface MasterLoad {
  readonly address: NodeAddress;
  readonly before: SlotLoad;
  readonly after: SlotLoad;
}

/** A reason why a rebalance leaves a master above its share, or why its estimates may be wrong. */
export interface RebalanceWarning {
  /**
   * - `SLOT_TOO_LARGE`: a slot cannot be split, and moving it would not help.
   * - `INSUFFICIENT_MEMORY`: the other masters would exceed 90% of their `maxmemory`.
   * - `NEEDS_ANOTHER_RUN`: a second rebalance after this one can relieve the master further.
   * - `INCOMPLETE_SAMPLE`: the keys that were scanned in time do not explain the master's memory usage.
   */
  readonly code:
    | 'SLOT_TOO_LARGE'
    | 'INSUFFICIENT_MEMORY'
    | 'NEEDS_ANOTHER_RUN'
    | 'INCOMPLETE_SAMPLE';
  readonly master: NodeAddress;
  /** The slot for `SLOT_TOO_LARGE`, and otherwise `null`. */
  readonly slot: number | null;
  readonly message: string;
}

/** The measured load of a cluster's masters, and the migrations that would even it out. */
export interface RebalancePlan {
  readonly clusterName: ClusterName;
  readonly by: RebalanceMetric;
  readonly masters: readonly MasterLoad[];
  /** Empty if the cluster is balanced, or cannot be improved. */
  readonly moves: readonly (SlotMove & SlotLoad)[];
  readonly warnings: readonly RebalanceWarning[];
}

const metricSchema = z.enum(['memory', 'traffic']);
const loadShape = { slot_count: countSchema, bytes: countSchema, traffic: z.nullable(countSchema) };
const moveShape = { from: nodeAddressSchema, to: nodeAddressSchema, ranges: rangesSchema };

const boundedSchema = ({ min, max }: { readonly min: number; readonly max: number }) =>
  countTextSchema.pipe(z.number().min(min).max(max)).optional();

/** Parses the query parameters `by`, `threshold_percent` and `sample_seconds`. */
export const rebalanceQuerySchema: z.ZodType<RebalanceQuery> = wireObject({
  by: metricSchema,
  threshold_percent: boundedSchema(REBALANCE_LIMITS.thresholdPercent),
  sample_seconds: boundedSchema(REBALANCE_LIMITS.sampleSeconds),
});

/** Parses a list of `SlotMove`s. Other fields, such as those of a plan's moves, are dropped. */
export const slotMovesSchema: z.ZodType<readonly SlotMove[]> = z
  .array(z.object(moveShape))
  .min(1)
  .max(4096);

/** Parses `{"moves": [...]}`. A `RebalancePlan` has that form too. */
export const moveSlotsSchema: z.ZodType<{ readonly moves: readonly SlotMove[] }> = z.object({
  moves: slotMovesSchema,
});

/** Parses a `RebalancePlan`. */
export const rebalancePlanSchema: z.ZodType<RebalancePlan> = wireObject({
  cluster_name: clusterNameSchema,
  by: metricSchema,
  masters: z.array(
    z.object({
      address: nodeAddressSchema,
      before: wireObject(loadShape),
      after: wireObject(loadShape),
    }),
  ),
  moves: z.array(wireObject({ ...moveShape, ...loadShape })),
  warnings: z.array(
    z.object({
      code: z.enum([
        'SLOT_TOO_LARGE',
        'INSUFFICIENT_MEMORY',
        'NEEDS_ANOTHER_RUN',
        'INCOMPLETE_SAMPLE',
      ]),
      master: nodeAddressSchema,
      slot: z.nullable(countSchema),
      message: z.string(),
    }),
  ),
});

/** Converts a `RebalancePlan` to its JSON form. */
export function rebalancePlanToJson(plan: RebalancePlan): unknown {
  const masters = plan.masters.map(({ address, before, after }) => ({
    address,
    before: toWire(before),
    after: toWire(after),
  }));
  return toWire({ ...plan, masters, moves: plan.moves.map(toWire) });
}
