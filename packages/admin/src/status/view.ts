import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';

import type { Problem } from './problem.ts';
import type { ShardService } from './judge/service.ts';
import type { NodeStatus, RunningMigration, ShapeInfo, Snapshot } from './snapshot.ts';

/** Rates and latencies between the last two polls of the proxies. */
export interface Traffic {
  readonly opsPerSecond: number;
  readonly errorsPerSecond: number;
  /** The median latency in milliseconds, estimated from a histogram; `null` if no command was timed. */
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
}

/** The error replies of one type in the last eight seconds, from servers and from proxies. */
export interface ErrorRate {
  /** Such as `NOPERM`. Uncommon types count as `OTHER`. */
  readonly type: string;
  readonly perSecond: number;
  /** The lower-case name of a command that got this error, such as `lpush`; `null` if none is known. */
  readonly sampleCommand: string | null;
  /** The most affected first, like `shards`. Unprintable characters are replaced. */
  readonly users: readonly string[];
  /** An error from a proxy counts for the shards of that proxy's masters. */
  readonly shards: readonly number[];
}

/** A Redis server and where it runs. */
export interface ShardMember extends NodeStatus {
  readonly proxy: NodeAddress;
  readonly host: string;
  readonly zone: string | null;
  /** It and its proxy are up, and it has its role and all data of its shard. */
  readonly isInSync: boolean;
}

/** A master and its replicas. */
export interface ShardView {
  /** A positive integer that never changes, and that the cluster never uses again. */
  readonly id: number;
  /** It has the shard's slots, memory, key count and replication lag. */
  readonly master: ShardMember;
  readonly replicas: readonly ShardMember[];
  /** Whether clients can read and write it. */
  readonly service: ShardService;
  /** The commands sent to its servers; `null` until one of their proxies has reported twice. */
  readonly traffic: Traffic | null;
}

/** A running slot migration. */
export interface MigrationView extends RunningMigration {
  /** Estimated from its average speed; `null` until it has made progress, and while it is paused. */
  readonly secondsLeft: number | null;
}

/** The load and the shards of one cluster. Traffic and connections leave out proxies that do not report. */
export interface ClusterSummary {
  readonly name: ClusterName;
  /** `null` for a proxy in upstream mode. */
  readonly shape: Pick<ShapeInfo, 'layout' | 'replicas' | 'plannedShardCount'> | null;
  /** The running servers in no shard, on those of its proxies that are neither down nor drained. */
  readonly freeServers: readonly NodeAddress[];
  /** The commands from clients; `null` until a proxy has reported twice. Redirects and NOSCRIPT are not errors. */
  readonly traffic: Traffic | null;
  /** The same commands by lower-case name, the most frequent first. */
  readonly commands: readonly { readonly name: string; readonly perSecond: number }[];
  /** The most frequent first. */
  readonly errors: readonly ErrorRate[];
  /** The total of the masters, like `keyCount`; `null` unless all of them report. */
  readonly memoryBytes: number | null;
  /**
   * Counts no copies of migrating keys, like that of each shard's master, and may be an estimate then. While a source
   * deletes its copies, its count is `null`, and a monitor keeps the last total.
   */
  readonly keyCount: number | null;
  readonly clientCount: number;
  readonly shards: readonly ShardView[];
}

/** A cluster and its running slot migrations. */
export interface ClusterView extends ClusterSummary {
  readonly migrations: readonly MigrationView[];
}

/** Everything that a `ClusterMonitor` knows at one point in time. It is plain data and never changes. */
export interface MonitorView {
  /** Unix milliseconds. */
  readonly time: number;
  /** Why the broker cannot be queried, or `null`. The proxies are then polled with the last known metadata. */
  readonly brokerError: string | null;
  /** How often each proxy is polled. It grows with the number of proxies. */
  readonly pollIntervalMs: number;
  /** `null` until the broker has responded once. */
  readonly snapshot: Snapshot | null;
  /**
   * The result of `findProblems`. The normal stages of any role change count as progress for three seconds.
   */
  readonly problems: readonly Problem[];
  readonly clusters: readonly ClusterView[];
}

/** A `MonitorView` of a broker that has responded. */
export interface ObservedView extends MonitorView {
  readonly snapshot: Snapshot;
}
