/** Which values a cluster's proxies compress. */
export type CompressionStrategy = 'disabled' | 'set_get_only' | 'allow_all';

/**
 * When a write is acknowledged. `async`: when the master has it, as Redis does. `replicated`: when its replica has it,
 * too; without a replica that answers, when the master has it. `replicated_strict`: the same, but without such a
 * replica clients get an error.
 */
export type Durability = 'async' | 'replicated' | 'replicated_strict';

/** Settings of one cluster, carried with its metadata. */
export interface ClusterConfig {
  readonly compressionStrategy: CompressionStrategy;
  readonly migration: MigrationConfig;
  /**
   * Proxies take MGET, MSET, DEL, UNLINK, EXISTS and TOUCH over keys of several slots from cluster clients, too. Only
   * written when it is true, since undermoon 0.6.2 does not know it.
   */
  readonly splitCommands: boolean;
  /** Only written when it is not `async`, for the same reason. */
  readonly durability: Durability;
  /** How much a proxy sends to other servers at most while slots move; 0: as much as clients allow. Only written when it is not 0. */
  readonly moveBytesPerSecond: number;
  /** How fast a proxy copies within that limit, whatever clients notice; 0: as they allow. Only written when it is not 0. */
  readonly moveFixedBytesPerSecond: number;
  /** Copies of slots rest, and none are handed over. The broker says so while moves are paused; only written when it is true. */
  readonly isMovePaused: boolean;
}

/** Pacing of the original's migration protocol. */
export interface MigrationConfig {
  /** Seconds. */
  readonly maxMigrationTime: number;
  /** Milliseconds. */
  readonly maxBlockingTime: number;
  /** Microseconds. */
  readonly scanInterval: number;
  /** Keys per SCAN page; at least 1. */
  readonly scanCount: number;
}

/** The configuration of a cluster that names none. */
export const DEFAULT_CLUSTER_CONFIG: ClusterConfig = {
  compressionStrategy: 'disabled',
  migration: {
    maxMigrationTime: 10_800,
    maxBlockingTime: 10_000,
    scanInterval: 500,
    scanCount: 16,
  },
  splitCommands: false,
  durability: 'async',
  moveBytesPerSecond: 0,
  moveFixedBytesPerSecond: 0,
  isMovePaused: false,
};
