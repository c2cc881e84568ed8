import {
  parseClusterName,
  parseNodeAddress,
  type ClusterName,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import * as z from 'zod';
import {
  convert,
  listOfValid,
  mapOf,
  omitDefault,
  omitNull,
  orNull,
  typed,
} from '../payloads/codecs.ts';
import { encodePayload } from '../payloads/encode-payload.ts';
import {
  clusterNameSchema,
  countSchema,
  epochSchema,
  nodeAddressSchema,
  weightSchema,
  zoneSchema,
} from '../payloads/primitives.ts';
import { storedObject } from '../payloads/wire-object.ts';
import { storedBackupSchema, type StoredBackup } from './backups.ts';
import { storedClusterSchema } from './cluster-dump.ts';
import { blockedReasonSchema, type BlockedReason } from './failures.ts';
import {
  pickPlan,
  PROXY_SERVERS_MAX,
  shardIdSchema,
  type StoredCluster,
} from './stored-cluster.ts';
import { timelineEventSchema, type TimelineEvent } from './timeline.ts';
import { parseTokenName, storedTokenSchema, type StoredToken } from './tokens.ts';

/** The supported versions of the dump format. The first is that of undermoon 0.6.2, which rejects any other. */
export const META_STORE_VERSIONS = ['mem-broker-0.2', 'mem-broker-0.3'] as const;

/** The weight of a proxy that was registered without one. */
export const DEFAULT_WEIGHT = 100;

const clientOutageSchema = storedObject({
  /** `recovering` means that the port works again, but not for long enough. `over` is kept to detect a cause that follows the clients. */
  phase: z.enum(['failing', 'recovering', 'over']),
  /** When this phase began, in Unix seconds. */
  since: countSchema.describe('Unix seconds.'),
  port: z.enum(['cluster', 'standalone']),
  address: z.string(),
  /** What the coordinators got when they connected. */
  error: z.string(),
  /** `files` and `load` mean that the clients themselves may be the cause: it is out of file descriptors, or does not reply. */
  cause: z.enum(['network', 'files', 'load']),
  /** True if its masters stay, because the cause seems to follow the clients. */
  keepsMasters: z.boolean(),
});

/** A period in which a running proxy accepts no new clients. Until it is over, the proxy gets no masters. */
export interface ClientOutage extends z.output<typeof clientOutageSchema> {}

const storedProxySchema = storedObject(
  {
    proxyAddress: nodeAddressSchema,
    /** Its Redis servers, from 1 to 64. */
    nodeAddresses: z.array(nodeAddressSchema).min(1).max(PROXY_SERVERS_MAX),
    /** The proxy's failure domain. */
    host: z.string(),
    index: countSchema,
    cluster: orNull(clusterNameSchema.nullable()),
    /** The only cluster that this spare serves and may join. It need not exist yet. Not in the 0.6.2 dump; written only if set. */
    assignedTo: clusterNameSchema.optional(),
    /** The servers of a shard are placed in different zones. Not in the 0.6.2 dump; written only if set. */
    zone: omitNull(zoneSchema.nullable()),
    /** Relative share of the slots. Not in the 0.6.2 dump; written only if it differs from `DEFAULT_WEIGHT`. */
    weight: omitDefault(weightSchema.nullable(), DEFAULT_WEIGHT),
    /** Address at which clients reach the proxy as a replica. Not in the 0.6.2 dump; written only if set. */
    replicaAddress: omitNull(nodeAddressSchema.nullable()),
    /** Address at which the proxy serves `/metrics`. Not in the 0.6.2 dump; written only if set. */
    metricsAddress: nodeAddressSchema.optional(),
    /** A drained proxy gets no masters and joins no cluster. Not in the 0.6.2 dump; written only if true. */
    isDrained: omitDefault(z.boolean().nullable(), false),
    /** When a drain with a grace period ends by itself, in Unix seconds. Not in the 0.6.2 dump; written only if set. */
    drainedUntil: countSchema.optional(),
    /** The procedure that will end the drain. An operator's drain has none. Not in the 0.6.2 dump; written only if set. */
    drainOwner: z.string().optional(),
    /** Not in the 0.6.2 dump; written only if there has been one lately. */
    clientOutage: typed<ClientOutage>(clientOutageSchema).optional(),
    /** Delays the return of its masters. Not in the 0.6.2 dump; written only if it has been failed over lately. */
    damping: typed<{
      /** The number of its outages in quick succession. */
      readonly outages: number;
      /** When its masters may return, in Unix seconds. Absent until it is up and in sync again. */
      readonly until?: number | undefined;
    }>(storedObject({ outages: countSchema, until: countSchema.optional() })).optional(),
    /**
     * The IDs of the shards whose master an operator's failover has put here, and that coordinators do not move back.
     * Not in the 0.6.2 dump; written only if there are any.
     */
    pinnedMasters: typed<readonly number[]>(
      z.array(shardIdSchema).max(PROXY_SERVERS_MAX),
    ).optional(),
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
  /** When the reports reached the quorum, or else the latest arrived, in Unix seconds. Not in the 0.6.2 dump. */
  readonly since?: number;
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
const dumpSchema = storedObject(
  {
    version: z.enum(META_STORE_VERSIONS).optional(),
    globalEpoch: epochSchema,
    clusters: mapOf(parseClusterName, 'a cluster name', storedClusterSchema),
    proxies: byProxy(storedProxySchema),
    failedProxies: z.array(nodeAddressSchema),
    failures: byProxy(mapOf((key) => key, 'a reporter id', z.int())),
    reportedSince: byProxy(z.int()).optional(),
    blockedFailovers: byProxy<readonly BlockedReason[]>(
      z.array(blockedReasonSchema).max(PROXY_SERVERS_MAX),
    ).optional(),
    enableOrderedProxy: z.boolean(),
    tokens: mapOf(parseTokenName, 'a token name', storedTokenSchema)
      .refine(
        (tokens) => [...tokens].every(([key, { name }]) => key === name),
        'expected each token under its own name',
      )
      .optional(),
    backups: mapOf(parseClusterName, 'a cluster name', storedBackupSchema).optional(),
    // No event is worth refusing the metadata.
    timeline: listOfValid<TimelineEvent>(timelineEventSchema).optional(),
  },
  { proxies: 'all_proxies' },
);

/** Parses a dump, or the response of `GET /topology`, which has no `version`. */
export const metaStoreSchema: z.ZodType<MetaStore> = convert(
  dumpSchema,
  ({ version: _version, blockedFailovers, reportedSince, ...dump }): MetaStore => ({
    ...dump,
    failedProxies: new Set(dump.failedProxies),
    failures: mapValues(dump.failures, (reports, address) => {
      const since = reportedSince?.get(address);
      const blocked = blockedFailovers?.get(address) ?? [];
      return { reports, blocked, ...(since !== undefined && { since }) };
    }),
    tokens: dump.tokens ?? new Map(),
  }),
  (store) => {
    const blocked = [...store.failures].filter(([, each]) => each.blocked.length > 0);
    const starts = [...store.failures].flatMap(([address, { since }]) =>
      since === undefined ? [] : [[address, since] as const],
    );
    return {
      ...store,
      failedProxies: [...store.failedProxies].toSorted(),
      failures: mapValues(store.failures, ({ reports }) => reports),
      reportedSince: starts.length === 0 ? undefined : new Map(starts),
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

/** Returns the oldest dump version that can hold a store. That of 0.6.2 needs chunks, and two servers on every proxy. */
export function chooseMetaStoreVersion(store: MetaStore): (typeof META_STORE_VERSIONS)[number] {
  const isCompatible =
    [...store.clusters.values()].every(({ layout }) => layout === 'chunks') &&
    [...store.proxies.values()].every(({ nodeAddresses }) => nodeAddresses.length === 2);
  return META_STORE_VERSIONS[isCompatible ? 0 : 1];
}

/** Serializes a store for `GET /metadata`, files and standby brokers. Map keys are sorted. */
export function metaStoreToJson(store: MetaStore): object {
  const version = chooseMetaStoreVersion(store);
  return Object.assign({ version }, encodePayload(metaStoreSchema, store));
}

/** Returns a store without its secrets, for `GET /topology`. */
export function redactMetaStore(store: MetaStore): MetaStore {
  // Allow lists, so that a new field with a secret is not published by accident.
  const { globalEpoch, proxies, failedProxies, failures, enableOrderedProxy } = store;
  const clusters = mapValues(store.clusters, (cluster): StoredCluster => {
    const { epoch, name, layout, replicas, shards, nextShardId, migrations } = cluster;
    const { id, config, isPaused, users } = cluster;
    const shape = { layout, replicas, proxies: cluster.proxies, shards, nextShardId, migrations };
    const plan = pickPlan(cluster);
    return { epoch, name, id, ...shape, ...plan, config, isPaused, users: users && 'redacted' };
  });
  const tokens = new Map<string, StoredToken>();
  return { globalEpoch, clusters, proxies, failedProxies, failures, enableOrderedProxy, tokens };
}

function mapValues<K, V, W>(entries: Iterable<[K, V]>, map: (value: V, key: K) => W): Map<K, W> {
  return new Map([...entries].map(([key, value]) => [key, map(value, key)]));
}
