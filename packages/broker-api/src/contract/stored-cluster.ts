import {
  SHARD_ID_MAX,
  SHARD_SYNC_CODEC,
  UNTRACKED,
  type ClusterConfig,
  type ClusterName,
  type DocumentUsers,
  type Epoch,
  type NodeAddress,
  type ShardSync,
} from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';
import * as z from 'zod';
import { fromJsonCodec } from '../payloads/codecs.ts';
import { countSchema, nodeAddressSchema } from '../payloads/primitives.ts';
import { storedObject } from '../payloads/wire-object.ts';

/** The maximum number of Redis servers behind one proxy. */
export const PROXY_SERVERS_MAX = 64;

/** The maximum number of replicas that a cluster can ask for per shard. */
export const REPLICAS_MAX = 2;

/** The maximum number of servers in a shard: the master, its replicas, and one more while a server is being moved. */
export const SHARD_SERVERS_MAX = REPLICAS_MAX + 2;

/** A Redis server of a shard. */
export interface ShardServer {
  readonly address: NodeAddress;
  readonly proxy: NodeAddress;
  /** The failure domain of its proxy. */
  readonly host: string;
}

/** What the broker knows about the replication of a shard. */
export interface ShardRecord {
  readonly sync: ShardSync;
  /** When the last replica stopped being in sync, in Unix seconds, or `null` if unknown. Used only in messages. */
  readonly leftSyncAt: number | null;
  /** The replica that was replaced, until another one is in sync. It may have the only other copy. */
  readonly formerReplica?: NodeAddress | undefined;
}

/** The record of a new shard. */
export const UNTRACKED_RECORD: ShardRecord = { sync: UNTRACKED, leftSyncAt: null };

/** A master and its replicas. */
export interface StoredShard extends ShardRecord {
  /** A positive integer that never changes, and that its cluster never uses again. */
  readonly id: number;
  /** One to four servers on different proxies: the preferred master, its successor, and the others. */
  readonly servers: readonly ShardServer[];
  /** The address of the server that is the master now. */
  readonly master: NodeAddress;
  /** Its slots, without those of queued and running migrations. */
  readonly slots: SlotRanges;
}

/** A shard as it will be once a change of shape is complete. */
export type PlannedShard = Pick<StoredShard, 'id' | 'servers'>;

/** A queued or running slot migration. It runs between the current masters of its two shards. */
export interface StoredMigration {
  /** The ID of the source shard. */
  readonly from: number;
  /** The ID of the destination shard. */
  readonly to: number;
  readonly ranges: SlotRanges;
  /** The epoch at which it was planned or last restarted. */
  readonly epoch: Epoch;
  /** True while it is hidden from proxies. */
  readonly isQueued: boolean;
}

/** The stored form of a cluster. */
export interface StoredCluster {
  readonly epoch: Epoch;
  readonly name: ClusterName;
  /** See `ClusterMeta.id`. */
  readonly id?: string | undefined;
  /**
   * With `chunks`, the cluster is placed, scaled and repaired as in undermoon 0.6.2: in pairs of proxies with two servers
   * each, which hold two shards. With `shards`, it can have any shape.
   */
  readonly layout: 'chunks' | 'shards';
  /** The desired number of replicas per shard, from 0 to 2. It is 1 for chunks. */
  readonly replicas: number;
  /** The members, in the order in which they joined. Their servers that are in no shard are free. */
  readonly proxies: readonly NodeAddress[];
  /** In the order in which they were added. */
  readonly shards: readonly StoredShard[];
  /** The ID of the next shard to be added. */
  readonly nextShardId: number;
  readonly migrations: readonly StoredMigration[];
  /** Present during a change of shape: all shards afterwards. Their proxies are already members. */
  readonly plannedShards?: readonly PlannedShard[];
  /** The proxies that the change of shape in progress takes out of the cluster. None of their servers gets a new use. */
  readonly vacatedProxies?: readonly NodeAddress[];
  /** Present if the change of shape in progress has changed `replicas`: the number that a cancellation restores. */
  readonly previousReplicas?: number;
  /** Present once the change of shape in progress migrates slots. It ends when their sources have deleted the keys. */
  readonly needsCleanup?: true;
  readonly config: ClusterConfig;
  /** While true, queued migrations are not started. */
  readonly isPaused: boolean;
  /** Present once a user has been set. A broker's own state is never redacted. */
  readonly users?: DocumentUsers;
}

/** The part of a cluster whose form in a dump depends on the layout. */
export type ClusterLayout = Pick<
  StoredCluster,
  'layout' | 'replicas' | 'proxies' | 'shards' | 'migrations'
>;

export const shardIdSchema = z.int().min(1).max(SHARD_ID_MAX);

export const shardServerSchema = storedObject({
  address: nodeAddressSchema,
  proxy: nodeAddressSchema,
  host: z.string(),
});

export const RECORD_FIELDS = {
  sync: fromJsonCodec(SHARD_SYNC_CODEC),
  leftSyncAt: countSchema.nullable(),
  formerReplica: nodeAddressSchema.optional(),
};

/**
 * Returns the master of a shard.
 * @throws Error if it is not one of the shard's servers, which a broker never stores
 */
export function getMaster({ id, servers, master }: StoredShard): ShardServer {
  const server = servers.find(({ address }) => address === master);
  if (server === undefined) throw new Error(`the master of shard ${id} is not one of its servers`);
  return server;
}

/** Checks whether a shard has neither slots nor migrations, and therefore no data to lose. */
export function isIdle({ migrations }: StoredCluster, { id, slots }: StoredShard): boolean {
  return slots.length === 0 && !migrations.some(({ from, to }) => from === id || to === id);
}

/** Lists the members whose shards are all idle. In a cluster of chunks, those are the chunks that can be removed. */
export function listIdleProxies(cluster: StoredCluster): NodeAddress[] {
  const busy = cluster.shards.filter((shard) => !isIdle(cluster, shard));
  const used = new Set(busy.flatMap(({ servers }) => servers.map(({ proxy }) => proxy)));
  return cluster.proxies.filter((proxy) => !used.has(proxy));
}

type StoredPlan = Pick<
  StoredCluster,
  'plannedShards' | 'vacatedProxies' | 'previousReplicas' | 'needsCleanup'
>;

/** Returns the fields that describe the change of shape in progress, if there is one. */
export function pickPlan(cluster: {
  readonly [K in keyof StoredPlan]?: StoredPlan[K] | undefined;
}): StoredPlan {
  const { plannedShards, vacatedProxies, previousReplicas, needsCleanup } = cluster;
  if (plannedShards === undefined) return {};
  return {
    plannedShards,
    ...(vacatedProxies && { vacatedProxies }),
    ...(previousReplicas !== undefined && { previousReplicas }),
    ...(needsCleanup && { needsCleanup }),
  };
}
