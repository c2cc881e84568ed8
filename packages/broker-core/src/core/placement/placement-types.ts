// The input and output of `place`. They are plain values, so that placement does not depend on the broker's state.

/** A host with the proxies that the cluster has or may claim. Leave out the proxies of other clusters. */
export interface PlacementHost {
  readonly name: string;
  /** A host without a zone counts as a zone of its own. */
  readonly zone: string | null;
  readonly proxies: readonly PlacementProxy[];
}

/** A proxy that belongs to the cluster or is free. */
export interface PlacementProxy {
  readonly address: string;
  /** The addresses of its servers, in the order of registration. */
  readonly servers: readonly string[];
  /** True if it belongs to the cluster. That is implied if one of its servers is in a shard. */
  readonly isMember: boolean;
  /** True for a spare that should be claimed only if no other fits. */
  readonly isFallback?: boolean;
  /** The servers of a shard get proxies of similar weight, because the lowest one limits its share of the slots. */
  readonly weight: number;
  /** The product and minor version of its servers. The empty string means unknown, and matches any. */
  readonly release: string;
}

/** A shard and its servers: the preferred master, its successor, and the others. */
export interface PlacedShard {
  readonly id: number;
  readonly servers: readonly string[];
}

/** A shard before the change. */
export interface ExistingShard extends PlacedShard {
  /** The current master. If it has failed, the shard stays as it is, since that server may have the only copy. */
  readonly master: string;
  /** The replicas that are not in sync. They are the first to be removed. */
  readonly outOfSync?: readonly string[];
}

/**
 * Why a server cannot join a shard. If it is in one, an `unavailable` server stays, a `leaving` one is moved, and a
 * `failed` one is replaced.
 */
export type ServerRestriction = 'unavailable' | 'leaving' | 'failed';

/** A cluster, the shape that it should have, and the hosts that it may use. */
export interface PlacementRequest {
  /** With `chunks`, a shard stands for a chunk and a server for a whole proxy. Both of its proxies have a master. */
  readonly layout: 'chunks' | 'shards';
  /** Must include every server of `shards`. The order does not matter. */
  readonly hosts: readonly PlacementHost[];
  readonly shards: readonly ExistingShard[];
  readonly shardCount: number;
  /** Replicas per shard. */
  readonly replicas: number;
  /** The ID of the first new shard. */
  readonly nextShardId: number;
  /** By server address. */
  readonly restrictions?: ReadonlyMap<string, ServerRestriction>;
  /**
   * Places as many servers as possible instead of failing, exceeds the zone limit as a last resort, and changes no
   * roles in other shards. The shard count must stay the same. Default: false.
   */
  readonly isRepair?: boolean;
  /** Whether a healthy server may be moved to free its host for another shard. Default: true. */
  readonly canMove?: boolean;
  /** Checks whether a server can hold the data of an existing shard. Default: every server can. */
  readonly isSuitable?: (server: string, shardId: number) => boolean;
  /** The hosts of each shard of the other clusters. Hosts that share few shards are paired first. */
  readonly otherShards?: readonly (readonly string[])[];
}

/** The servers that a shape lacks, and where they must be. */
export interface ServerShortage {
  readonly kind: 'servers';
  readonly missingServers: number;
  /** The number of hosts with servers that the cluster has or can use. */
  readonly hostCount: number;
  /** The number of additional hosts without which no shard can have all of its replicas. */
  readonly missingHosts: number;
  /** More servers on these hosts would not help. */
  readonly excludedHosts: readonly string[];
  /** More servers in these zones would not help. */
  readonly excludedZones: readonly string[];
}

/** There are enough free servers for the new shards, but not of one release. */
export interface ReleaseShortage {
  readonly kind: 'release';
}

/** A cluster after the change. */
export interface Placement {
  readonly ok: true;
  /**
   * The remaining shards in their previous order, then the new ones. The first server should become the master.
   * A server that has failed or is leaving stays if a repair has found no other.
   */
  readonly shards: readonly PlacedShard[];
  /** What a partial repair lacks, or `null` if no server is missing. */
  readonly shortage: ServerShortage | null;
}

/** A placement, or the reason why there is none. */
export type PlacementResult =
  | Placement
  | { readonly ok: false; readonly shortage: ServerShortage | ReleaseShortage };
