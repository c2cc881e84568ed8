import type {
  BackupCheck,
  BackupReport,
  PromotedShard,
  RoleStatus,
  StandbyReport,
  StandbyShape,
  BrokerErrorCode,
  ClientOutage,
  ConfigChanges,
  BlockedReason,
  BlockedReasonCode,
  ProblemEvent,
  SlotMove,
  StoredToken,
  RequestError,
} from '@undermoon/broker-api';
import type {
  ClusterConfig,
  ClusterName,
  Durability,
  ClusterUser,
  Epoch,
  ExistingData,
  LinkReport,
  MigrationTask,
  NodeAddress,
  SyncRequest,
  UserRequest,
} from '@undermoon/cluster-meta';
import type { Variants } from '@undermoon/runtime';
import type { ProxyStatus, ServerProfiles } from './proxy-status.ts';
import type { RoleReport } from './reported-roles.ts';
import type { StoreState } from './model.ts';

/** A mutation of the store. */
export type StoreCommand = Variants<StoreCommands>;

/** The fields of each `StoreCommand`, by its kind. */
export interface StoreCommands {
  'add-proxy': {
    address: NodeAddress;
    nodeAddresses: readonly NodeAddress[];
    host: string;
    index: number | null;
    /** If `zone` or `weight` is `null`, a registered proxy keeps its current value. */
    zone: string | null;
    weight: number | null;
    /** `null` removes the replica address of a registered proxy. */
    replicaAddress: NodeAddress | null;
    /** If it is omitted, a registered proxy keeps its current value. `null` removes it. */
    metricsAddress?: NodeAddress | null | undefined;
    /** Assigns the proxy, unless it already belongs to a cluster. */
    cluster?: ClusterName | undefined;
    /** See `StoredProxy`. */
    needsRecovery?: boolean | undefined;
  };
  'assign-proxy': { address: NodeAddress; cluster: ClusterName | null };
  'locate-proxy': { address: NodeAddress; host: string; zone: string | null };
  'readdress-proxy': { address: NodeAddress; proxyAddress: NodeAddress };
  'remove-proxy': { address: NodeAddress };
  'create-cluster': {
    name: ClusterName;
    durability?: Durability | null | undefined;
    sharding?: boolean | undefined;
    recreateLostShards?: boolean | null | undefined;
    keyPrefixes?: readonly string[] | undefined;
    id?: string;
  } & ({ nodeNumber: number } | { shards: number; replicas: number });
  /** See `ShapeRequest`. */
  'change-shape': {
    name: ClusterName;
    shards?: number | undefined;
    replicas?: number | undefined;
    layout?: 'shards' | undefined;
    vacate?: readonly NodeAddress[] | undefined;
  };
  /** What the proxies from `listProxiesToCheckForReconcile` have just reported. */
  reconcile: {
    name: ClusterName;
    /** By proxy, with `null` for one that did not reply. Fetch them before the statuses. */
    epochs: Readonly<Record<string, number | null>>;
    statuses: readonly ProxyStatus[];
    /** True if the masters have stopped deleting their migrated keys. */
    isCleanupStalled?: boolean;
    /** True while a drain or a balance is moving the cluster's masters. */
    isSwitching?: boolean;
    /** The migrations from `listStrandedTasks` whose source has confirmed that it will keep the slots. */
    agreed?: readonly MigrationTask[];
  };
  'delete-cluster': { name: ClusterName };
  /** The proxies have ended a phase of a change of the prefix rules at this epoch of the cluster, or have failed. */
  'advance-prefixes': { name: ClusterName; epoch: Epoch; failure: string | null };
  'change-config': { name: ClusterName; changes: ConfigChanges };
  /** Stores a user unless it differs from `previous` by now. Both have hashes only. */
  'set-user': { name: ClusterName; user: ClusterUser; previous: ClusterUser | null };
  'delete-user': { name: ClusterName; userName: string };
  /** A change that was made at the proxy with this address. */
  'relay-user-request': { address: NodeAddress; request: UserRequest };
  /** With `isStepwise`, only the first master moves. The command takes full effect once it has been repeated for the last. */
  balance: { name: ClusterName; isStepwise?: boolean; skipDamped?: boolean } & PromotionInput;
  /** Adds `nodeNumber` nodes without slots. */
  'add-nodes': { name: ClusterName; nodeNumber: number };
  /** Adds nodes without slots until there are `nodeNumber` in total. */
  'add-nodes-up-to': { name: ClusterName; nodeNumber: number };
  'delete-free-nodes': { name: ClusterName };
  expand: { name: ClusterName };
  shrink: { name: ClusterName; nodeNumber: number };
  rebalance: { name: ClusterName };
  'move-slots': { name: ClusterName; moves: readonly SlotMove[] };
  /** Performs the first step of scaling to `nodeNumber` nodes. New nodes get their slots from a later `expand`. */
  scale: { name: ClusterName; nodeNumber: number };
  'pause-migrations': { name: ClusterName };
  'resume-migrations': { name: ClusterName };
  'cancel-migrations': {
    name: ClusterName;
    /** Running migrations whose source has confirmed that it will keep the slots. */
    agreed?: readonly MigrationTask[] | undefined;
  };
  'commit-migration': { task: MigrationTask };
  'report-failure': { address: NodeAddress; reporterId: string };
  /** Sent when the reporter can reach the proxy again. */
  'withdraw-report': { address: NodeAddress; reporterId: string };
  'purge-failures': object;
  /** If `node` is set, only the shard of that master is failed over, and the proxy stays in service. */
  failover: {
    address: NodeAddress;
    node: NodeAddress | null;
    /** Only coordinators set these three. See `FailoverOptions`. */
    onlyIfDown?: boolean;
    downForMs?: number | undefined;
    forReplacement?: boolean;
  } & PromotionInput;
  /** Requests of masters to change the sync state of their replicas. */
  'sync-shards': { requests: readonly SyncRequest[] };
  drain: {
    address: NodeAddress;
    graceSeconds?: number | undefined;
    owner?: string | undefined;
  } & Pick<PromotionInput, 'statuses'> &
    Pick<StoreCommands['balance'], 'isStepwise'>;
  /** `reports` are the broken links of each active coordinator. */
  'review-client-ports': { reports: readonly LinkReport[] } & Pick<PromotionInput, 'statuses'>;
  undrain: { address: NodeAddress; owner?: string | undefined };
  'set-epoch': { epoch: Epoch };
  'recover-epoch': { proxyEpochMax: Epoch };
  /** Replaces the broker's stale roles with those that the proxies report. */
  'adopt-roles': {
    reports: readonly RoleReport[];
    /** Keeps the broker's version of any cluster whose proxies conflict, even if that loses data. */
    isForced: boolean;
  };
  /** The current tokens are kept unless `withTokens` is set. */
  restore: { store: StoreState; withTokens?: boolean | undefined };
  'create-token': { token: StoredToken };
  'revoke-token': { tokenName: string };
  /** `sentAt` is on the report's clock and `receivedAt` on the broker's, in Unix milliseconds. */
  'report-backup': {
    name: ClusterName;
    report: BackupReport;
    sentAt: number;
    receivedAt: number;
    isAdmin: boolean;
  };
  'enable-standby': { name: ClusterName; isEnabled: boolean };
  'report-backup-check': { name: ClusterName; check: BackupCheck; receivedAt: number };
  'shape-standby': { name: ClusterName; id: string; shape: StandbyShape; receivedAt: number };
  'report-standby': { name: ClusterName; report: StandbyReport; receivedAt: number };
  'request-promotion': {
    name: ClusterName;
    mode: NonNullable<RoleStatus['promotion']> | null;
    receivedAt: number;
  };
  'promote-standby': {
    name: ClusterName;
    runner: string;
    shards: readonly PromotedShard[];
    keyPrefixes?: string | undefined;
  };
  'change-role': {
    name: ClusterName;
    from: 'primary' | 'fenced' | 'demoted';
    to: 'primary' | 'fenced' | 'demoted';
    leavesArchive?: boolean | undefined;
  };
  /** Changes only the timeline. */
  'record-problems': { events: readonly ProblemEvent[] };
}

/** The inputs of a command that promotes replicas. */
export interface PromotionInput {
  /** The status of the replicas' proxies, fetched for this command. */
  statuses: readonly ProxyStatus[];
  /** True if an administrator accepts data loss. */
  isForced: boolean;
}

/** The inputs of a mutation other than the state and the command. */
export interface ApplyContext {
  /** The clusters to which the caller's token is limited, if it is. */
  readonly callerClusters?: readonly string[] | undefined;
  /** The current time in Unix seconds. */
  readonly nowSeconds: number;
  readonly failureTimeoutMs: number;
  /** How long a failed server keeps its place. See `replacement-delay.ts`. */
  readonly replacementDelayMs: number;
  readonly failureTtlSeconds: number;
  /** Number of distinct reporters required for a proxy to count as down. */
  readonly failureQuorum: number;
  /** The recently active reporters, whose reports are the only ones counted, or `null` to count all reports. */
  readonly reporters: readonly string[] | null;
  /** For each active coordinator, the proxies that have missed its last probe. That is no failure report yet. */
  readonly unreachable?: readonly (readonly string[])[];
  readonly defaultClusterConfig: ClusterConfig;
  /** Maximum number of concurrent migrations per cluster, or 0 for no limit. */
  readonly migrationLimit: number;
  /** Maximum number of concurrent migrations per host, as source or destination, or 0 for no limit. */
  readonly hostMigrationLimit: number;
  /** What the proxies that a command would pair or balance have just reported. Without it, each counts as suitable. */
  readonly servers?: ServerProfiles | undefined;
  /** Those of these proxies that run undermoon 0.6. */
  readonly legacyProxies?: readonly NodeAddress[];
  /** The servers with a broken link, a wrong clock or a full disk. A placement takes them only as a last resort. */
  readonly impairedServers?: readonly NodeAddress[];
  /** The free servers of these proxies whose data must be kept. It counts only together with `servers`. */
  readonly occupiedServers?: readonly ExistingData[];
  /** The active reporters that run undermoon 0.6. */
  readonly legacyCoordinators?: readonly string[];
}

/** An event produced by a mutation, for logging. */
export type StoreEvent = Variants<StoreEvents>;

/** The fields of each `StoreEvent`, by its kind. */
export interface StoreEvents {
  'proxy-added': { address: NodeAddress };
  'proxy-assigned': { address: NodeAddress; cluster: ClusterName | null };
  'proxy-labelled': { address: NodeAddress };
  'proxy-readdressed': { address: NodeAddress; proxyAddress: NodeAddress };
  'proxy-servers-changed': { address: NodeAddress };
  'replica-address-changed': { address: NodeAddress };
  'proxy-recovered': { address: NodeAddress };
  'proxy-removed': { address: NodeAddress };
  'proxy-failed': { address: NodeAddress };
  'proxy-unusable': { address: NodeAddress; outage: ClientOutage };
  'proxy-evacuated': { address: NodeAddress; shards: readonly number[] };
  'proxy-usable': { address: NodeAddress };
  'proxy-drained': { address: NodeAddress };
  'proxy-undrained': { address: NodeAddress };
  'cluster-created': { name: ClusterName; nodeNumber: number };
  'cluster-deleted': { name: ClusterName };
  /** `role` is set if that is what has changed. */
  'config-changed': { name: ClusterName; role?: string; summary?: string };
  'user-set': { name: ClusterName; user: string };
  'user-deleted': { name: ClusterName; user: string };
  'cluster-balanced': { name: ClusterName };
  'nodes-added': { name: ClusterName; nodeNumber: number };
  'nodes-removed': { name: ClusterName; nodeNumber: number };
  'cluster-converted': { name: ClusterName };
  'shape-requested': { name: ClusterName; shards: number; replicas: number };
  'shape-replanned': { name: ClusterName };
  'shape-cancelled': { name: ClusterName };
  'shape-reached': { name: ClusterName; shards: number; replicas: number };
  'shard-added': { name: ClusterName; shard: number };
  'shard-removed': { name: ClusterName; shard: number };
  'server-added': { name: ClusterName; shard: number; server: NodeAddress };
  'server-removed': { name: ClusterName; shard: number; server: NodeAddress };
  'migrations-planned': { name: ClusterName; taskCount: number };
  'migrations-paused': { name: ClusterName };
  'migrations-resumed': { name: ClusterName };
  'migrations-cancelled': { name: ClusterName; taskCount: number };
  'migrations-released': { name: ClusterName; taskCount: number };
  'migration-committed': { name: ClusterName };
  'replica-promoted': ShardEvent;
  'replica-in-sync': ShardEvent;
  /** Renewals of the broker lease have no event. */
  'replica-lagging': ShardEvent;
  'replica-out-of-sync': ShardEvent;
  /** The master has reported another process than the recorded one, and no clean shutdown. */
  'master-restarted': Omit<ShardEvent, 'replica'>;
  /** `server` has replaced the lost `master`, without its data. */
  'shard-recreated': Omit<ShardEvent, 'replica'> & { server: NodeAddress };
  'failover-blocked': { name: ClusterName; shard: number; address: NodeAddress } & Omit<
    BlockedReason,
    'since'
  >;
  'proxy-replaced': { name: ClusterName; address: NodeAddress; replacement: NodeAddress };
  'replacement-pending': { address: NodeAddress };
  'roles-adopted': { name: ClusterName };
  'epoch-set': { epoch: Epoch };
  'store-restored': { epoch: Epoch };
  'token-created': { tokenName: string };
  'token-revoked': { tokenName: string };
}

/** Identifies a shard, with its roles before the event. `address` is the master's proxy. */
export interface ShardEvent {
  name: ClusterName;
  /** Its permanent ID. */
  shard: number;
  address: NodeAddress;
  master: NodeAddress;
  replica: NodeAddress;
}

/** The error result of a rejected mutation. */
export interface StoreError extends RequestError {
  /** For INVALID_CONFIG, the configuration key and the rejected value. */
  readonly key?: string;
  readonly value?: string;
  /** Set only for FAILOVER_BLOCKED. */
  readonly reason?: BlockedReasonCode;
  /** For FAILOVER_BLOCKED, the CLI command that forces the failover. */
  readonly command?: string;
  /** For ROLES_DIFFER, one sentence per conflict. */
  readonly differences?: readonly string[];
}

/** The result of a mutation. `value` is the replacement proxy after a failover, and `null` otherwise. */
export type StoreOutcome = { readonly ok: true; readonly value: NodeAddress | null } | StoreError;

/**
 * The state, events and outcome of a mutation. The state can change even if the outcome is an error: a failover
 * without a replacement still switches roles, and registering an existing proxy still clears its failure marks.
 */
export interface StoreStep {
  readonly state: StoreState;
  readonly events: readonly StoreEvent[];
  readonly outcome: StoreOutcome;
}

export function done(
  state: StoreState,
  events: readonly StoreEvent[],
  value: NodeAddress | null = null,
): StoreStep {
  return { state, events, outcome: { ok: true, value } };
}

export function rejected(
  state: StoreState,
  code: BrokerErrorCode,
  message: string,
  events: readonly StoreEvent[] = [],
): StoreStep {
  return { state, events, outcome: { ok: false, code, message } };
}

export function failed(state: StoreState, outcome: StoreError): StoreStep {
  return { state, events: [], outcome };
}

/** Rejects a command that names a proxy that is not registered. */
export function proxyNotFound(state: StoreState, address: NodeAddress): StoreStep {
  return rejected(state, 'PROXY_NOT_FOUND', `proxy ${address} is not registered`);
}
