import { CLUSTER_CODEC, DURABILITIES, NODE_CODEC, type NodeMeta } from '@undermoon/cluster-meta';
import * as z from 'zod';
import {
  entriesOf,
  fromJsonCodec,
  listOf,
  omitDefault,
  omitNull,
  orNull,
  typed,
} from '../payloads/codecs.ts';
import {
  clusterNameSchema,
  countSchema,
  flagSchema,
  limitUpTo,
  nodeAddressSchema,
  pageSchema,
} from '../payloads/primitives.ts';
import { wireObject } from '../payloads/wire-object.ts';
import { defineRoutes } from './route.ts';
import { SHAPE_FIELDS, shapeRequestSchema, shapeStatusSchema, type ShapeStatus } from './shapes.ts';

const clusterInfoSchema = wireObject({
  name: clusterNameSchema,
  /** The number of Redis servers in its shards, which is four per chunk. */
  nodeNumber: countSchema,
  /** Number of masters that own slots, plus their replicas. */
  nodeNumberWithSlots: countSchema,
  isMigrating: z.boolean(),
  /** Present if the cluster has the layout `shards`. Otherwise it consists of chunks: two shards with one replica each. */
  shape: typed<ShapeStatus>(shapeStatusSchema).optional(),
});

/** A summary of a cluster, computed after applying the migration limit. */
export interface ClusterInfo extends z.output<typeof clusterInfoSchema> {}

const clusterMemorySchema = wireObject({
  /** Memory used by the data, including per-key overhead. */
  usedBytes: countSchema,
  /** The part of `usedBytes` that is on the fullest master. */
  largestBytes: countSchema.optional(),
  /** Sum of the `maxmemory` limits, or `null` if any master has no limit. */
  maxBytes: countSchema.nullable(),
  /** True if any master has an `allkeys-*` eviction policy. */
  isEvicting: z.boolean(),
});

/** The total memory of a cluster's masters, as reported by their Redis servers. */
export interface ClusterMemory extends z.output<typeof clusterMemorySchema> {}

/** Leaves headroom, because keys are never spread evenly and clients keep writing. */
const MAX_FILL_RATIO = 0.9;

/** Checks whether the data fits into 90% of `maxBytes`. Always true if the cluster evicts keys. */
export function fitsInMemory({ usedBytes, isEvicting }: ClusterMemory, maxBytes: number): boolean {
  return isEvicting || usedBytes <= MAX_FILL_RATIO * maxBytes;
}

/** Returns how many more bytes fit into 90% of `maxBytes`. */
export function getFreeBytes(usedBytes: number, maxBytes: number): number {
  return Math.max(0, MAX_FILL_RATIO * maxBytes - usedBytes);
}

/** Changes to a cluster's configuration, as field and value pairs that are applied in order. */
export type ConfigChanges = readonly (readonly [field: string, value: string])[];

const nodesSchema: z.ZodType<readonly NodeMeta[]> = z.array(fromJsonCodec(NODE_CODEC));

const slowCommandSchema = wireObject({
  proxy: nodeAddressSchema,
  /** Unique among the entries of `proxy`. */
  id: z.number(),
  /** When the command started, in Unix seconds. */
  second: z.number(),
  durationUs: z.number(),
  /** Truncated as in Redis. Passwords are `(redacted)`, and for the role `operate` so is all but the command and its keys. */
  args: listOf<string>(z.string()),
  /** The client's `host:port`. If `user` is empty, it may be that of a proxy's connection. */
  client: z.string(),
  clientName: z.string(),
  /** Empty if no proxy knows the caller. */
  user: z.string(),
});

/** An entry in the slow log of a cluster. Its texts are bytes, decoded as Latin-1. */
export interface SlowCommand extends z.output<typeof slowCommandSchema> {}

export const CLUSTER_CODES = ['INVALID_CLUSTER_NAME', 'CLUSTER_NOT_FOUND'] as const;

export const ALLOCATION_CODES = [
  'DURABILITY_UNSUPPORTED',
  'INVALID_NODE_NUMBER',
  'LAYOUT_MISMATCH',
  'NO_AVAILABLE_RESOURCE',
  'SERVER_NOT_EMPTY',
  'RESOURCE_NOT_BALANCE',
  'PROXY_RESOURCE_OUT_OF_ORDER',
] as const;

const SCALE_CODES = [
  ...CLUSTER_CODES,
  'MIGRATION_RUNNING',
  'NODE_NUMBER_CHANGING',
  'ROLE_MISMATCH',
] as const;

export const MIGRATE_CODES = [...SCALE_CODES, 'MIGRATION_UNSUPPORTED'] as const;

/** Routes that manage clusters and their nodes. The store validates the numbers of nodes. */
export const CLUSTER_ROUTES = defineRoutes('clusters', {
  clusterNames: {
    method: 'GET',
    path: '/api/v3/clusters/names',
    role: 'read',
    scope: 'filtered',
    summary: 'Lists cluster names in sorted order.',
    query: pageSchema,
    response: wireObject({ names: z.array(clusterNameSchema) }),
  },
  cluster: {
    method: 'GET',
    path: '/api/v3/clusters/meta/:name',
    role: 'read',
    scope: 'cluster',
    summary: 'Returns the metadata of a cluster, or null if it does not exist.',
    lookup: 'name',
    response: wireObject({ cluster: orNull(fromJsonCodec(CLUSTER_CODEC).nullable()) }),
    hasEtag: true,
  },
  createCluster: {
    method: 'POST',
    path: '/api/v3/clusters/meta/:name',
    role: 'admin',
    scope: 'cluster',
    summary:
      'Creates a cluster from free proxies, with a number of shards and replicas or of chunk nodes.',
    body: wireObject(
      {
        /** Creates a cluster of chunks, as in undermoon 0.6.2. It excludes `shards` and `replicas`. */
        nodeNumber: countSchema.optional(),
        ...SHAPE_FIELDS,
        /** Default, also for `null`: `replicated`. With `node_number`, it is `async` if a proxy or server supports nothing else. */
        durability: omitNull(z.enum(DURABILITIES).nullable()),
        sharding: z.boolean().optional(),
        recreateLostShards: z.boolean().optional(),
        /** The setting `key_prefixes`. Default: those of common job queues, or none with `node_number`. */
        keyPrefixes: z.string().optional(),
      },
      {},
      createCreationObject,
    ),
    codes: [
      'ONE_CLUSTER_ALREADY_EXISTED',
      'INVALID_CLUSTER_NAME',
      'ALREADY_EXISTED',
      'INVALID_SHAPE',
      'VERSIONS_DIFFER',
      ...ALLOCATION_CODES,
    ],
    hasDryRun: true,
  },
  changeShape: {
    method: 'PUT',
    path: '/api/v3/clusters/shape/:name',
    role: 'operate',
    scope: 'cluster',
    summary:
      'Sets the number of shards or replicas, vacates proxies, or converts a cluster of chunks. The broker then makes the change by itself.',
    body: shapeRequestSchema,
    codes: [
      ...MIGRATE_CODES,
      'INVALID_SHAPE',
      'LAYOUT_MISMATCH',
      'INSUFFICIENT_MEMORY',
      'DURABILITY_UNSUPPORTED',
      'NO_AVAILABLE_RESOURCE',
      'SERVER_NOT_EMPTY',
      'PROXY_NOT_FOUND',
      'PROXY_RESOURCE_OUT_OF_ORDER',
      'ORDERED_PROXY_ENABLED',
      'VERSIONS_DIFFER',
    ],
    hasDryRun: true,
  },
  deleteCluster: {
    method: 'DELETE',
    path: '/api/v3/clusters/meta/:name',
    role: 'admin',
    scope: 'cluster',
    summary: 'Deletes a cluster and frees its proxies.',
    codes: CLUSTER_CODES,
  },
  clusterInfo: {
    method: 'GET',
    path: '/api/v3/clusters/info/:name',
    role: 'read',
    scope: 'cluster',
    summary: 'Returns a summary of a cluster.',
    lookup: 'name',
    response: clusterInfoSchema,
    codes: ['CLUSTER_NOT_FOUND'],
  },
  clusterMemory: {
    method: 'GET',
    path: '/api/v3/clusters/memory/:name',
    role: 'read',
    scope: 'cluster',
    summary: 'Returns the memory usage of the masters, or null if any of them does not report it.',
    lookup: 'name',
    response: wireObject({ memory: clusterMemorySchema.nullable() }),
    codes: CLUSTER_CODES,
  },
  slowLog: {
    method: 'GET',
    path: '/api/v3/clusters/slowlog/:name',
    role: 'operate',
    scope: 'cluster',
    reveals: 'slow-log',
    summary:
      'Returns the slow commands of a cluster and their callers. Only the role admin sees values.',
    lookup: 'name',
    query: wireObject({
      /** Maximum number of entries, from 1 to 1000. */
      count: omitDefault(limitUpTo(1000), 20),
    }),
    response: wireObject({
      /** Newest first. */
      entries: listOf<SlowCommand>(slowCommandSchema),
      /** The proxies whose entries are missing. */
      failures: z.array(wireObject({ proxy: nodeAddressSchema, reason: z.string() })),
      /** The number of proxies that were queried. */
      proxyCount: countSchema,
    }),
    codes: ['CLUSTER_NOT_FOUND'],
    isLongRunning: true,
  },
  changeClusterConfig: {
    method: 'PATCH',
    path: '/api/v3/clusters/config/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Changes the configuration of a cluster.',
    body: entriesOf((key) => key, 'a field name', z.string()),
    codes: [
      ...CLUSTER_CODES,
      'MIGRATION_RUNNING',
      'INVALID_CONFIG',
      'ROLE_MISMATCH',
      'INVALID_SHAPE',
      'DURABILITY_UNSUPPORTED',
      'VERSIONS_DIFFER',
    ],
  },
  balanceCluster: {
    method: 'PUT',
    path: '/api/v3/clusters/balance/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Moves each master back to its preferred server, if that is healthy and in sync.',
    query: wireObject({ isForced: flagSchema, skipDamped: flagSchema }, { isForced: 'force' }),
    codes: [...CLUSTER_CODES, 'PROXY_NOT_SYNC', 'ROLE_MISMATCH', 'VERSIONS_DIFFER'],
    isLongRunning: true,
  },
  addNodes: {
    method: 'PATCH',
    path: '/api/v3/clusters/nodes/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Adds nodes to a cluster and returns them.',
    body: wireObject({ nodeNumber: countSchema }),
    response: nodesSchema,
    codes: [...MIGRATE_CODES, ...ALLOCATION_CODES],
    hasDryRun: true,
  },
  addNodesUpTo: {
    method: 'PUT',
    path: '/api/v3/clusters/nodes/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Adds nodes up to the given total and returns the new ones.',
    body: wireObject({ nodeNumber: countSchema }, { nodeNumber: 'cluster_node_number' }),
    response: nodesSchema,
    codes: [...MIGRATE_CODES, ...ALLOCATION_CODES, 'NODE_NUM_ALREADY_ENOUGH'],
    hasDryRun: true,
  },
  deleteFreeNodes: {
    method: 'DELETE',
    path: '/api/v3/clusters/free_nodes/:name',
    role: 'operate',
    scope: 'cluster',
    summary: 'Removes the chunks without slots from a cluster.',
    codes: [...SCALE_CODES, 'FREE_NODE_NOT_FOUND'],
    hasDryRun: true,
  },
});

/** Rejects unknown keys, because a misspelled one would silently get its default. undermoon 0.6.2 ignores them, so its requests may have any. */
function createCreationObject(shape: z.core.$ZodShape): z.ZodType<Record<string, unknown>> {
  return z.looseObject(shape).check(({ value, issues }) => {
    const keys = Object.keys(value).filter((key) => !Object.hasOwn(shape, key));
    if (keys.length > 0 && value['node_number'] === undefined)
      issues.push({ code: 'unrecognized_keys', keys, input: value });
  });
}
