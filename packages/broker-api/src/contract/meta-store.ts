import {
  CLUSTER_CONFIG_CODEC,
  DOCUMENT_USERS_CODEC,
  EPOCH_ZERO,
  parseClusterName,
  parseNodeAddress,
  SHARD_SYNC_CODEC,
  UNTRACKED,
  type ClusterName,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import * as z from 'zod';
import {
  convert,
  fromJsonCodec,
  listOf,
  mapOf,
  omitDefault,
  omitNull,
  orNull,
  pairOf,
  typed,
} from '../payloads/codecs.ts';
import { encodePayload } from '../payloads/encode-payload.ts';
import {
  clusterNameSchema,
  countSchema,
  epochSchema,
  nodeAddressSchema,
  rangesSchema,
  weightSchema,
  zoneSchema,
} from '../payloads/primitives.ts';
import { wireObject } from '../payloads/wire-object.ts';
import { storedBackupSchema, type StoredBackup } from './backups.ts';
import { blockedReasonSchema, type BlockedReason } from './failures.ts';
import { timelineEventSchema, type TimelineEvent } from './timeline.ts';
import { parseTokenName, storedTokenSchema, type StoredToken } from './tokens.ts';

/** The only supported dump format version. */
export const META_STORE_VERSION = 'mem-broker-0.2';

/** The weight of a proxy that was registered without one. */
export const DEFAULT_WEIGHT = 100;

const shardSchema = wireObject({
  sync: fromJsonCodec(SHARD_SYNC_CODEC),
  /** When the replica stopped being in sync, in Unix seconds, or `null` if unknown. Used only in messages. */
  leftSyncAt: countSchema.nullable(),
  /** The replica that was replaced, until its successor has synced. It may have the only other copy. */
  formerReplica: nodeAddressSchema.optional(),
});

/** The stored record of a shard. */
export interface StoredShard extends z.output<typeof shardSchema> {}

/** The records of a new chunk. */
export const UNTRACKED_SHARDS: readonly [StoredShard, StoredShard] = [
  { sync: UNTRACKED, leftSyncAt: null },
  { sync: UNTRACKED, leftSyncAt: null },
];

/** Index of a chunk half, which is also the index of its set of slots. */
export type ChunkPart = 0 | 1;

const partSchema: z.ZodType<ChunkPart> = z.union([z.literal(0), z.literal(1)]);

const migrationMetaSchema = wireObject({
  epoch: epochSchema,
  srcChunkIndex: countSchema,
  srcChunkPart: partSchema,
  dstChunkIndex: countSchema,
  dstChunkPart: partSchema,
});

/** Source and destination of a migration, as chunk positions. Their addresses depend on the current roles. */
export interface StoredMigrationMeta extends z.output<typeof migrationMetaSchema> {}

const migrationSchema = wireObject(
  {
    ranges: rangesSchema,
    isMigrating: z.boolean(),
    /** True while the migration is queued and hidden from proxies. Not in the 0.6.2 dump; written only if true. */
    isQueued: omitDefault(z.boolean(), false),
    meta: typed<StoredMigrationMeta>(migrationMetaSchema),
  },
  { ranges: 'range_list', isQueued: 'queued' },
);

/** One side of a planned migration. It is stored once at the source (`isMigrating`) and once at the destination. */
export interface StoredMigration extends z.output<typeof migrationSchema> {}

const stableSlotsSchema = convert(
  z.object({ range_list: rangesSchema, tag: z.literal('None') }),
  (slots) => slots.range_list,
  (ranges) => ({ range_list: ranges, tag: 'None' as const }),
);

const chunkSchema = wireObject({
  rolePosition: z.enum(['Normal', 'FirstChunkMaster', 'SecondChunkMaster', 'Swapped']),
  stableSlots: pairOf(stableSlotsSchema.nullable()),
  migratingSlots: pairOf(listOf<StoredMigration>(migrationSchema).max(SLOT_COUNT)),
  proxyAddresses: pairOf(nodeAddressSchema),
  hosts: pairOf(z.string()),
  nodeAddresses: z.tuple([
    nodeAddressSchema,
    nodeAddressSchema,
    nodeAddressSchema,
    nodeAddressSchema,
  ]),
  /** One record per part. Not in the 0.6.2 dump; written only once a master has reported. */
  shards: convert(
    typed<typeof UNTRACKED_SHARDS>(pairOf(shardSchema)).optional(),
    (shards) => shards ?? UNTRACKED_SHARDS,
    (shards) => (shards.every(({ sync }) => sync.version === EPOCH_ZERO) ? undefined : shards),
  ),
});

/** Two proxies with two nodes each. Nodes 0 and 1 belong to proxy 0. The replication pairs are 0-3 and 1-2. */
export interface Chunk extends z.output<typeof chunkSchema> {}

/**
 * Location of a chunk's two masters. `Normal` means one in each half. So does `Swapped`, after both shards have failed
 * over in opposite directions; a 0.6.2 broker cannot load a dump with that value.
 */
export type RolePosition = Chunk['rolePosition'];

const storedClusterSchema = wireObject(
  {
    epoch: epochSchema,
    name: clusterNameSchema,
    chunks: listOf<Chunk>(chunkSchema).max(SLOT_COUNT),
    config: fromJsonCodec(CLUSTER_CONFIG_CODEC),
    /** While true, queued migrations are not started. Not in the 0.6.2 dump; written only if true. */
    isPaused: omitDefault(z.boolean(), false),
    /** Not in the 0.6.2 dump; written once a user has been set. A broker's own state is never redacted. */
    users: fromJsonCodec(DOCUMENT_USERS_CODEC).optional(),
  },
  { isPaused: 'migrations_paused' },
);

/** The stored form of a cluster. */
export interface StoredCluster extends z.output<typeof storedClusterSchema> {}

const storedProxySchema = wireObject(
  {
    proxyAddress: nodeAddressSchema,
    nodeAddresses: pairOf(nodeAddressSchema),
    /** The proxy's failure domain. */
    host: z.string(),
    index: countSchema,
    cluster: orNull(clusterNameSchema.nullable()),
    /** The halves of a chunk are placed in different zones. Not in the 0.6.2 dump; written only if set. */
    zone: omitNull(zoneSchema.nullable()),
    /** Relative share of the slots. Not in the 0.6.2 dump; written only if it differs from `DEFAULT_WEIGHT`. */
    weight: omitDefault(weightSchema.nullable(), DEFAULT_WEIGHT),
    /** Address at which clients reach the proxy as a replica. Not in the 0.6.2 dump; written only if set. */
    replicaAddress: omitNull(nodeAddressSchema.nullable()),
    /** Address at which the proxy serves `/metrics`. Not in the 0.6.2 dump; written only if set. */
    metricsAddress: nodeAddressSchema.optional(),
    /** A drained proxy gets no masters and joins no new chunks. Not in the 0.6.2 dump; written only if true. */
    isDrained: omitDefault(z.boolean().nullable(), false),
    /**
     * True if the proxy belonged to an unknown cluster when it was registered, and that conflict is still unresolved.
     * Not in the 0.6.2 dump; written only if true.
     */
    needsRecovery: omitDefault(z.boolean().nullable(), false),
  },
  { isDrained: 'drained' },
);

/** A registered proxy. */
export interface StoredProxy extends z.output<typeof storedProxySchema> {}

/** The failure reports for one proxy. */
export interface ReportedFailure {
  /** The time of each reporter's most recent report, in Unix seconds. */
  readonly reports: ReadonlyMap<string, number>;
  /** The proxy's shards whose failover was blocked. Not in the 0.6.2 dump; written only if there are any. */
  readonly blocked: readonly BlockedReason[];
}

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
  /** Backup reports by cluster. Not in the 0.6.2 dump; written only if there are any. */
  readonly backups?: ReadonlyMap<ClusterName, StoredBackup> | undefined;
  /**
   * Recent events, oldest first. It is saved with the state and pushed to standby brokers, but `GET /metadata` and
   * `GET /topology` omit it.
   */
  readonly timeline?: readonly TimelineEvent[] | undefined;
}

/** A `MetaStore` whose clusters and proxies can also be looked up by plain strings. */
export type MetaSnapshot = MetaStore & {
  readonly clusters: ReadonlyMap<string, StoredCluster>;
  readonly proxies: ReadonlyMap<string, StoredProxy>;
  readonly failedProxies: ReadonlySet<string>;
};

const byProxy = <V>(schema: z.ZodType<V>) => mapOf(parseNodeAddress, 'a proxy address', schema);

// Unlike `MetaStore`, a dump keeps blocked failovers apart from the reports, whose form is that of 0.6.2.
const dumpSchema = wireObject(
  {
    globalEpoch: epochSchema,
    clusters: mapOf(parseClusterName, 'a cluster name', storedClusterSchema),
    proxies: byProxy(storedProxySchema),
    failedProxies: z.array(nodeAddressSchema),
    failures: byProxy(mapOf((key) => key, 'a reporter id', z.int())),
    blockedFailovers: byProxy<readonly BlockedReason[]>(
      z.array(blockedReasonSchema).max(2),
    ).optional(),
    enableOrderedProxy: z.boolean(),
    tokens: mapOf(parseTokenName, 'a token name', storedTokenSchema)
      .refine(
        (tokens) => [...tokens].every(([key, { name }]) => key === name),
        'expected each token under its own name',
      )
      .optional(),
    backups: mapOf(parseClusterName, 'a cluster name', storedBackupSchema).optional(),
    timeline: z.array(timelineEventSchema).optional(),
  },
  { proxies: 'all_proxies' },
);

/** Parses a dump. It does not check `version`; do that first, because other versions have different fields. */
export const metaStoreSchema: z.ZodType<MetaStore> = convert(
  dumpSchema,
  ({ blockedFailovers, ...dump }): MetaStore => ({
    ...dump,
    failedProxies: new Set(dump.failedProxies),
    failures: mapValues(dump.failures, (reports, address) => ({
      reports,
      blocked: blockedFailovers?.get(address) ?? [],
    })),
    tokens: dump.tokens ?? new Map(),
  }),
  (store) => {
    const blocked = [...store.failures].filter(([, each]) => each.blocked.length > 0);
    return {
      ...store,
      failedProxies: [...store.failedProxies].toSorted(),
      failures: mapValues(store.failures, ({ reports }) => reports),
      blockedFailovers:
        blocked.length === 0 ? undefined : mapValues(blocked, (each) => each.blocked),
      tokens: store.tokens.size === 0 ? undefined : store.tokens,
      backups: store.backups?.size === 0 ? undefined : store.backups,
    };
  },
);

/** Returns the `version` field of a dump, or `null` if it is missing. */
export function getMetaStoreVersion(dump: unknown): string | null {
  if (typeof dump !== 'object' || dump === null || !('version' in dump)) return null;
  return typeof dump.version === 'string' ? dump.version : null;
}

/** Serializes a store for `GET /metadata`, files and standby brokers. Map keys are sorted. */
export function metaStoreToJson(store: MetaStore): unknown {
  return Object.assign({ version: META_STORE_VERSION }, encodePayload(metaStoreSchema, store));
}

/** Returns a store without its secrets, for `GET /topology`. */
export function redactMetaStore(store: MetaStore): MetaStore {
  // Allow lists, so that a new field with a secret is not published by accident.
  const { globalEpoch, proxies, failedProxies, failures, enableOrderedProxy } = store;
  const clusters = mapValues(store.clusters, (cluster): StoredCluster => {
    const { epoch, name, chunks, config, isPaused, users } = cluster;
    return { epoch, name, chunks, config, isPaused, users: users && 'redacted' };
  });
  const tokens = new Map<string, StoredToken>();
  return { globalEpoch, clusters, proxies, failedProxies, failures, enableOrderedProxy, tokens };
}

function mapValues<K, V, W>(entries: Iterable<[K, V]>, map: (value: V, key: K) => W): Map<K, W> {
  return new Map([...entries].map(([key, value]) => [key, map(value, key)]));
}
