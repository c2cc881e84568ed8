// OpenAPI descriptions of the JSON that the `@undermoon/cluster-meta` parsers accept. A test validates real broker
// responses against them.

import { SLOT_COUNT } from '@undermoon/slots';
import { z } from 'zod';
import {
  clusterNameSchema,
  countSchema,
  durabilitySchema,
  epochSchema,
  nodeAddressSchema,
} from './primitives.ts';

const slot = z
  .int()
  .min(0)
  .max(SLOT_COUNT - 1);

const migrationMeta = z
  .object({
    epoch: epochSchema,
    src_proxy_address: nodeAddressSchema,
    src_node_address: nodeAddressSchema,
    dst_proxy_address: nodeAddressSchema,
    dst_node_address: nodeAddressSchema,
  })
  .meta({ id: 'MigrationMeta' });

const slotRange = z
  .object({
    range_list: z.array(z.tuple([slot, slot])).meta({ description: 'Inclusive slot ranges.' }),
    tag: z.union([
      z.literal('None'),
      z.object({ Migrating: migrationMeta }),
      z.object({ Importing: migrationMeta }),
    ]),
  })
  .meta({ id: 'SlotRange' });

const redisSettingsShape = z
  .record(z.string(), z.string())
  .optional()
  .meta({ description: 'Parameters for every Redis server of the cluster, by name.' });

export const clusterConfigShape: z.ZodType = z
  .object({
    compression_strategy: z.enum(['disabled', 'set_get_only', 'allow_all']),
    migration_config: z.object({
      max_migration_time: countSchema.meta({ description: 'Seconds.' }),
      max_blocking_time: countSchema.meta({ description: 'Milliseconds.' }),
      scan_interval: countSchema.meta({ description: 'Microseconds.' }),
      scan_count: z.int().min(1),
    }),
    split_commands: z.boolean().optional().meta({
      description: 'Allows cluster clients to send some multi-key commands across slots.',
    }),
    durability: durabilitySchema.optional().meta({
      description: 'Controls whether a write must reach the replica before it is acknowledged.',
    }),
    failover_max_loss: countSchema.optional().meta({
      description: 'Seconds that a replica may fall behind and still be promoted. If absent, 30.',
    }),
    migration_bytes_per_second: countSchema.optional().meta({
      description:
        'Upper limit on the migration rate of each proxy. If absent or 0, only client load limits it.',
    }),
    migration_fixed_bytes_per_second: countSchema.optional().meta({
      description:
        'Fixed migration rate of each proxy, regardless of client load. If absent or 0, the rate adapts to the load.',
    }),
    migration_paused: z
      .boolean()
      .optional()
      .meta({ description: 'True while the slot migrations of the cluster are paused.' }),
    redis: redisSettingsShape,
    redis_locked: z.string().optional().meta({
      description: 'Redis parameters that cannot be set through the cluster, separated by spaces.',
    }),
  })
  .meta({ id: 'ClusterConfig' });

const id = z.string().regex(/^[\w-]{1,128}$/);

export const shardSyncShape: z.ZodType = z
  .object({
    state: z.enum(['in-sync', 'lagging', 'promoting', 'out-of-sync', 'untracked']),
    version: epochSchema,
    request_id: z.nullable(id),
    master_run_id: z.nullable(id),
    replica_run_id: z.nullable(id),
    was_lagging: z.boolean().optional(),
  })
  .meta({ id: 'ShardSync' });

export const syncRequestShape: z.ZodType = z
  .object({
    id,
    kind: z.enum(['mark-out-of-sync', 'mark-in-sync', 'lease']),
    proxy_address: nodeAddressSchema,
    master: nodeAddressSchema,
    replica: nodeAddressSchema,
    version: epochSchema,
    master_run_id: z.nullable(id),
    replica_run_id: z.nullable(id),
  })
  .meta({ id: 'SyncRequest' });

const userShape = z
  .object({
    name: z.string(),
    rules: z.string().meta({ description: 'As in ACL LIST, with password hashes.' }),
    max_connections: countSchema,
    max_commands_per_second: countSchema,
  })
  .meta({ id: 'User' });

export const documentUsersShape: z.ZodType = z
  .union([
    z.object({ version: countSchema, request_ids: z.array(id), users: z.array(userShape) }),
    z.literal('redacted'),
  ])
  .meta({
    id: 'UserSet',
    description: 'Omitted until a user is set. `redacted` for callers without the admin role.',
  });

export const userRequestShape: z.ZodType = z
  .object({
    id,
    cluster_name: clusterNameSchema,
    version: countSchema,
    expires_at: countSchema.meta({ description: 'Unix seconds.' }),
    set: z.array(userShape),
    remove: z.array(z.string()),
    redis: redisSettingsShape,
  })
  .meta({ id: 'UserRequest' });

export const nodeShape: z.ZodType = z
  .object({
    address: nodeAddressSchema,
    proxy_address: nodeAddressSchema,
    slots: z.array(slotRange),
    repl: z.object({
      role: z.enum(['master', 'replica']),
      peers: z.array(
        z.object({ node_address: nodeAddressSchema, proxy_address: nodeAddressSchema }),
      ),
      sync: shardSyncShape.optional(),
    }),
  })
  .meta({ id: 'Node' });

const listedReplicaShape = z
  .object({ master: nodeAddressSchema, address: nodeAddressSchema })
  .meta({ id: 'ListedReplica' });

export const clusterShape: z.ZodType = z
  .object({
    name: clusterNameSchema,
    epoch: epochSchema,
    nodes: z.array(nodeShape).meta({ description: 'In chunk order, four per chunk.' }),
    replicas: z.array(listedReplicaShape).optional().meta({
      description:
        'Addresses announced to clients as replicas. Omitted without `replica_addresses`.',
    }),
    replica_addresses: z
      .array(z.object({ proxy_address: nodeAddressSchema, replica_address: nodeAddressSchema }))
      .optional()
      .meta({ description: 'As registered, in chunk order. Omitted if empty.' }),
    config: clusterConfigShape,
    users: documentUsersShape.optional(),
  })
  .meta({ id: 'Cluster' });

export const proxyShape: z.ZodType = z
  .object({
    cluster_name: z.nullable(clusterNameSchema),
    address: nodeAddressSchema,
    replica_address: nodeAddressSchema
      .optional()
      .meta({ description: 'Omitted if the proxy was registered without one.' }),
    epoch: epochSchema,
    nodes: z.array(nodeShape),
    peers: z.array(z.object({ proxy_address: nodeAddressSchema, slots: z.array(slotRange) })),
    replicas: z.array(listedReplicaShape).optional().meta({
      description: 'All replicas of the cluster. Present if the proxy has a `replica_address`.',
    }),
    cluster_config: z.nullable(clusterConfigShape),
    users: documentUsersShape.optional(),
  })
  .meta({ id: 'Proxy' });

export const migrationTaskShape: z.ZodType = z
  .object({
    cluster_name: clusterNameSchema,
    slot_range: slotRange,
  })
  .meta({ id: 'MigrationTask' });
