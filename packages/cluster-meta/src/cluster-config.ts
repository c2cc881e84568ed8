import type { RedisSettings } from './redis-settings.ts';

/** Controls whether proxies compress string values, and which string commands they then allow. */
export type CompressionStrategy = 'disabled' | 'set_get_only' | 'allow_all';

/**
 * When a write is acknowledged.
 * - `async`: once the master has it, as in Redis.
 * - `replicated`: once every in-sync replica has it too; falls back to `async` while no replica responds.
 * - `replicated_strict`: like `replicated`, but clients get an error instead of the fallback.
 */
export type Durability = 'async' | 'replicated' | 'replicated_strict';

/**
 * Why a cluster takes no writes. A primary has none of these roles.
 * - `fenced`: its proxies are told to refuse writes.
 * - `demoted`: all of them have confirmed that, so its data is final.
 * - `standby`: its servers replay an archive, and its proxies neither manage them nor serve clients.
 */
export type ClusterRole = 'fenced' | 'demoted' | 'standby';

/** Settings of one cluster, carried with its metadata. */
export interface ClusterConfig {
  readonly compressionStrategy: CompressionStrategy;
  readonly migration: MigrationConfig;
  /**
   * Lets cluster clients use MGET, MSET, DEL, UNLINK, EXISTS and TOUCH across slots. Encoded only if true, because
   * undermoon 0.6.2 does not support it.
   */
  readonly splitCommands: boolean;
  /**
   * If false, the cluster has only one shard, and the standalone port treats database 0 like the other databases.
   * Encoded only if false.
   */
  readonly sharding: boolean;
  /** Encoded only if it is not `async`, because undermoon 0.6.2 does not support it. */
  readonly durability: Durability;
  /** Lets the standalone port answer reads from the proxy's own replicas. Encoded only if true. */
  readonly localReads: boolean;
  /**
   * How many seconds a replica may fall behind and still be promoted with `async`. `replicated_strict` has no such
   * limit. With 0, it must be in sync in every mode. Encoded only if it is not the default, 30.
   */
  readonly failoverMaxLoss: number;
  /**
   * Replaces a lost master by an empty server. Only for a cluster without replicas, and encoded only if true.
   */
  readonly recreateLostShards: boolean;
  /** Bandwidth limit per proxy for slot migration. 0 (not encoded) means no limit besides adaptive throttling. */
  readonly migrationBytesPerSecond: number;
  /** Fixed transfer rate within that limit, regardless of client latency. 0 (not encoded) means adaptive. */
  readonly migrationFixedBytesPerSecond: number;
  /** Suspends slot transfers and handovers. Set by the broker while migrations are paused; encoded only if true. */
  readonly isMigrationPaused: boolean;
  /**
   * The prefixes whose keys in database 0 share a slot, sorted. Absent if there are none. Use `getKeyPlacement` to find
   * the slot of a key.
   */
  readonly keyPrefixes?: readonly string[];
  /** Present while keys move to the slots of new `keyPrefixes`. Commands for those keys wait meanwhile. */
  readonly prefixChange?: PrefixChange;
  /** Parameters that proxies apply to every Redis server of the cluster. Absent if there are none. */
  readonly redis?: RedisSettings;
  /**
   * Parameters that the deployment owns, and that clients cannot change. An entry `name=value` fixes the value in `redis`,
   * and a bare name keeps it out of there. Entries are canonical, sorted and separated by spaces. Absent if there are none.
   */
  readonly redisLocked?: string;
  /** The ID of the cluster's backup archive. Absent if it has none. It is not sent to proxies. */
  readonly backupArchiveId?: string;
  /** Absent for a primary. */
  readonly role?: ClusterRole;
  /** Set if a standby has taken over from a fenced or demoted cluster. Use `isSuperseded` to read it. */
  readonly superseded?: true;
  /**
   * The settings of a newer release, by their flat names, such as `redis.some-parameter`. They are stored and relayed, but
   * never applied. Absent if there are none.
   */
  readonly unknown?: Readonly<Record<string, unknown>>;
}

/** A change of `keyPrefixes` that has begun. */
export interface PrefixChange {
  /** The epoch at which it began. */
  readonly id: number;
  /** The `keyPrefixes` after it. */
  readonly prefixes: readonly string[];
  /**
   * - `pausing`: proxies finish the commands in flight, and let no new one use the keys.
   * - `copying`: each master fetches the keys that it will have.
   * - `deleting`: each master deletes those that it will not have.
   * - `undoing`: the copy has failed, so each master deletes what it has fetched.
   */
  readonly phase: 'pausing' | 'copying' | 'deleting' | 'undoing';
}

/** Pacing of the undermoon 0.6.2 migration protocol. */
export interface MigrationConfig {
  /** Seconds. Only undermoon 0.6 proxies read it. */
  readonly maxMigrationTime: number;
  /** Milliseconds. It also limits a handover of this version that has to copy large values while clients wait. */
  readonly maxBlockingTime: number;
  /** Microseconds. Only undermoon 0.6 proxies read it. */
  readonly scanInterval: number;
  /** Keys per SCAN page; at least 1. Only undermoon 0.6 proxies read it. */
  readonly scanCount: number;
}

/** The values of the fields that metadata omits, as undermoon 0.6.2 does. A new cluster gets `CLUSTER_DEFAULTS` on top. */
export const DEFAULT_CLUSTER_CONFIG: ClusterConfig = {
  compressionStrategy: 'disabled',
  migration: {
    maxMigrationTime: 10_800,
    maxBlockingTime: 10_000,
    scanInterval: 500,
    scanCount: 16,
  },
  splitCommands: false,
  sharding: true,
  durability: 'async',
  localReads: false,
  failoverMaxLoss: 30,
  recreateLostShards: false,
  migrationBytesPerSecond: 0,
  migrationFixedBytesPerSecond: 0,
  isMigrationPaused: false,
};

/** Checks whether a standby has taken over, so that the cluster's data is outdated. An earlier release can leave a stale flag. */
export function isSuperseded({ role, superseded }: ClusterConfig): boolean {
  return superseded === true && (role === 'fenced' || role === 'demoted');
}
