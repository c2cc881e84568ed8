import {
  clusterConfigToJson,
  documentUsersToJson,
  parseClusterConfigJson,
  parseClusterName,
  parseNodeAddress,
  parseShardSyncJson,
  shardSyncToJson,
  UNTRACKED,
  EPOCH_ZERO,
  type ShardSync,
  type ClusterConfig,
  type ClusterName,
  type DocumentUsers,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { normalizeRanges, SLOT_COUNT, type SlotRange, type SlotRanges } from '@undermoon/slots';
import { z } from 'zod';
import { fromDocumentParser, createMapSchema } from './parse-payload.ts';
import { blockedReasonSchema, blockedReasonToJson, type BlockedReason } from './failovers.ts';
import {
  clusterNameSchema,
  countSchema,
  epochSchema,
  nodeAddressSchema,
  weightSchema,
  zoneSchema,
} from './primitives.ts';
import { timelineEventSchema, type TimelineEvent } from './timeline.ts';
import { documentUsersSchema } from './users.ts';
import {
  parseTokenName,
  storedTokenSchema,
  storedTokenToJson,
  type StoredToken,
} from './tokens.ts';
import { orNull, toWire, wireObject } from './wire-names.ts';
import { clusterConfigShape, shardSyncShape } from './wire-shapes.ts';

/** The only supported dump format version. */
export const META_STORE_VERSION = 'mem-broker-0.2';

/**
 * Location of a chunk's two masters. `Normal` means one in each half. So does `Swapped`, after both shards have failed
 * over in opposite directions; a 0.6.2 broker cannot load a dump with that value.
 */
export type RolePosition = 'Normal' | 'FirstChunkMaster' | 'SecondChunkMaster' | 'Swapped';

/** The stored record of a shard. */
export interface StoredShard {
  readonly sync: ShardSync;
  /** When the replica stopped being in sync, in Unix seconds, or `null` if unknown. Used only in messages. */
  readonly leftSyncAt: number | null;
}

/** The records of a new chunk. */
export const UNTRACKED_SHARDS: readonly [StoredShard, StoredShard] = [
  { sync: UNTRACKED, leftSyncAt: null },
  { sync: UNTRACKED, leftSyncAt: null },
];

/** Index of a chunk half, which is also the index of its set of slots. */
export type ChunkPart = 0 | 1;

/** Source and destination of a migration, as chunk positions. Their addresses depend on the current roles. */
export interface StoredMigrationMeta {
  readonly epoch: Epoch;
  readonly srcChunkIndex: number;
  readonly srcChunkPart: ChunkPart;
  readonly dstChunkIndex: number;
  readonly dstChunkPart: ChunkPart;
}

/** One side of a planned migration. It is stored once at the source (`isMigrating`) and once at the destination. */
export interface StoredMigration {
  readonly ranges: SlotRanges;
  readonly isMigrating: boolean;
  /** True while the migration is queued and hidden from proxies. Not in the 0.6.2 dump; written only if true. */
  readonly isQueued: boolean;
  readonly meta: StoredMigrationMeta;
}

/** Two proxies with two nodes each. Nodes 0 and 1 belong to proxy 0. The replication pairs are 0-3 and 1-2. */
export interface Chunk {
  readonly rolePosition: RolePosition;
  /** One record per part. Not in the 0.6.2 dump; written only once a master has reported. */
  readonly shards: readonly [StoredShard, StoredShard];
  readonly stableSlots: readonly [SlotRanges | null, SlotRanges | null];
  readonly migratingSlots: readonly [readonly StoredMigration[], readonly StoredMigration[]];
  readonly proxyAddresses: readonly [NodeAddress, NodeAddress];
  readonly hosts: readonly [string, string];
  readonly nodeAddresses: readonly [NodeAddress, NodeAddress, NodeAddress, NodeAddress];
}

/** The stored form of a cluster. */
export interface StoredCluster {
  readonly name: ClusterName;
  readonly epoch: Epoch;
  readonly chunks: readonly Chunk[];
  readonly config: ClusterConfig;
  /** While true, queued migrations are not started. Not in the 0.6.2 dump; written only if true. */
  readonly isPaused: boolean;
  /** Not in the 0.6.2 dump; written once a user has been set. A broker's own state is never redacted. */
  readonly users?: DocumentUsers;
}

/** A registered proxy. */
export interface StoredProxy {
  readonly proxyAddress: NodeAddress;
  readonly nodeAddresses: readonly [NodeAddress, NodeAddress];
  /** The proxy's failure domain. */
  readonly host: string;
  readonly index: number;
  readonly cluster: ClusterName | null;
  /** The halves of a chunk are placed in different zones. Not in the 0.6.2 dump; written only if set. */
  readonly zone: string | null;
  /** Relative share of the slots. Not in the 0.6.2 dump; written only if it differs from `DEFAULT_WEIGHT`. */
  readonly weight: number;
  /** Address at which clients reach the proxy as a replica. Not in the 0.6.2 dump; written only if set. */
  readonly replicaAddress: NodeAddress | null;
  /** Address at which the proxy serves `/metrics`. Not in the 0.6.2 dump; written only if set. */
  readonly metricsAddress?: NodeAddress | undefined;
  /** A drained proxy gets no masters and joins no new chunks. Not in the 0.6.2 dump; written only if true. */
  readonly isDrained: boolean;
  /**
   * True if the proxy belonged to an unknown cluster when it was registered, and that conflict is still unresolved.
   * Not in the 0.6.2 dump; written only if true.
   */
  readonly needsRecovery: boolean;
}

/** The failure reports for one proxy. */
export interface ReportedFailure {
  /** The time of each reporter's most recent report, in Unix seconds. */
  readonly reports: ReadonlyMap<string, number>;
  /** The proxy's shards whose failover was blocked. Not in the 0.6.2 dump; written only if there are any. */
  readonly blocked: readonly BlockedReason[];
}

/** The weight of a proxy that was registered without one. */
export const DEFAULT_WEIGHT = 100;

/** The complete state of a broker. It is immutable; every change produces a new store. */
export interface MetaStore {
  readonly globalEpoch: Epoch;
  readonly clusters: ReadonlyMap<ClusterName, StoredCluster>;
  readonly proxies: ReadonlyMap<NodeAddress, StoredProxy>;
  readonly failedProxies: ReadonlySet<NodeAddress>;
  /** Failure reports by proxy address. */
  readonly failures: ReadonlyMap<NodeAddress, ReportedFailure>;
  readonly enableOrderedProxy: boolean;
  /** API tokens by name. Not in the 0.6.2 dump; written only if there are any. */
  readonly tokens: ReadonlyMap<string, StoredToken>;
  /**
   * Recent events, oldest first. It is saved with the state and pushed to standby brokers, but `GET /metadata` and
   * `GET /topology` omit it.
   */
  readonly timeline?: readonly TimelineEvent[] | undefined;
}

const slotSchema = z
  .int()
  .min(0)
  .max(SLOT_COUNT - 1);

/** Parses and normalizes a list of `[first, last]` slots. */
export const rangesSchema: z.ZodType<SlotRanges> = z
  .array(z.tuple([slotSchema, slotSchema]))
  .max(SLOT_COUNT)
  .transform((ranges: SlotRange[]) => normalizeRanges(ranges) ?? []);

const stableSlotsSchema = z
  .nullable(z.object({ range_list: rangesSchema, tag: z.literal('None') }))
  .transform((slots) => slots?.range_list ?? null);

const partSchema: z.ZodType<ChunkPart> = z.union([z.literal(0), z.literal(1)]);

const migrationSchema: z.ZodType<StoredMigration> = z
  .object({
    range_list: rangesSchema,
    is_migrating: z.boolean(),
    queued: z.boolean().optional(),
    meta: wireObject({
      epoch: epochSchema,
      src_chunk_index: countSchema,
      src_chunk_part: partSchema,
      dst_chunk_index: countSchema,
      dst_chunk_part: partSchema,
    }),
  })
  .transform((entry) => ({
    ranges: entry.range_list,
    isMigrating: entry.is_migrating,
    isQueued: entry.queued ?? false,
    meta: entry.meta,
  }));

const migrationsSchema = z.array(migrationSchema).max(SLOT_COUNT);

const shardSchema: z.ZodType<StoredShard> = wireObject({
  sync: fromDocumentParser(parseShardSyncJson, shardSyncShape),
  left_sync_at: z.nullable(countSchema),
});

const chunkSchema: z.ZodType<Chunk> = wireObject({
  role_position: z.enum(['Normal', 'FirstChunkMaster', 'SecondChunkMaster', 'Swapped']),
  shards: z
    .tuple([shardSchema, shardSchema])
    .optional()
    .transform((shards) => shards ?? UNTRACKED_SHARDS),
  stable_slots: z.tuple([stableSlotsSchema, stableSlotsSchema]),
  migrating_slots: z.tuple([migrationsSchema, migrationsSchema]),
  proxy_addresses: z.tuple([nodeAddressSchema, nodeAddressSchema]),
  hosts: z.tuple([z.string(), z.string()]),
  node_addresses: z.tuple([
    nodeAddressSchema,
    nodeAddressSchema,
    nodeAddressSchema,
    nodeAddressSchema,
  ]),
});

const storedClusterSchema: z.ZodType<StoredCluster> = z
  .object({
    epoch: epochSchema,
    name: clusterNameSchema,
    chunks: z.array(chunkSchema).max(SLOT_COUNT),
    config: fromDocumentParser(parseClusterConfigJson, clusterConfigShape),
    migrations_paused: z.boolean().optional(),
    users: documentUsersSchema.optional(),
  })
  .transform(({ migrations_paused, ...cluster }) => ({
    ...cluster,
    isPaused: migrations_paused ?? false,
  }));

const storedProxySchema: z.ZodType<StoredProxy> = wireObject({
  proxy_address: nodeAddressSchema,
  node_addresses: z.tuple([nodeAddressSchema, nodeAddressSchema]),
  host: z.string(),
  index: countSchema,
  cluster: orNull(z.nullable(clusterNameSchema)),
  zone: orNull(z.nullable(zoneSchema)),
  weight: weightSchema.nullish().transform((weight) => weight ?? DEFAULT_WEIGHT),
  replica_address: orNull(z.nullable(nodeAddressSchema)),
  metrics_address: nodeAddressSchema.optional(),
  drained: z.boolean().nullish(),
  needs_recovery: z.boolean().nullish(),
}).transform(({ drained, needsRecovery, ...proxy }) => ({
  ...proxy,
  isDrained: drained ?? false,
  needsRecovery: needsRecovery ?? false,
}));

// Maps proxy address to reporter ID to Unix seconds.
const timesSchema = createMapSchema(
  parseNodeAddress,
  'a proxy address',
  createMapSchema((key) => key, 'a reporter id', z.int()),
);

/** Parses a dump. It does not check `version`; do that first, because other versions have different fields. */
export const metaStoreSchema: z.ZodType<MetaStore> = z
  .object({
    global_epoch: epochSchema,
    clusters: createMapSchema(parseClusterName, 'a cluster name', storedClusterSchema),
    all_proxies: createMapSchema(parseNodeAddress, 'a proxy address', storedProxySchema),
    failed_proxies: z.array(nodeAddressSchema),
    failures: timesSchema,
    blocked_failovers: createMapSchema(
      parseNodeAddress,
      'a proxy address',
      z.array(blockedReasonSchema).max(2),
    ).optional(),
    enable_ordered_proxy: z.boolean(),
    tokens: createMapSchema(parseTokenName, 'a token name', storedTokenSchema)
      .refine(
        (tokens) => [...tokens].every(([key, { name }]) => key === name),
        'expected each token under its own name',
      )
      .optional(),
    timeline: z.array(timelineEventSchema).optional(),
  })
  .transform((dump) => ({
    globalEpoch: dump.global_epoch,
    clusters: dump.clusters,
    proxies: dump.all_proxies,
    failedProxies: new Set(dump.failed_proxies),
    failures: new Map(
      [...dump.failures].map(([address, reports]) => [
        address,
        { reports, blocked: dump.blocked_failovers?.get(address) ?? [] },
      ]),
    ),
    enableOrderedProxy: dump.enable_ordered_proxy,
    tokens: dump.tokens ?? new Map(),
    ...(dump.timeline === undefined ? {} : { timeline: dump.timeline }),
  }));

/** The query parameters of `PUT /metadata`. */
export interface RestoreOptions {
  /** Marks a periodic push to a standby broker. */
  readonly isStandby?: boolean;
  /** Replaces the broker's tokens with those in the dump, even ones that have been revoked since. */
  readonly withTokens?: boolean;
}

/** Parses the `standby` and `tokens` query parameters of `PUT /metadata`. A standby mirrors the primary's tokens. */
export const restoreQuerySchema: z.ZodType<Required<RestoreOptions>> = z
  .object({ standby: z.literal('true').optional(), tokens: z.literal('true').optional() })
  .transform(({ standby, tokens }) => ({
    isStandby: standby !== undefined,
    withTokens: standby !== undefined || tokens !== undefined,
  }));

/** Returns the `version` field of a dump, or `null` if it is missing. */
export function getMetaStoreVersion(dump: unknown): string | null {
  if (typeof dump !== 'object' || dump === null || !('version' in dump)) return null;
  return typeof dump.version === 'string' ? dump.version : null;
}

/** Serializes a store for `GET /metadata`, files and standby brokers. Map keys are sorted. */
export function metaStoreToJson(store: MetaStore): unknown {
  return {
    version: META_STORE_VERSION,
    ...storeToJson(store, storedClusterToJson),
    ...(store.tokens.size === 0 ? {} : { tokens: sortedObject(store.tokens, storedTokenToJson) }),
    ...(store.timeline === undefined ? {} : { timeline: store.timeline }),
  };
}

/** Serializes a store without its secrets, for `GET /topology`. It has no `version`, so it cannot be restored. */
export function topologyToJson(store: MetaStore): unknown {
  return storeToJson(store, (stored) => {
    // An allow list, so that a new field with a secret is not published by accident.
    const { epoch, name, chunks, config, migrations_paused } = storedClusterToJson(stored);
    const users = stored.users === undefined ? undefined : documentUsersToJson('redacted');
    return { epoch, name, chunks, config, migrations_paused, users };
  });
}

function storeToJson(store: MetaStore, clusterToJson: (cluster: StoredCluster) => unknown): object {
  const blocked = new Map([...store.failures].filter(([, each]) => each.blocked.length > 0));
  return {
    global_epoch: store.globalEpoch,
    clusters: sortedObject(store.clusters, clusterToJson),
    all_proxies: sortedObject(store.proxies, storedProxyToJson),
    failed_proxies: [...store.failedProxies].toSorted(),
    failures: sortedObject(store.failures, ({ reports }) => sortedObject(reports, (at) => at)),
    ...(blocked.size === 0
      ? {}
      : {
          blocked_failovers: sortedObject(blocked, (each) => each.blocked.map(blockedReasonToJson)),
        }),
    enable_ordered_proxy: store.enableOrderedProxy,
  };
}

function storedProxyToJson(proxy: StoredProxy): unknown {
  return {
    proxy_address: proxy.proxyAddress,
    node_addresses: proxy.nodeAddresses,
    host: proxy.host,
    index: proxy.index,
    cluster: proxy.cluster,
    ...(proxy.zone === null ? {} : { zone: proxy.zone }),
    ...(proxy.weight === DEFAULT_WEIGHT ? {} : { weight: proxy.weight }),
    ...(proxy.replicaAddress === null ? {} : { replica_address: proxy.replicaAddress }),
    ...(proxy.metricsAddress === undefined ? {} : { metrics_address: proxy.metricsAddress }),
    ...(proxy.isDrained ? { drained: true } : {}),
    ...(proxy.needsRecovery ? { needs_recovery: true } : {}),
  };
}

function storedClusterToJson(cluster: StoredCluster): Readonly<Record<string, unknown>> {
  return {
    epoch: cluster.epoch,
    name: cluster.name,
    chunks: cluster.chunks.map((chunk) => ({
      role_position: chunk.rolePosition,
      stable_slots: chunk.stableSlots.map((ranges) =>
        ranges === null ? null : { range_list: ranges, tag: 'None' },
      ),
      migrating_slots: chunk.migratingSlots.map((entries) => entries.map(migrationToJson)),
      proxy_addresses: chunk.proxyAddresses,
      hosts: chunk.hosts,
      node_addresses: chunk.nodeAddresses,
      ...shardsToJson(chunk),
    })),
    config: clusterConfigToJson(cluster.config),
    ...(cluster.isPaused ? { migrations_paused: true } : {}),
    ...(cluster.users === undefined ? {} : { users: documentUsersToJson(cluster.users) }),
  };
}

function shardsToJson({ shards }: Chunk): object {
  if (shards.every(({ sync }) => sync.version === EPOCH_ZERO)) return {};
  return {
    shards: shards.map(({ sync, leftSyncAt }) => ({
      sync: shardSyncToJson(sync),
      left_sync_at: leftSyncAt,
    })),
  };
}

function migrationToJson(entry: StoredMigration): unknown {
  return {
    range_list: entry.ranges,
    is_migrating: entry.isMigrating,
    ...(entry.isQueued ? { queued: true } : {}),
    meta: toWire(entry.meta),
  };
}

// `Object.fromEntries` defines own properties, so a key named `__proto__` is preserved.
function sortedObject<K extends string, V>(
  map: ReadonlyMap<K, V>,
  toJson: (value: V) => unknown,
): Record<string, unknown> {
  const entries = [...map].toSorted(([left], [right]) => (left < right ? -1 : 1));
  return Object.fromEntries(entries.map(([key, value]) => [key, toJson(value)]));
}

/** A `MetaStore` whose clusters and proxies can also be looked up by plain strings. */
export type MetaSnapshot = MetaStore & {
  readonly clusters: ReadonlyMap<string, StoredCluster>;
  readonly proxies: ReadonlyMap<string, StoredProxy>;
  readonly failedProxies: ReadonlySet<string>;
};
