import { SLOT_COUNT } from '@undermoon/slots';
import * as z from 'zod';
import { listOf, omitDefault, pairOf, typed } from '../payloads/codecs.ts';
import { countSchema, nodeAddressSchema } from '../payloads/primitives.ts';
import { wireObject, type RequestValue } from '../payloads/wire-object.ts';
import {
  REPLICAS_MAX,
  shardServerSchema,
  type PlannedShard,
  type ShardServer,
} from './stored-cluster.ts';

export const SHAPE_FIELDS = {
  /** The number of shards, from 1 to 16,384. */
  shards: z.int().min(1).max(SLOT_COUNT).optional(),
  /** The number of replicas per shard, from 0 to 2. */
  replicas: z.int().min(0).max(REPLICAS_MAX).optional(),
};

/** The size of a cluster with the layout `shards`. */
export interface ClusterShape {
  /** From 1 to 16,384. */
  readonly shards: number;
  /** Per shard, from 0 to 2. Defaults to 1. */
  readonly replicas?: number | undefined;
}

/** Formats a shape, such as `3 shards with 1 replica each`. */
export function formatShape(shape: { readonly shards: number; readonly replicas: number }): string {
  const { shards, replicas } = shape;
  const copies =
    replicas === 0 ? 'without replicas' : `with ${replicas} replica${replicas === 1 ? '' : 's'}`;
  return shards === 1
    ? `1 shard ${copies}`
    : `${shards} shards ${copies}${replicas > 0 ? ' each' : ''}`;
}

export const shapeRequestSchema = wireObject(
  {
    ...SHAPE_FIELDS,
    /** Converts a cluster of chunks. That moves no data, and cannot be reversed. */
    layout: z.literal('shards').optional(),
    /** Members that leave the cluster. Their servers are moved to other proxies first. Default: those of the change in progress. */
    vacate: z.array(nodeAddressSchema).optional(),
    /** Removes shards even if the data does not fit into the remaining ones. */
    isForced: omitDefault(z.boolean(), false),
  },
  { isForced: 'force' },
  // Every field is optional, so a misspelled one would succeed without changing anything.
  z.strictObject,
);

/** A change to the shape of a cluster. An omitted number keeps its desired value. */
export interface ShapeRequest extends RequestValue<typeof shapeRequestSchema> {}

export const shapeStatusSchema = wireObject({
  /** The number of shards that own or are receiving slots. */
  shards: countSchema,
  /** The fewest replicas that any shard has, whether or not they are in sync. */
  replicas: countSchema,
  desiredShards: countSchema,
  desiredReplicas: countSchema,
  /**
   * - `complete`: no change is in progress. Unless it was cancelled, the last one ended with every replica in sync.
   * - `syncing`: servers are being added, synced, switched over or removed.
   * - `migrating`: slots are being migrated.
   * - `cleanup`: the sources are deleting their migrated keys. Emptied shards are removed afterwards.
   */
  phase: z.enum(['complete', 'syncing', 'migrating', 'cleanup']),
  /** Why the change may not finish by itself, or `null`. */
  blocker: z.string().nullable(),
});

/** The current and the desired shape of a cluster. */
export interface ShapeStatus extends z.output<typeof shapeStatusSchema> {}

const failureImpactSchema = wireObject({
  name: z.string(),
  /** The IDs of the shards that have no copy elsewhere. */
  lostShards: z.array(countSchema),
});

/** A host or zone. It can fail if it has no `lostShards`. */
export interface FailureImpact extends z.output<typeof failureImpactSchema> {}

const fatalHostPairSchema = wireObject({
  hosts: pairOf(z.string()),
  lostShards: z.array(countSchema),
});

/** Two hosts, and the shards that are lost if both fail. */
export interface FatalHostPair extends z.output<typeof fatalHostPairSchema> {}

const faultToleranceSchema = wireObject({
  /** Any this many hosts can fail together without the loss of a shard. */
  toleratedHostFailures: countSchema,
  /** Every host with a server of a shard. */
  hosts: listOf<FailureImpact>(failureImpactSchema),
  /** Every named zone with a server of a shard. */
  zones: listOf<FailureImpact>(failureImpactSchema),
  /** The pairs of hosts that hold the only two copies of a shard. */
  fatalHostPairs: listOf<FatalHostPair>(fatalHostPairSchema),
});

/** The failures that the data survives once all replicas are in sync, not counting those whose proxy is down. All lists are sorted by name. */
export interface FaultTolerance extends z.output<typeof faultToleranceSchema> {}

const serverChangeSchema = wireObject({
  /** The ID of the shard. */
  shard: countSchema,
  /** `null` for a server that is added. */
  from: typed<ShardServer>(shardServerSchema).nullable(),
  /** `null` for a server that is removed. */
  to: typed<ShardServer>(shardServerSchema).nullable(),
});

/** A server that is added, removed or moved, or a master that is switched over. */
export interface ServerChange extends z.output<typeof serverChangeSchema> {}

export const shapePlanSchema = wireObject({
  /** The shards afterwards. The first server of each becomes its master. */
  shards: listOf<PlannedShard>(
    wireObject({ id: countSchema, servers: listOf<ShardServer>(shardServerSchema) }),
  ),
  replicas: countSchema,
  /** The IDs of the shards that are added. */
  addedShards: z.array(countSchema),
  /** The IDs of the shards that are emptied and removed. */
  removedShards: z.array(countSchema),
  /** The changes to the shards that stay. Each new server needs a full sync. */
  serverChanges: listOf<ServerChange>(serverChangeSchema),
  /** The masters that hand over to another server. Neither `from` nor `to` is `null`. */
  switchovers: listOf<ServerChange>(serverChangeSchema),
  faultTolerance: typed<FaultTolerance>(faultToleranceSchema),
});

/** The shards of a cluster after a change, and what moves to get there. */
export interface ShapePlan extends z.output<typeof shapePlanSchema> {}
