import type { Durability } from '@undermoon/cluster-meta';
import type { LinkFault } from './engine/index.ts';
import type { Persistence } from './model/redis-server.ts';

/** Selects a server, and with it a host, by its role when the fault starts. */
export type Target =
  /** `shard` is an index into the current shards of all clusters, and `replica` one into its replicas. Both wrap around. */
  | { readonly shard: number; readonly role: 'master' | 'replica'; readonly replica?: number }
  /** An index into the servers that are in no shard. */
  | { readonly spare: number };

/** A step of the protocol, on any shard, that can trigger a fault. */
export type Transition =
  | 'lease-requested'
  | 'lagging'
  | 'mark-out-of-sync-requested'
  | 'marked-out-of-sync'
  | 'mark-in-sync-requested'
  | 'marked-in-sync'
  | 'promoted'
  /** REPLICAOF NO ONE. */
  | 'took-over'
  /** REPLICAOF host port. */
  | 'followed'
  /** A proxy of a chunk. */
  | 'replaced'
  | 'server-added'
  | 'server-removed'
  /** The destination of a migration has taken the slots. */
  | 'handed-over';

export type Direction = 'both' | 'in' | 'out';

export type FaultDetails =
  /** `down` kills the process and restarts it later. `frozen` stops and continues it. */
  | {
      readonly kind: 'proxy-down' | 'proxy-frozen' | 'redis-down' | 'redis-frozen' | 'host-frozen';
      readonly target: Target;
    }
  /** The proxy refuses new clients. Those that are connected keep writing. */
  | { readonly kind: 'client-port-closed'; readonly target: Target }
  /** A power loss. */
  | { readonly kind: 'host-down'; readonly target: Target; readonly keepsDisk: boolean }
  /** All links of the host have this fault for `degradedMs`, which is part of `forMs`. Then it loses power. */
  | {
      readonly kind: 'host-degraded';
      readonly target: Target;
      readonly fault: LinkFault;
      readonly degradedMs: number;
      /** True if its links to the broker and the coordinators are spared. */
      readonly reachesControl?: boolean;
      readonly keepsDisk: boolean;
    }
  /** The target's Redis dies, and so do the masters of the other shards on its proxy. */
  | { readonly kind: 'masters-down'; readonly target: Target }
  /** Every machine in the target's zone, including brokers and coordinators, loses power. */
  | { readonly kind: 'zone-down'; readonly target: Target }
  /** All hosts lose power at once, and keep their disks. */
  | { readonly kind: 'power-loss' }
  /** The masters are full, and keep evicting records of transactions. */
  | { readonly kind: 'eviction'; readonly seed: number }
  | {
      readonly kind: 'link';
      readonly target: Target;
      /**
       * `peers` are the hosts of the shard's other servers, and `partner` is that of a replica's master or a master's
       * first replica. `zones` separates the target's whole zone from the others. `control` is the broker and the coordinators.
       */
      readonly from: 'all' | 'peers' | 'partner' | 'control' | 'first-coordinator' | 'zones';
      readonly direction: Direction;
      readonly fault: LinkFault;
    }
  /** Each direction of each link drops, rejects or delays packets with this probability. */
  | { readonly kind: 'partition'; readonly seed: number; readonly density: number }
  | { readonly kind: 'coordinator-down' | 'coordinator-frozen'; readonly index: number }
  /** The coordinator still reaches the proxies, but its cached metadata becomes stale. */
  | { readonly kind: 'coordinator-stale'; readonly index: number }
  /** `control-down` includes all coordinators. */
  | { readonly kind: 'broker-down' | 'control-down' }
  /** The broker restarts with its state from the start of the incident, or its epochs are raised as after a restore. */
  | { readonly kind: 'broker-restored' | 'epochs-raised' }
  | { readonly kind: 'broker-clock'; readonly byMs: number }
  /** Actions of an operator. `drain` is undone when it ends. `scale` migrates slots to or from the last chunk. */
  | { readonly kind: 'drain'; readonly target: Target }
  | { readonly kind: 'balance' | 'scale' }
  /** An operator releases all spares. */
  | { readonly kind: 'release' }
  /** Requests another shape, which converts a cluster of chunks. The broker may reject it. */
  | { readonly kind: 'reshape'; readonly shape: Partial<ShardShape> }
  /** Moves all servers off the target's proxy. */
  | { readonly kind: 'vacate'; readonly target: Target }
  | { readonly kind: 'add-host'; readonly servers: number }
  /** Changes a cluster setting, and resets it when it ends. */
  | {
      readonly kind: 'configure';
      readonly field: 'durability' | 'failover_max_loss';
      readonly value: string;
    };

/** It starts `at` milliseconds after the start of its incident or after a transition, and lasts `forMs`. */
export type Fault = FaultDetails & {
  readonly after?: Transition;
  readonly at: number;
  readonly forMs: number;
};

/** A set of overlapping faults and the idle time before them. */
export interface Incident {
  readonly idleMs: number;
  /** True if the broker first restarts with the state that it had before the previous incident. */
  readonly restoresBroker?: boolean;
  readonly faults: readonly Fault[];
}

export interface ShardShape {
  readonly shards: number;
  /** Per shard. */
  readonly replicas: number;
}

/** The cluster at the start. */
export type Shape = ShardShape | { readonly chunks: number };

/** The complete input of a run. */
export interface Scenario {
  readonly seed: number;
  readonly durability: Durability;
  /** `failover_max_loss`, in seconds. */
  readonly maxLoss: number;
  readonly shape: Shape;
  /** `recreate_lost_shards`. It needs a shape without replicas, and no persistence. */
  readonly isCache?: boolean;
  /** Clients also send transactions across shards. No fault may then destroy a disk, because it would take records along. */
  readonly hasTransactions?: boolean;
  /** The servers have a policy under which the fault `eviction` can happen. */
  readonly mayEvictRecords?: boolean;
  /** The number of servers on each host, all behind one proxy. The hosts take turns among the zones. */
  readonly hosts: readonly number[];
  /** A second cluster. Its `hosts` are registered after the first was created, and the `spares` after both. */
  readonly second?:
    | {
        readonly shape: ShardShape;
        readonly hosts: readonly number[];
        readonly spares: readonly number[];
      }
    | undefined;
  readonly zones: number;
  readonly coordinators: number;
  /** `null` means a majority of the live coordinators. */
  readonly failureQuorum: number | null;
  readonly leaseMs: number;
  readonly failureTimeoutMs: number;
  readonly persistence: Persistence;
  /** Duration of a full resync. */
  readonly fullSyncMs: number;
  readonly incidents: readonly Incident[];
}
