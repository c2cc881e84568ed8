import type {
  BackupStatus,
  RoleStatus,
  AwaitedServer,
  BlockedFailover,
  ClientOutage,
  ControlPlane,
  RunningBroker,
  SuspendedReporter,
  UserStatus,
} from '@undermoon/broker-api/client';
import type {
  ClusterName,
  ExistingData,
  NodeAddress,
  FullSync,
  ProxyReport,
  RedisSettingProblem,
  Role,
  ServerCondition,
  ServingMode,
} from '@undermoon/cluster-meta';

import { type MigrationProgress, findMigrationProgress } from '../migrations/migration-progress.ts';
import type { NodeMigration } from '../slot-ranges.ts';
import type { Service } from './judge/service.ts';

/** The replication state that a Redis server reports. */
export interface Replication {
  readonly role: Role;
  /** The master that a replica follows. */
  readonly masterAddress: string | null;
  readonly isLinkUp: boolean;
}

/** The desired and the observed state of a Redis server. */
export interface NodeStatus {
  readonly address: NodeAddress;
  readonly role: Role;
  /** Its replicas if it is a master, or its master if it is a replica. */
  readonly peers: readonly NodeAddress[];
  /** The permanent ID of its shard, or `null` if it is in none. */
  readonly shard: number | null;
  /** Slot ranges, such as `0-8191`. */
  readonly slots: string;
  readonly slotCount: number;
  /** Running slot migrations from or to this server. */
  readonly migrations: readonly NodeMigration[];
  /** It requires a password that is missing or wrong. */
  readonly requiresAuth: boolean;
  /** Present if its proxy cannot reach it, although it has replied to this machine. */
  readonly isCutOff?: true;
  /** The cause and the fix if no TLS connection to it can be established. */
  readonly tlsProblem: string | null;
  /** Present if its proxy reports that it is running but rejects commands. */
  readonly condition?: ServerCondition;
  /** The setting because of which it rejects new connections or writes.  */
  readonly limitedBy?: 'maxclients' | 'min-replicas-to-write';
  /** Its last write to disk failed, so it may reject client writes. */
  readonly hasSaveError: boolean;
  /** It has reached `maxmemory` with the `noeviction` policy. */
  readonly isFull: boolean;
  /** It is a replica that may lack acknowledged writes. The broker would not promote it, unless it is lagging. */
  readonly isOutOfSync: boolean;
  /** Present in a standby. Its proxy does not manage it, and even the future master of its shard is a replica. */
  readonly isStandby?: true;
  /** Present for a replica that is being moved in. Its shard has all its replicas without it, so its sync is no problem. */
  readonly isIncoming?: true;
  /** Present for a replica that is in a full sync, or queued for one. */
  readonly fullSync?: FullSync;
  /** Only in `diagnose`, for a replica whose master has just denied a command of replication. */
  readonly deniedSync?: { readonly user: string; readonly command: string };
  /** Present for a lagging replica: the seconds of acknowledged writes that its promotion could lose. */
  readonly lagging?: { readonly maxLossSeconds: number };
  /** It is a master that is not served, because it has restarted and may have less data than its replica. */
  readonly hasDataLoss: boolean;
  /** Why its proxy does not use the server: the verdict on a restarted master, or the cause of a failed reset. */
  readonly reason?: string;
  /** The data because of which the server is not used. */
  readonly existingData?: ExistingData;
  /** How its proxy serves it. `null` if the proxy did not reply or does not know the server. */
  readonly mode: ServingMode | null;
  /** `null` if the server did not reply. */
  readonly replication: Replication | null;
  /** The memory that counts towards `maxmemory`; `null` if unknown. */
  readonly memoryBytes: number | null;
  /** Its `maxmemory`; `null` if it has no limit or the limit is unknown. */
  readonly maxMemoryBytes: number | null;
  /** Its `maxmemory-policy` evicts keys. Absent if unknown. */
  readonly evictsKeys?: boolean | undefined;
  /** `null` if unknown. */
  readonly keyCount: number | null;
  /** The replication lag of its shard: the age of the oldest write that a replica has not confirmed. `null` if unknown. */
  readonly lagMs: number | null;
}

/** The desired and the observed state of a proxy. */
export interface ProxyStatus {
  readonly address: NodeAddress;
  /** Its failure domain. */
  readonly host: string;
  readonly zone: string | null;
  /** Its undermoon version; `null` if unknown. */
  readonly version: string | null;
  /** Open connections, including those of coordinators and other proxies; `null` if unknown. */
  readonly clientCount: number | null;
  /** The address under which clients see it as a replica, if it has one. */
  readonly replicaAddress: NodeAddress | null;
  /** `null` if it has no replica address, or if that was not checked. */
  readonly isReplicaAddressUp: boolean | null;
  readonly cluster: ClusterName | null;
  /** Present if its cluster is a standby, in which it serves no slots. */
  readonly isStandby?: true;
  /** The epoch of its metadata at the broker. `ClusterMonitor.run` lets it trail by one poll. */
  readonly desiredEpoch: number;
  /** The epoch that it reports; `null` if it did not reply. */
  readonly epoch: number | null;
  /** The number of slots whose owner it knows; `null` if it did not report it. */
  readonly coveredSlots: number | null;
  /** Time since a coordinator last contacted it; `null` if unknown. */
  readonly coordinatorSeenMs: number | null;
  /** It requires a password that is missing or wrong. */
  readonly requiresAuth: boolean;
  /** The cause and the fix if no TLS connection to it can be established. */
  readonly tlsProblem: string | null;
  /** When its TLS certificate or one of its CAs expires, in Unix seconds; `null` without TLS. */
  readonly certificateExpiresAt: number | null;
  /** It was failed over and is not used until it is registered again. */
  readonly isFailed: boolean;
  /** Present if it is failed, but was seen to reply on its cluster port. */
  readonly isClusterPortUp?: true;
  /** Coordinators report it as unreachable. */
  readonly isReported: boolean;
  /** It gets no masters until it is undrained. */
  readonly isDrained: boolean;
  /** Present if the drain ends by itself, as for a reboot: the latest time, in Unix seconds. */
  readonly drainedUntil?: number;
  /** Present while it gets no masters because the coordinators cannot use it as clients, or recently could not. */
  readonly clientOutage?: ClientOutage;
  /** Set if it has been failed over lately: how often, and when its masters may return, in Unix seconds. */
  readonly damping?: { readonly outages: number; readonly until?: number | undefined };
  /** The cluster that a spare serves and is reserved for. */
  readonly assignedTo?: ClusterName;
  readonly nodes: readonly NodeStatus[];
  /** The progress of its slot migrations. */
  readonly progress: readonly MigrationProgress[];
  /** The cluster's Redis settings that are not in effect on its reachable servers. Absent if there are none. */
  readonly settingProblems?: readonly RedisSettingProblem[];
  /** Its complete reply, with counters and limits. Absent if it did not reply or runs undermoon 0.6. */
  readonly report?: ProxyReport;
}

/** The broker's metadata and the observed state of all servers at one point in time. */
export interface Snapshot {
  /** Unix milliseconds. */
  readonly time: number;
  readonly epoch: number;
  /** Why the broker cannot persist changes, or `null`. */
  readonly unreadiness: string | null;
  readonly clusters: readonly ClusterName[];
  /** The shape of each cluster. One that is not listed consists of chunks. */
  readonly shapes?: readonly ShapeInfo[] | undefined;
  readonly proxies: readonly ProxyStatus[];
  /** Failovers that are blocked because they could lose data. */
  readonly blocked: readonly BlockedFailover[];
  /** Coordinators that limit failover because most proxies fail at once. */
  readonly massFailures: readonly SuspendedReporter[];
  /** The replicas that keep their place for a while if they are down. */
  readonly awaited?: readonly AwaitedServer[] | undefined;
  /** Conflicts with newer metadata on the proxies. While there are any, the broker makes no changes. */
  readonly differences: readonly string[];
  /** Possible data loss in the last hour, oldest first. */
  readonly dataLosses?: readonly DataLoss[] | undefined;
  readonly plannedWork?: readonly PlannedWork[] | undefined;
  /** The backups of the clusters that have an archive. */
  readonly backups?: readonly BackupStatus[] | undefined;
  /** The clusters that are not primaries. */
  readonly roles?: readonly RoleStatus[] | undefined;
  /** Absent if the token is limited to clusters. */
  readonly controlPlane?: ControlPlane | undefined;
  /** The broker's `installation` setting, which decides the commands in fixes. Absent if it was set up by hand. */
  readonly installation?: string | undefined;
  /** The clusters whose settings replace the `maxmemory` of a spare that joins them. */
  readonly clustersWithMaxmemory?: readonly ClusterName[] | undefined;
  /** What clients can do. Absent if the ports for clients were not probed. */
  readonly service?: Service | undefined;
  /** Absent until it has been fetched, which `ClusterMonitor.next` does not do. */
  readonly deployment?: Deployment | undefined;
}

/** How the broker arranges a cluster. */
export interface ShapeInfo {
  readonly cluster: ClusterName;
  /** `chunks` is the layout of undermoon 0.6: pairs of proxies that hold two shards with one replica each. */
  readonly layout: 'chunks' | 'shards';
  /** The desired number of replicas per shard. */
  readonly replicas: number;
  /** Its durability is `replicated_strict`, so a master without an in-sync replica rejects writes. */
  readonly isStrict: boolean;
  /** Present if its durability is `async`. */
  readonly isAsync?: true;
  /** Present while its prefix rules are changing: those that are added or removed, as in `bull:* rq:*`. */
  readonly movingPrefixes?: string;
  /** The number of shards after the change of shape in progress, or `null` if there is none. */
  readonly plannedShardCount: number | null;
  /** Present if shards without slots or with too many servers are left, although no change of shape is in progress. */
  readonly leftovers?: {
    readonly idleShards: readonly number[];
    readonly oversizedShards: readonly number[];
  };
  /** The replicas that are not in sync, of shards that have enough others that are. */
  readonly incomingServers: readonly NodeAddress[];
  /** The masters that are not the preferred ones of their shards, as after a failover. */
  readonly displacedMasters: readonly NodeAddress[];
  /** Present with `recreate_lost_shards`: for each master that has a witness, that server. */
  readonly witnesses?: Readonly<Record<string, NodeAddress>>;
}

/** What the last hour of the timeline says about planned work on a cluster. Times are Unix milliseconds. */
export interface PlannedWork {
  readonly cluster: ClusterName;
  readonly createdAt: number | undefined;
  /** When the work last made a step. Absent if there was none, or if something has failed since. */
  readonly lastStepAt: number | undefined;
  /** When each proxy was last drained, by address. */
  readonly drainedAt: Readonly<Record<string, number>>;
  /** The shards that have had a failure, and no replica that caught up since. Their syncs are repairs. */
  readonly degradedShards: readonly number[];
}

/** An event in the broker's timeline at which a cluster may have lost acknowledged writes. */
export interface DataLoss {
  readonly cluster: ClusterName;
  /**
   * - `restart`: a master restarted, and no intact replica took over.
   * - `recreation`: a lost shard was recreated without its data.
   * - `forced`: a failover or a balance was forced.
   * - `failover`: any other failover, in a cluster that now has `async` durability.
   */
  readonly cause: 'restart' | 'recreation' | 'forced' | 'failover';
  /** After a failover to a lagging replica, the writes that may have been lost, in words. */
  readonly loss?: string;
  /** Unix milliseconds. */
  readonly time: number;
}

/** The expiry of the TLS certificate of one process, or of one of its CAs if that is earlier. */
export interface CertificateStatus {
  readonly kind: 'broker' | 'proxy';
  readonly address: string;
  /** Unix seconds. */
  readonly expiresAt: number;
}

/** Information about an installation that rarely changes. */
export interface Deployment {
  /** The running brokers, or `null` if their storage does not track them. */
  readonly brokers: readonly RunningBroker[] | null;
  /** The TLS certificates of the brokers that the client connects to. */
  readonly certificates: readonly CertificateStatus[];
  /** Whether the proxies of each cluster have its ACL users. */
  readonly users: readonly { readonly cluster: ClusterName; readonly status: UserStatus }[];
}

/** Checks whether a Redis server is in no shard. Behind a cluster's proxy, it is a spare of that cluster. */
export function isUnused({ shard, peers, slotCount }: NodeStatus): boolean {
  return shard === null && peers.length === 0 && slotCount === 0;
}

/** Checks whether a Redis server did not reply at all. */
export function isUnresponsive({ replication, requiresAuth }: NodeStatus): boolean {
  return replication === null && !requiresAuth;
}

/** A slot migration in progress. */
export interface RunningMigration {
  readonly slots: string;
  readonly slotCount: number;
  /** The address of the source Redis server. `to` is the destination. */
  readonly from: NodeAddress;
  readonly to: NodeAddress;
  /** `null` if no proxy reports it. */
  readonly progress: MigrationProgress | null;
}

/** Lists the running migrations of a cluster. A snapshot does not include those that are only planned. */
export function getRunningMigrations(snapshot: Snapshot, cluster: ClusterName): RunningMigration[] {
  const reports = snapshot.proxies.flatMap(({ progress }) => progress);
  return snapshot.proxies
    .filter((proxy) => proxy.cluster === cluster)
    .flatMap(({ nodes }) =>
      nodes.flatMap(({ address: from, migrations }) =>
        migrations
          .filter(({ direction }) => direction === 'to')
          .map(({ slots, slotCount, node: to }) => {
            const own = findMigrationProgress(reports, from, to);
            return { slots, slotCount, from, to, progress: own };
          }),
      ),
    );
}

/** Returns the overall progress of some migrations, from 0 to 1, weighted by slot count. */
export function getCompletedFraction(migrations: readonly RunningMigration[]): number {
  const slotCount = migrations.reduce((sum, migration) => sum + migration.slotCount, 0);
  const done = migrations.reduce(
    (sum, migration) => sum + migration.slotCount * (migration.progress?.done ?? 0),
    0,
  );
  return slotCount === 0 ? 1 : done / slotCount;
}
