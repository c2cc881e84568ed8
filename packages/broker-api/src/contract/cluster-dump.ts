// A cluster in a dump has either `chunks`, as in undermoon 0.6.2, or `shards` with `replicas`, `proxies` and `migrations`.

import {
  CLUSTER_CONFIG_CODEC,
  DOCUMENT_USERS_CODEC,
  pickUnknownFields,
} from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import * as z from 'zod';
import { convert, fromJsonCodec, omitDefault, reject } from '../payloads/codecs.ts';
import {
  clusterNameSchema,
  countSchema,
  epochSchema,
  nodeAddressSchema,
  rangesSchema,
} from '../payloads/primitives.ts';
import { storedObject } from '../payloads/wire-object.ts';
import { chunkSchema, decodeChunks, encodeChunks } from './chunk-dump.ts';
import {
  pickPlan,
  RECORD_FIELDS,
  REPLICAS_MAX,
  SHARD_SERVERS_MAX,
  shardIdSchema,
  shardServerSchema,
  type ClusterLayout,
  type StoredCluster,
} from './stored-cluster.ts';

const plannedShardSchema = storedObject({
  id: shardIdSchema,
  servers: z.array(shardServerSchema).min(1).max(SHARD_SERVERS_MAX),
});

const shardSchema = storedObject({
  ...plannedShardSchema.fields,
  master: nodeAddressSchema,
  slots: rangesSchema,
  ...RECORD_FIELDS,
}).refine(({ servers, master }) => servers.some(({ address }) => address === master), {
  path: ['master'],
  message: "expected one of the shard's servers",
});

const migrationSchema = storedObject(
  {
    from: shardIdSchema,
    to: shardIdSchema,
    ranges: rangesSchema,
    epoch: epochSchema,
    isQueued: omitDefault(z.boolean(), false),
  },
  { isQueued: 'queued' },
);

const dumpedClusterSchema = storedObject(
  {
    epoch: epochSchema,
    name: clusterNameSchema,
    /** Not in the 0.6.2 dump. */
    id: z
      .string()
      .regex(/^[\w-]{1,128}$/)
      .optional(),
    chunks: z.array(chunkSchema).max(SLOT_COUNT).optional(),
    replicas: z.int().min(0).max(REPLICAS_MAX).optional(),
    proxies: z.array(nodeAddressSchema).optional(),
    shards: z.array(shardSchema).max(SLOT_COUNT).optional(),
    migrations: z.array(migrationSchema).max(SLOT_COUNT).optional(),
    /** Not in the 0.6.2 dump; written only if the shard with the highest ID has been removed. */
    nextShardId: countSchema.optional(),
    plannedShards: z.array(plannedShardSchema).min(1).max(SLOT_COUNT).optional(),
    vacatedProxies: z.array(nodeAddressSchema).optional(),
    previousReplicas: z.int().min(0).max(REPLICAS_MAX).optional(),
    needsCleanup: z.literal(true).optional(),
    config: fromJsonCodec(CLUSTER_CONFIG_CODEC),
    /** Not in the 0.6.2 dump; written only if true. */
    isPaused: omitDefault(z.boolean(), false),
    /** Not in the 0.6.2 dump. */
    users: fromJsonCodec(DOCUMENT_USERS_CODEC).optional(),
  },
  { isPaused: 'migrations_paused' },
);

/** Converts between a cluster and its form in a dump. */
export const storedClusterSchema: z.ZodType<StoredCluster> = convert(
  dumpedClusterSchema,
  (dumped, payload): StoredCluster => {
    const shape = decodeShape(dumped, payload);
    if (payload.issues.length > 0) return z.NEVER;
    const { epoch, name, nextShardId = getIdAfter(shape), config, isPaused, users } = dumped;
    const optional = {
      ...(dumped.id && { id: dumped.id }),
      ...pickPlan(dumped),
      ...pickUnknownFields(dumped),
      ...(users && { users }),
    };
    return { epoch, name, ...shape, nextShardId, config, isPaused, ...optional };
  },
  (cluster) => {
    const { layout, replicas, proxies, shards, migrations, nextShardId, ...common } = cluster;
    return {
      ...common,
      ...(layout === 'chunks'
        ? { chunks: encodeChunks(cluster) }
        : { replicas, proxies, shards, migrations }),
      nextShardId: nextShardId === getIdAfter(cluster) ? undefined : nextShardId,
    };
  },
);

function decodeShape(
  { chunks, replicas, proxies, shards, migrations }: z.output<typeof dumpedClusterSchema>,
  payload: z.core.ParsePayload,
): ClusterLayout {
  if (chunks && !shards && !migrations) return decodeChunks(chunks, payload);
  if (!chunks && shards && migrations && proxies && replicas !== undefined) {
    return { layout: 'shards', replicas, proxies, shards, migrations };
  }
  const message = 'expected either chunks, or shards, replicas, proxies and migrations';
  return reject(payload, message, [shards ? 'shards' : 'chunks']);
}

function getIdAfter({ shards }: ClusterLayout): number {
  return shards.reduce((highest, { id }) => Math.max(highest, id), 0) + 1;
}
