import type {
  ClusterMeta,
  ClusterName,
  Durability,
  Epoch,
  MigrationTask,
  NodeAddress,
  NodeMeta,
  ProxyMeta,
  SyncRequest,
  UserRequest,
} from '@undermoon/cluster-meta';
import type { BackupCheck, BackupReport, BackupStatus } from '../contract/backups.ts';
import type { BrokerConfig, RunningBroker } from '../contract/broker.ts';
import type { ClusterInfo, ClusterMemory } from '../contract/clusters.ts';
import type { FailoverOptions, FailoversPayload, ResourceCheck } from '../contract/failures.ts';
import type { MetaSnapshot } from '../contract/meta-store.ts';
import type {
  EpochRecovery,
  RestoreOptions,
  WatchChanges,
  WatchCursor,
} from '../contract/metadata.ts';
import type { ClusterMigrations, ClusterPlan } from '../contract/migrations.ts';
import type { NewProxy, ProxyReplies } from '../contract/proxies.ts';
import type { RebalancePlan, RebalanceQuery, SlotMove } from '../contract/rebalance.ts';
import type { ClusterShape, ShapeRequest } from '../contract/shapes.ts';
import type { TimelinePage, TimelineQuery } from '../contract/timeline.ts';
import type { NewToken, TokenInfo } from '../contract/tokens.ts';
import type { UserList, UserPayload, UserStatus, UserUpdate } from '../contract/users.ts';
import type { CallRoute } from './route-calls.ts';

/**
 * Client for the broker's HTTP API. Methods reject with `BrokerClientError`, or with `RangeError` if a parameter
 * cannot be used in a URL path.
 */
export interface BrokerClient
  extends BrokerCalls, ClusterCalls, UserCalls, ProxyCalls, TokenCalls, AsyncDisposable {
  /**
   * Calls any route by its name in `BROKER_ROUTES`, as in `call('audit', { query: { limit: 10 } })`, and returns the
   * parsed response. The named methods are shorthands for it. For a dry run, use `previewChange`.
   */
  readonly call: CallRoute;
  /** The addresses of the brokers, in order of preference. */
  readonly brokers: readonly string[];
  /** Takes effect with the next request. Throws INVALID_OPTION for a malformed entry. */
  setBrokers(brokers: readonly string[]): void;
  /** Rejects requests in flight and closes all connections, except those of a `dispatcher`. Idempotent. */
  close(): Promise<void>;
}

/** Requests that concern the broker and its entire metadata. */
export interface BrokerCalls {
  /** Returns the version of undermoon whose API the broker implements. */
  version(): Promise<string>;
  /** Resolves to `true` if a broker passes its health check, and to `false` otherwise. */
  health(): Promise<boolean>;
  /** Returns the reason the broker cannot currently persist changes, or `null` if it is ready. */
  unreadiness(): Promise<string | null>;
  /**
   * Lists the running brokers that share this broker's metadata, including itself, or returns `null` if its storage
   * does not track them.
   */
  runningBrokers(): Promise<readonly RunningBroker[] | null>;
  /**
   * Queries every broker in `brokers` for the expiry of its TLS certificate or CA, in Unix seconds. Brokers that use
   * no TLS or do not respond within a second are omitted.
   */
  certificateExpiries(): Promise<ReadonlyMap<string, number>>;
  /** Returns the global epoch, which increases with every change of the metadata. */
  epoch(): Promise<Epoch>;
  /** Returns the complete metadata dump as unvalidated JSON. */
  metadata(): Promise<unknown>;
  /** Returns the complete metadata, parsed. Like `metadata`, it needs an `admin` token. */
  store(): Promise<MetaSnapshot>;
  /** Like `store`, but any token may call it: the result has no secrets, and only the token's clusters. */
  topology(): Promise<MetaSnapshot>;
  /**
   * Replaces the broker's state, except for its tokens, with a dump. No replica counts as in sync afterwards. If the dump has tracked
   * shards, the broker then runs `recoverEpochs`, unless `isStandby` marks the call as a push to a standby broker.
   */
  restoreMetadata(dump: unknown, options?: RestoreOptions): Promise<void>;
  /** Raises the global epoch. Rejects with EPOCH_SMALLER_THAN_CURRENT. */
  setEpoch(epoch: number): Promise<void>;
  /**
   * Recovers a broker with stale metadata: adopts the newer roles from its proxies and raises its epoch above
   * theirs. Rejects with ROLES_DIFFER and changes nothing if they cannot be reconciled. With `isForced`, the
   * broker's own version wins those conflicts.
   */
  recoverEpochs(options?: ForceOptions): Promise<EpochRecovery>;
  /** Returns the broker's runtime configuration. */
  config(): Promise<BrokerConfig>;
  /** Replaces the broker's runtime configuration until it restarts. */
  setConfig(config: BrokerConfig): Promise<void>;
  /**
   * Waits up to `waitMs` for changes after `since`. Pass `null` to get an initial cursor immediately.
   * Rejects with BROKER_UNREACHABLE if `signal` aborts.
   */
  watch(since: WatchCursor | null, options?: WatchOptions): Promise<WatchChanges>;
  /**
   * Reads the timeline: failovers, migrations, configuration changes and who made them. A token that is limited to
   * clusters gets only their events. To follow the timeline, repeat the call with the returned `cursor` and a `waitMs`.
   * Rejects like `watch`.
   */
  events(options?: EventsOptions): Promise<TimelinePage>;
}

/** Requests that manage tokens. All but `joinPayload` need an `admin` token that is not limited to clusters. */
export interface TokenCalls {
  /** Lists the tokens, sorted by name. The configured bootstrap token is not among them. */
  tokens(): Promise<readonly TokenInfo[]>;
  /**
   * Creates a token and returns its secret, which cannot be retrieved later. Also deletes the expired tokens. The role
   * `join` requires `expiresAt`, `hash` and `payload`, and returns an empty string. Rejects with TOKEN_EXISTS.
   */
  createToken(name: string, grant: NewToken): Promise<string>;
  /**
   * Returns the payload of this client's `join` token, and the broker's clock in Unix milliseconds. Rejects with
   * UNAUTHORIZED if the token is unknown, revoked or expired, and with FORBIDDEN if it has another role.
   */
  joinPayload(): Promise<{ readonly payload: string; readonly time: number }>;
  /** Rejects with TOKEN_NOT_FOUND. */
  revokeToken(name: string): Promise<void>;
}

/** Requests that manage clusters, their nodes and their slots. */
export interface ClusterCalls {
  /** Lists all cluster names, following pagination. Rejects if any page fails. */
  clusterNames(): Promise<ClusterName[]>;
  /** Returns a cluster's nodes and slots, or `null` if it does not exist. */
  cluster(name: string): Promise<ClusterMeta | null>;
  /** Returns a summary of a cluster. Rejects with CLUSTER_NOT_FOUND. */
  clusterInfo(name: string): Promise<ClusterInfo>;
  /** Returns the memory usage of the cluster's masters, or `null` if any of them does not report it. */
  clusterMemory(name: string): Promise<ClusterMemory | null>;
  /**
   * Creates a cluster from free proxies. Rejects with INVALID_OPTION for an unknown option, with NO_AVAILABLE_RESOURCE,
   * saying what is missing, or with DURABILITY_UNSUPPORTED if a server or proxy supports only `async`.
   */
  createCluster(name: string, options: NewCluster): Promise<void>;
  /**
   * Starts a change of shape, which the broker completes by itself; `clusterInfo` shows its progress. It replaces a change
   * in progress, and repeating it changes nothing. Rejects with NO_AVAILABLE_RESOURCE, INSUFFICIENT_MEMORY,
   * MIGRATION_RUNNING, or LAYOUT_MISMATCH for a cluster of chunks that it does not convert.
   */
  changeShape(name: string, request: ShapeRequest): Promise<void>;
  /** Deletes a cluster and frees its proxies. Rejects with CLUSTER_NOT_FOUND. */
  deleteCluster(name: string): Promise<void>;
  /**
   * Changes the given settings of a cluster, all or none, as in `{ durability: 'async', 'redis.hz': 20 }`. Rejects
   * with INVALID_CONFIG for an unknown name or an invalid value, and with INVALID_OPTION for a wrong type.
   */
  changeClusterConfig(
    name: string,
    changes: Readonly<Record<string, string | number | boolean>>,
  ): Promise<void>;
  /** Returns the backup status of every cluster that has a `backup_archive_id`. */
  backups(): Promise<readonly BackupStatus[]>;
  /**
   * Records an archiver's progress. `sentAt` is the current time on the report's clock, by default this machine's. Long
   * texts and lists are truncated. Rejects with ARCHIVE_MISMATCH if the cluster has another archive, or none.
   */
  reportBackup(name: string, report: BackupReport, sentAt?: number): Promise<void>;
  /** Records the result of a verification or of the retention. It truncates and rejects like `reportBackup`. */
  reportBackupCheck(name: string, check: BackupCheck): Promise<void>;
  /**
   * Moves masters back to their preferred servers, one at a time. Unless `isForced`, it skips shards and rejects with PROXY_NOT_SYNC if a replica
   * is not in sync, or with VERSIONS_DIFFER if a master could not load the data of its successor.
   * With `skipDamped`, it moves no master to a proxy that has failed recently, and none that an operator's failover has chosen.
   */
  balanceCluster(
    name: string,
    options?: ForceOptions & { readonly skipDamped?: boolean | undefined },
  ): Promise<void>;
  /** Adds nodes without slots and returns them. Not idempotent. */
  addNodes(name: string, nodeNumber: number): Promise<readonly NodeMeta[]>;
  /** Adds nodes without slots until the cluster has `nodeNumber` nodes, and returns the new ones. */
  addNodesUpTo(name: string, nodeNumber: number): Promise<readonly NodeMeta[]>;
  /** Removes the nodes without slots from the cluster. */
  deleteFreeNodes(name: string): Promise<void>;
  /** Plans slot migrations to the nodes that have no slots. */
  expandCluster(name: string): Promise<void>;
  /** Plans slot migrations that leave all slots on the first `nodeNumber` nodes. */
  shrinkCluster(name: string, nodeNumber: number): Promise<void>;
  /**
   * Scales a cluster in one request. To scale out, it adds nodes, waits for their proxies to receive the metadata
   * and plans migrations; to scale in, it plans migrations that empty the surplus nodes. The timeout is extended by
   * 35 seconds. Retry on PROXY_NOT_SYNC.
   */
  scaleCluster(name: string, nodeNumber: number): Promise<void>;
  /** Plans slot migrations that give every master its share of the slots. */
  rebalanceCluster(name: string): Promise<void>;
  /**
   * Measures memory or traffic per slot and returns the moves that would even it out. It changes nothing, and the
   * timeout is extended by the sampling time. Rejects with MIGRATION_RUNNING, or with STATS_UNAVAILABLE if a proxy
   * or master cannot be measured, if another measurement is running, or if the masters or slots change meanwhile.
   */
  planRebalance(name: string, query: RebalanceQuery): Promise<RebalancePlan>;
  /**
   * Plans the given slot migrations. Rejects with INVALID_MIGRATION_TASK if a source does not own the slots or would
   * be left without any, if two moves have the same source and destination, or if the moves form a cycle.
   */
  moveSlots(name: string, moves: readonly SlotMove[]): Promise<void>;
  /**
   * Returns the plan for a change without applying it. Rejects with BROKER_UNSUPPORTED before sending the change to a
   * 0.6.2 broker, which would ignore `dry_run` and apply it.
   */
  previewChange(change: ClusterChange): Promise<ClusterPlan>;
  /** Lists the queued and running migrations of a cluster. */
  migrations(name: string): Promise<ClusterMigrations>;
  /** Pauses running migrations and keeps queued ones from starting. */
  pauseMigrations(name: string): Promise<void>;
  /** Reverses `pauseMigrations`. */
  resumeMigrations(name: string): Promise<void>;
  /**
   * Cancels queued migrations, and running ones whose source confirms that it will not hand over the slots. Rejects
   * with MIGRATION_RUNNING if none can be cancelled. It also ends a change of shape, even one without migrations.
   */
  cancelMigrations(name: string): Promise<void>;
  /** Commits a finished migration. Rejects with MIGRATION_TASK_NOT_FOUND if it is already committed. */
  commitMigration(task: MigrationTask): Promise<void>;
}

/** Requests that manage the ACL users of clusters. All but `userStatus` need the admin role. */
export interface UserCalls {
  /** Lists a cluster's users. */
  users(name: string): Promise<UserList>;
  /** Rejects with USER_NOT_FOUND, also for a `default` user that has never been set. */
  user(name: string, user: string): Promise<UserPayload>;
  /**
   * Creates or changes a user. An update that changes nothing keeps the version. Proxies get the change shortly
   * afterwards; see `userStatus`.
   *
   * Rejects with INVALID_USER for a bad name or rule, and with USER_LIMIT_EXCEEDED. The first change to `default`
   * starts from `on ~* &* +@all` and replaces the proxies' `password`, so it rejects with DEFAULT_PASSWORD_UNKNOWN
   * unless it has one of the rules `reset`, `resetpass`, `nopass` and `off`.
   */
  setUser(name: string, user: string, update: UserUpdate): Promise<UserPayload>;
  /** Rejects with USER_NOT_FOUND. Deleting `default` returns it to the proxies' `password` and all permissions. */
  deleteUser(name: string, user: string): Promise<{ readonly version: number }>;
  /** Has the broker query each proxy of the cluster for the version of its users. */
  userStatus(name: string): Promise<UserStatus>;
  /** Relays the request in a proxy's heartbeat. Returns the cluster if this or another change has superseded it. */
  relayUserRequest(address: string, request: UserRequest): Promise<ClusterName | null>;
}

/** Requests that manage proxies and their failures. */
export interface ProxyCalls {
  /**
   * Has the broker send status commands to a registered proxy. Returns `null` if the proxy does not respond or rejects
   * the broker's login.
   */
  proxyStatus(address: string): Promise<ProxyReplies | null>;
  /** Lists all proxy addresses, following pagination. Rejects if any page fails. */
  proxyAddresses(): Promise<NodeAddress[]>;
  /** Returns the metadata for a proxy, or `null` if it is not registered. */
  proxy(address: string): Promise<ProxyMeta | null>;
  /** Registers a proxy. If it is already registered, clears its failure state and rejects with ALREADY_EXISTED. */
  addProxy(proxy: NewProxy): Promise<void>;
  /** Unregisters a proxy. Rejects with IN_USE if one of its servers is in a shard. */
  removeProxy(address: string): Promise<void>;
  /**
   * Moves all masters of a proxy to their replicas and assigns it none until `undrainProxy`. Rejects without changes
   * with PROXY_NOT_SYNC if a replica is not in sync, or NO_AVAILABLE_RESOURCE if a master has no available replica.
   * Masters move one at a time, for up to 30 s. If a replica fails meanwhile, those that have moved stay where they are.
   * A master of a cluster without replicas is moved to a free server: repeat the call while it rejects with PROXY_NOT_SYNC.
   * `owner` names the procedure that will end the drain, in up to 64 characters. An operator's drain has none, and takes precedence.
   * The host may not stop yet when this resolves: call `waitUntilDrained` first.
   */
  drainProxy(address: string, options?: { readonly owner?: string | undefined }): Promise<void>;
  /**
   * Resolves once the host of a drained proxy may stop. It retries while the brokers are unavailable. After `timeoutMs`
   * (default: 60,000), it rejects with their error, or with DRAIN_TIMEOUT.
   */
  waitUntilDrained(address: string, options?: { readonly timeoutMs?: number }): Promise<void>;
  /**
   * Lets a drained proxy host masters again. It first waits for any drain or balance that is running in its cluster.
   * With `owner`, it does nothing unless the drain has that owner.
   */
  undrainProxy(address: string, options?: { readonly owner?: string | undefined }): Promise<void>;
  /** Lists drained proxies. */
  drainedProxies(): Promise<NodeAddress[]>;
  /** Lists the proxies that have been taken out of service. */
  failedProxies(): Promise<NodeAddress[]>;
  /** Lists the proxies whose failure reports have reached the quorum. */
  failures(): Promise<NodeAddress[]>;
  /** Reports that a proxy or one of its Redis servers is down. */
  reportFailure(address: string, reporterId: string): Promise<void>;
  /** Withdraws a failure report. */
  withdrawReport(address: string, reporterId: string): Promise<void>;
  /** Lists the hosts whose failure could not currently be tolerated. */
  checkResources(): Promise<ResourceCheck>;
  /**
   * Promotes the replicas of a proxy's masters. Once it has no masters, a further call replaces it with a free proxy.
   * A forced call, or one for untracked shards, does both. Returns the replacement, or `null` if there was none.
   *
   * Rejects with FAILOVER_BLOCKED if a replica may lack writes; the other shard is still failed over.
   * NO_AVAILABLE_RESOURCE means that the proxy has no masters any more and only its replacement is pending.
   */
  failover(address: string, options?: FailoverOptions): Promise<ProxyMeta | null>;
  /**
   * Relays sync requests from masters, and returns the clusters that changed. Outdated requests are
   * ignored.
   */
  syncShards(requests: readonly SyncRequest[]): Promise<readonly ClusterName[]>;
  /** Lists blocked failovers and coordinators that have suspended reporting. */
  failovers(): Promise<FailoversPayload>;
}

/** A change to a cluster's nodes or slots, for `BrokerClient.previewChange`. */
export type ClusterChange =
  | ({ readonly kind: 'createCluster'; readonly name: string } & NewCluster)
  | ({ readonly kind: 'changeShape'; readonly name: string } & ShapeRequest)
  | {
      readonly kind: 'addNodes' | 'addNodesUpTo' | 'shrinkCluster' | 'scaleCluster';
      readonly name: string;
      readonly nodeNumber: number;
    }
  | {
      readonly kind: 'deleteFreeNodes' | 'expandCluster' | 'rebalanceCluster';
      readonly name: string;
    };

/**
 * The size and the settings of a new cluster. `nodeNumber` creates chunks, as undermoon 0.6 does: it is the number of
 * masters and replicas, a multiple of 4.
 */
export type NewCluster = (ClusterShape | { readonly nodeNumber: number }) & {
  /** Default: `replicated`, or `async` with `nodeNumber`. */
  readonly durability?: Durability | undefined;
  /** With false, which needs `shards: 1`, database 0 behaves as on a single server. Default: true. */
  readonly sharding?: boolean | undefined;
  /** Replaces a lost master by an empty server. Needs `replicas: 0`. Default: false. */
  readonly recreateLostShards?: boolean | undefined;
  /** The prefix rules, as in `bull:* rq:*`. Default: those of common job queues, or none with `nodeNumber`. */
  readonly keyPrefixes?: string | undefined;
};

/** Set `isForced` to skip the safety checks and accept possible data loss. */
export interface ForceOptions {
  readonly isForced?: boolean;
}

/** Options for `BrokerClient.events`. */
export interface EventsOptions extends TimelineQuery {
  readonly signal?: AbortSignal | undefined;
}

/** Options for `BrokerClient.watch`. `waitMs` defaults to 10,000; 0 returns immediately. */
export interface WatchOptions {
  readonly waitMs?: number;
  readonly signal?: AbortSignal;
}
