import type { SlotRanges } from '@undermoon/slots';
import type { ClusterName } from '../cluster-name.ts';
import type { Epoch } from '../epoch.ts';
import { REDIS_SETTINGS } from '../json/cluster-config.ts';
import {
  ADDRESS,
  AMOUNT,
  arrayOf,
  BOOLEAN,
  CLUSTER_NAME,
  EPOCH,
  ID,
  isAmount,
  isJsonObject,
  type JsonCodec,
  type JsonOutcome,
  nullable,
  objectOf,
  omissible,
  oneOf,
  readJsonText,
  scalar,
  SHARD_ID,
} from '../json/form.ts';
import { SYNC_STATE } from '../json/shard-sync.ts';
import { SLOT_RANGES } from '../json/tagged-slots.ts';
import type { NodeAddress } from '../node-address.ts';
import type { Role } from '../node.ts';
import type { RedisSettingProblem, RedisSettings } from '../redis-settings.ts';
import type { SyncState } from '../shard-sync.ts';
import { EXISTING_DATA, type ExistingData } from './existing-data.ts';
import { SERVER_CONDITIONS, type ServerCondition, type ServingMode } from './info-repl.ts';
import type { MigrationProgress } from './migration-progress.ts';

/** The inclusive upper bounds of the buckets of a `LatencyHistogram`, in milliseconds. */
export const LATENCY_BOUNDS_MS: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000,
];

/** Latencies since the proxy started. Under load they are sampled and weighted, so the counts are estimates. */
export interface LatencyHistogram {
  /** Commands per bucket, not cumulative: one for each of `LATENCY_BOUNDS_MS`, then one for slower commands. */
  readonly counts: readonly number[];
  readonly sumMs: number;
}

/**
 * The class of an error reply.
 * - `unavailable`: the cluster could not serve the command, as with `CLUSTERDOWN` or a lost backend connection.
 * - `oom`: the server has reached `maxmemory`.
 * - `denied`: `NOAUTH`, `WRONGPASS` and `NOPERM`.
 * - `redirect`: `MOVED` and `ASK`, which cluster clients follow.
 * - `noscript`: `NOSCRIPT`, after which clients send the script.
 * - `command`: any other error, such as `WRONGTYPE` or a syntax error.
 */
export type ErrorClass = 'unavailable' | 'oom' | 'denied' | 'redirect' | 'noscript' | 'command';

/** Commands that a proxy has sent to a backend since it started. */
export interface BackendTraffic {
  readonly requestsTotal: number;
  /** Error replies, and commands that failed because the backend was unreachable or its connection broke. */
  readonly errorsTotal: number;
  /** From queueing a command to delivering its reply. Excludes blocking commands. */
  readonly latency: LatencyHistogram;
}

/** Figures from a Redis server's INFO and CONFIG GET. A figure that the server does not report is 0. */
export interface ServerUsage {
  /** Such as `redis` or `valkey`. */
  readonly engine: string;
  readonly version: string;
  readonly uptimeSeconds: number;
  /** Keys in database 0, which has those of all clients. */
  readonly keyCount: number;
  /** The memory that counts towards `maxmemory`: `used_memory` without replication and AOF buffers. */
  readonly usedBytes: number;
  /** The part of `usedBytes` that the server uses without any data. */
  readonly startupBytes: number;
  readonly residentBytes: number;
  /** `maxmemory`, or 0 for no limit. */
  readonly maxBytes: number;
  /** The memory of the server's machine. */
  readonly systemBytes: number;
  /** `maxmemory-policy`. */
  readonly evictionPolicy: string;
  readonly evictedKeysTotal: number;
  readonly expiredKeysTotal: number;
  readonly hitsTotal: number;
  readonly missesTotal: number;
  /** The CPU time of the thread that runs commands, or of the process if the server does not report that. */
  readonly cpuSeconds?: number | undefined;
  readonly hasAof: boolean;
  /** The `save` setting, which is empty without snapshots. `null` if CONFIG GET is not allowed. */
  readonly save: string | null;
  /** The `databases` setting. Absent if CONFIG GET is not allowed. */
  readonly databases?: number | undefined;
  /** The last AOF write or RDB save failed. */
  readonly hasSaveError: boolean;
  /** `repl-backlog-size`, and the replication offset at `time` (Unix milliseconds). Absent if the server lacks one of them. */
  readonly backlog?:
    | { readonly sizeBytes: number; readonly offset: number; readonly time: number }
    | undefined;
  /** The recommended values of the settings that put its full syncs at risk. Absent if there are none. */
  readonly recommendedSettings?: RedisSettings | undefined;
  /** Present if it has run VADD, and is of a version that does not replicate updates of elements. */
  readonly hasVectorWrites?: boolean | undefined;
  /** Present if it rejects new connections or writes because of this setting. */
  readonly limitedBy?: 'maxclients' | 'min-replicas-to-write' | undefined;
}

/** A command that changed a Redis server without passing through a proxy. */
export interface DirectChange {
  /** `FLUSHALL`, `FLUSHDB`, or `REPLICAOF` with its arguments. */
  readonly command: string;
  /** When the proxy noticed it, in Unix milliseconds. */
  readonly time: number;
}

/** The progress of a replica's full sync. */
export interface FullSync {
  /** `blocked`: the replica does not reply, as is expected for a while when it frees its old data or loads a large key. */
  readonly phase: 'queued' | 'receiving' | 'blocked' | 'loading';
  /** With `queued`, the proxy that has more urgent work: the master's or the replica's. */
  readonly waitsFor?: 'source' | 'destination' | undefined;
  /** How much of the snapshot has been received or loaded. */
  readonly bytes?: number | undefined;
  /** The size of the snapshot, or 0 if that is unknown, as during a diskless transfer. */
  readonly totalBytes?: number | undefined;
}

/** A Redis server that a proxy manages, as the proxy last observed it. */
export interface ServerState {
  readonly address: NodeAddress;
  /** The assigned role. The servers of a spare proxy are masters without a peer. */
  readonly role: Role;
  /** The master of a replica, or the first replica of a master. */
  readonly peer: NodeAddress | null;
  /** The further replicas of a master. Absent if it has at most one. */
  readonly otherPeers?: readonly NodeAddress[] | undefined;
  /** The permanent ID of its shard. Absent if it is in none, or if the proxy has not received the ID. */
  readonly shard?: number | undefined;
  /** The number of slots that it serves as a master. */
  readonly slotCount: number;
  /** `master`, `replica`, `unreachable` or `unknown`. */
  readonly observedRole: string;
  /** The state of a replica's link to its master, such as `connected`; otherwise `none`. */
  readonly link: string;
  /** `ok` if the server has its assigned role and master, otherwise the problem, such as `link-down` or `data-loss`. */
  readonly state: string;
  /** Why the proxy does not use the server, in the states `data-loss`, `not-reset` and `unsafe-replication`. */
  readonly reason?: string | undefined;
  /** The data of a free server that may have to be kept, or the data that keeps a server out of its shard. */
  readonly existingData?: ExistingData | undefined;
  /** How long the server has been unreachable, or running after data loss; 0 if it is up. */
  readonly downForMs: number;
  /** Present if the server is running but rejects commands. */
  readonly condition?: ServerCondition | undefined;
  readonly runId: string | null;
  /** See `BackendStatus.hasSynced`. */
  readonly hasSynced: boolean;
  /** See `BackendStatus.mode`. */
  readonly mode: ServingMode;
  /** The broker's record of the shard, as last pushed to the proxy. */
  readonly sync: SyncState;
  /**
   * For a master with replicas, the age of the oldest write that one of them has not confirmed; otherwise `null`.
   * It is measured a few times per lease, so a shorter lag reads as 0.
   */
  readonly lagMs: number | null;
  /** For a master, the full syncs that its replicas have failed since they were last in sync. Absent if fewer than two. */
  readonly failedSyncCount?: number | undefined;
  /** Present for a replica that is in a full sync, or queued for one. */
  readonly fullSync?: FullSync | undefined;
  /** The latest ones, oldest first. Absent if there were none. */
  readonly directChanges?: readonly DirectChange[] | undefined;
  /** Present while the master has keys of slots that have migrated away: how many it has deleted so far. */
  readonly cleanedKeyCount?: number | undefined;
  /** About a second old. `null` while the server is unreachable. */
  readonly usage: ServerUsage | null;
}

/** A Redis server in a `ProxyReport`. */
export interface ServerReport extends ServerState {
  /** The slots that `slotCount` counts. Migrating slots belong to the source until the handover. */
  readonly slotRanges: SlotRanges;
  /** Includes commands that other proxies have forwarded, so this is the load of the server. */
  readonly traffic: BackendTraffic;
}

/** Commands that failed or were slow in the same way, or all commands, in the last seconds. */
export interface RecentCount {
  /** An error type in upper case, such as `NOPERM`; `slow` for a wait of 100 to 200 ms or more; or `all`. */
  readonly type: string;
  /** Empty if the client has not logged in, if too many users are affected, or if the reader is no administrator. */
  readonly user: string;
  /** The Redis server or other proxy that got the commands. Empty for the proxy's own replies and, with `all`, for the total. */
  readonly backend: string;
  /** The command that the user may not run, or an empty string. */
  readonly command: string;
  /** The lower-case name of a command that got this error, if one is known. It is never text from a client. */
  readonly sample?: string | undefined;
  /** One count for each of the last `RECENT_SECONDS` whole seconds, newest first. */
  readonly counts: readonly number[];
}

/** The length of `RecentCount.counts`. */
export const RECENT_SECONDS = 8;

/** How long the commands of clients have waited for one backend. Blocking commands do not count. */
export interface CommandWait {
  /** A Redis server or another proxy. Empty for commands that the proxy holds until their slots have an owner. */
  readonly backend: string;
  /** The age of the oldest unanswered command, or 0. */
  readonly oldestMs: number;
  /** The longest wait in the last 90 seconds. */
  readonly longestMs: number;
  /** How often commands have waited a second or longer in that time. */
  readonly stallCount: number;
  /** True if the waits are long or frequent enough to make a cluster unhealthy. */
  readonly isProblem: boolean;
}

/** A transaction that has kept its keys locked for over a second, because it lacks the answer of a shard. */
export interface StuckTransaction {
  /** The master on which it has locked `keyCount` keys. */
  readonly server: string;
  readonly keyCount: number;
  readonly waitedMs: number;
  /** A slot of the shard that it waits for. */
  readonly awaitedSlot: number;
}

/** A master that cannot take part in commands across shards, which therefore fail. */
export interface UnfitServer {
  readonly server: string;
  /** What it lacks. */
  readonly reason: string;
}

/** A proxy's commands, transactions and scripts across shards. */
export interface TransactionStats {
  /** Those of its own clients. */
  readonly startedTotal: number;
  /** How often one of them found a key locked by another. */
  readonly conflictsTotal: number;
  /** The size of the values that were copied to another shard for them. */
  readonly borrowedBytesTotal: number;
  /** The largest copy of a key that has cost much in the last minute, if there is one. */
  readonly costlyCopyBytes?: number | undefined;
  /** The oldest of those that are stuck on its masters. */
  readonly stuck: readonly StuckTransaction[];
  /** Its masters that cannot take part. A proxy of 0.2 does not report them. */
  readonly unfit?: readonly UnfitServer[] | undefined;
}

/** A proxy's reply to `UMCTL REPORT`. It is built from cached values, and contains no key names. */
export interface ProxyReport {
  /** Identifies the proxy process. The counters of different processes cannot be compared. */
  readonly bootId: string;
  /** The version of undermoon. */
  readonly version: string;
  /** Time since the start, on a monotonic clock. Divide by its difference between two reports to get a rate. */
  readonly uptimeMs: number;
  readonly cluster: ClusterName | null;
  readonly epoch: Epoch;
  /** The number of slots whose owner the proxy knows. */
  readonly coveredSlots: number;
  /** The number of slots that have no known owner or whose owner is down; `null` outside a cluster. */
  readonly unavailableSlots: number | null;
  /**
   * The latest periods with unavailable slots that have ended, oldest first. `startedAt` is in Unix milliseconds, and
   * `slotCount` is the peak. Absent if there were none.
   */
  readonly outages?:
    | readonly Readonly<Record<'startedAt' | 'durationMs' | 'slotCount', number>>[]
    | undefined;
  /** The other proxies that own slots of the cluster or share a shard with this one. */
  readonly peers: readonly NodeAddress[];
  /** Time since a coordinator last contacted the proxy, or `null` if none has. */
  readonly coordinatorSeenMs: number | null;
  /** Where the proxy serves `/metrics`. Absent if it does not. */
  readonly metricsAddress?: NodeAddress | undefined;
  /** The address of the standalone port that clients are given. Absent without that port. */
  readonly standaloneAddress?: NodeAddress | undefined;
  /** Like `standaloneAddress`, for the Sentinel port. */
  readonly sentinelAddress?: NodeAddress | undefined;
  /** Like `standaloneAddress`, for the reader port. */
  readonly readerAddress?: NodeAddress | undefined;
  /** The setting `client_host`, if it is set. */
  readonly clientHost?: string | undefined;
  readonly threadCount: number;
  /** The event loop utilization of its busiest thread over about the last second, from 0 to 1. */
  readonly busyShare?: number | undefined;
  /** The resident memory of the proxy process. */
  readonly residentBytes: number;
  /** The user and system CPU time of the proxy process. */
  readonly cpuSeconds: number;
  /** Identifies its running kernel, which containers on one machine share. Linux only, like `networkId`. */
  readonly kernelId?: string | undefined;
  /** Identifies its network namespace within that kernel. */
  readonly networkId?: string | undefined;
  /** The open file limit, or `null` if it is unknown or unlimited. */
  readonly openFilesMax: number | null;
  /** Present from when the proxy runs out of file descriptors until it has some to spare again. */
  readonly isOutOfFiles?: boolean | undefined;
  /** Open connections, including those of coordinators and other proxies. */
  readonly clientCount: number;
  readonly clientsMax: number;
  /** Clients must log in. */
  readonly hasPassword: boolean;
  readonly hasControlPassword: boolean;
  /** The proxy logs in to its Redis servers. */
  readonly hasBackendPassword: boolean;
  /** The `tls_mode` in effect, which is `disabled` without TLS. */
  readonly tlsMode: string;
  /** When the TLS certificate or one of its CAs expires, in Unix seconds; `null` without TLS. */
  readonly certificateExpiresAt: number | null;
  /**
   * Commands that clients have sent to this proxy, by command family, omitting those with none. UMCTL and commands
   * forwarded by other proxies are excluded, so the sum over all proxies counts each command once.
   */
  readonly requests: Readonly<Record<string, number>>;
  /** The error replies to those commands, omitting classes with none. */
  readonly errors: Readonly<Partial<Record<ErrorClass, number>>>;
  /** The same commands by name, without unknown ones. */
  readonly commands?: Readonly<Record<string, number>> | undefined;
  /** Lets a single report show what clients experience. Each thread has its own rows. Redirects and NOSCRIPT are omitted. */
  readonly recent?: readonly RecentCount[] | undefined;
  /** The backends for which a command has recently waited a second or longer, on any thread. */
  readonly waits?: readonly CommandWait[] | undefined;
  readonly transactions?: TransactionStats | undefined;
  /** From reading those commands to their replies. Excludes blocking commands. */
  readonly latency: LatencyHistogram;
  readonly servers: readonly ServerReport[];
  /** Outgoing slot migrations, and incoming ones that have waited for a replica for too long. */
  readonly migrations: readonly MigrationProgress[];
  /** The cluster's Redis settings that are not in effect on a reachable server. */
  readonly settingProblems: readonly RedisSettingProblem[];
  /** Present while it refuses the metadata of a newer release: what it cannot read. */
  readonly upgradeReason?: string | undefined;
}

/** A proxy in upstream mode reports every master. */
const SERVERS_MAX = 1024;

/** The latest time that a `Date` can hold. */
const UNIX_SECONDS_MAX = 8.64e12;

export const UNIX_SECONDS: JsonCodec<number> = scalar(
  (value) => (isAmount(value) && value <= UNIX_SECONDS_MAX ? value : null),
  'a time in Unix seconds',
);

export const TEXT: JsonCodec<string> = scalar(
  (value) => (typeof value === 'string' ? value : null),
  'a string',
);

function isCounts(value: unknown): value is Readonly<Record<string, number>> {
  return isJsonObject(value) && Object.values(value).every(isAmount);
}

const COUNTS = scalar((value) => (isCounts(value) ? value : null), 'an object of counts');

const BUCKETS = scalar<readonly number[]>(
  (value) =>
    Array.isArray(value) && value.length === LATENCY_BOUNDS_MS.length + 1 && value.every(isAmount)
      ? value
      : null,
  `an array of ${LATENCY_BOUNDS_MS.length + 1} counts`,
);

const LATENCY = objectOf<LatencyHistogram>({
  counts: ['counts', BUCKETS],
  sumMs: ['sum_ms', AMOUNT],
});

const TRAFFIC = objectOf<BackendTraffic>({
  requestsTotal: ['requests', AMOUNT],
  errorsTotal: ['errors', AMOUNT],
  latency: ['latency', LATENCY],
});

const BACKLOG = objectOf<NonNullable<ServerUsage['backlog']>>({
  sizeBytes: ['size_bytes', AMOUNT],
  offset: ['offset', AMOUNT],
  time: ['time', AMOUNT],
});

const USAGE = objectOf<ServerUsage>({
  engine: ['engine', TEXT],
  version: ['version', TEXT],
  uptimeSeconds: ['uptime_seconds', AMOUNT],
  keyCount: ['keys', AMOUNT],
  usedBytes: ['used_bytes', AMOUNT],
  startupBytes: ['startup_bytes', AMOUNT],
  residentBytes: ['resident_bytes', AMOUNT],
  maxBytes: ['max_bytes', AMOUNT],
  systemBytes: ['system_bytes', AMOUNT],
  evictionPolicy: ['eviction_policy', TEXT],
  evictedKeysTotal: ['evicted_keys', AMOUNT],
  expiredKeysTotal: ['expired_keys', AMOUNT],
  hitsTotal: ['hits', AMOUNT],
  missesTotal: ['misses', AMOUNT],
  cpuSeconds: ['cpu_seconds', omissible(AMOUNT)],
  hasAof: ['aof', BOOLEAN],
  save: ['save', nullable(TEXT)],
  databases: ['databases', omissible(AMOUNT)],
  hasSaveError: ['save_error', BOOLEAN],
  backlog: ['backlog', omissible(BACKLOG)],
  recommendedSettings: ['recommended_settings', omissible(REDIS_SETTINGS)],
  hasVectorWrites: ['vector_writes', omissible(BOOLEAN)],
  limitedBy: ['limited_by', omissible(oneOf(['maxclients', 'min-replicas-to-write'] as const))],
});

const DIRECT_CHANGE = objectOf<DirectChange>({
  command: ['command', TEXT],
  time: ['time', AMOUNT],
});

const FULL_SYNC = objectOf<FullSync>({
  phase: ['phase', oneOf(['queued', 'receiving', 'blocked', 'loading'])],
  waitsFor: ['waits_for', omissible(oneOf(['source', 'destination'] as const))],
  bytes: ['bytes', omissible(AMOUNT)],
  totalBytes: ['total_bytes', omissible(AMOUNT)],
});

const SERVER = objectOf<ServerReport>({
  address: ['address', ADDRESS],
  role: ['role', oneOf(['master', 'replica'])],
  peer: ['peer', nullable(ADDRESS)],
  otherPeers: ['other_peers', omissible(arrayOf(ADDRESS))],
  shard: ['shard', omissible(SHARD_ID)],
  slotCount: ['slots', AMOUNT],
  slotRanges: ['slot_ranges', SLOT_RANGES],
  observedRole: ['observed_role', TEXT],
  link: ['link', TEXT],
  state: ['state', TEXT],
  reason: ['reason', omissible(TEXT)],
  existingData: ['existing_data', omissible(EXISTING_DATA)],
  downForMs: ['down_for_ms', AMOUNT],
  condition: ['condition', omissible(oneOf(SERVER_CONDITIONS))],
  runId: ['run_id', nullable(ID)],
  hasSynced: ['has_synced', BOOLEAN],
  mode: ['mode', oneOf(['lease', 'solo', 'waiting', 'replica', 'unmanaged'])],
  sync: ['sync', SYNC_STATE],
  lagMs: ['lag_ms', nullable(AMOUNT)],
  failedSyncCount: ['failed_syncs', omissible(AMOUNT)],
  fullSync: ['full_sync', omissible(FULL_SYNC)],
  directChanges: ['direct_changes', omissible(arrayOf(DIRECT_CHANGE))],
  cleanedKeyCount: ['cleaned_keys', omissible(AMOUNT)],
  usage: ['usage', nullable(USAGE)],
  traffic: ['traffic', TRAFFIC],
});

const MIGRATION = objectOf<MigrationProgress>({
  from: ['from', TEXT],
  to: ['to', TEXT],
  state: ['state', TEXT],
  attempt: ['attempt', AMOUNT],
  follows: ['follows', TEXT],
  done: ['done', AMOUNT],
  sourceKeys: ['source_keys', AMOUNT],
  keys: ['keys', AMOUNT],
  bytes: ['bytes', AMOUNT],
  lagBytes: ['lag_bytes', AMOUNT],
  problem: ['problem', TEXT],
});

const SETTING_PROBLEM = objectOf<RedisSettingProblem>({
  server: ['server', TEXT],
  name: ['name', TEXT],
  kind: ['kind', oneOf(['pending', 'rejected', 'drift'])],
  value: ['value', TEXT],
  detail: ['detail', TEXT],
});

const RECENT = objectOf<RecentCount>({
  type: ['type', TEXT],
  user: ['user', TEXT],
  backend: ['backend', TEXT],
  command: ['command', TEXT],
  sample: ['sample', omissible(TEXT)],
  counts: ['counts', arrayOf(AMOUNT, RECENT_SECONDS)],
});

const WAIT = objectOf<CommandWait>({
  backend: ['backend', TEXT],
  oldestMs: ['oldest_ms', AMOUNT],
  longestMs: ['longest_ms', AMOUNT],
  stallCount: ['stall_count', AMOUNT],
  isProblem: ['is_problem', BOOLEAN],
});

const STUCK = objectOf<StuckTransaction>({
  server: ['server', TEXT],
  keyCount: ['key_count', AMOUNT],
  waitedMs: ['waited_ms', AMOUNT],
  awaitedSlot: ['awaited_slot', AMOUNT],
});

const UNFIT = objectOf<UnfitServer>({ server: ['server', TEXT], reason: ['reason', TEXT] });

const TRANSACTIONS = objectOf<TransactionStats>({
  startedTotal: ['started', AMOUNT],
  conflictsTotal: ['conflicts', AMOUNT],
  borrowedBytesTotal: ['borrowed_bytes', AMOUNT],
  costlyCopyBytes: ['costly_copy_bytes', omissible(AMOUNT)],
  stuck: ['stuck', arrayOf(STUCK)],
  unfit: ['unfit', omissible(arrayOf(UNFIT))],
});

const OUTAGE = objectOf<NonNullable<ProxyReport['outages']>[number]>({
  startedAt: ['started_at', AMOUNT],
  durationMs: ['duration_ms', AMOUNT],
  slotCount: ['slots', AMOUNT],
});

const REPORT = objectOf<ProxyReport>({
  bootId: ['boot_id', ID],
  version: ['version', TEXT],
  uptimeMs: ['uptime_ms', AMOUNT],
  cluster: ['cluster', nullable(CLUSTER_NAME)],
  epoch: ['epoch', EPOCH],
  coveredSlots: ['covered_slots', AMOUNT],
  unavailableSlots: ['unavailable_slots', nullable(AMOUNT)],
  outages: ['outages', omissible(arrayOf(OUTAGE))],
  peers: ['peers', arrayOf(ADDRESS)],
  coordinatorSeenMs: ['coordinator_seen_ms', nullable(AMOUNT)],
  metricsAddress: ['metrics_address', omissible(ADDRESS)],
  standaloneAddress: ['standalone_address', omissible(ADDRESS)],
  sentinelAddress: ['sentinel_address', omissible(ADDRESS)],
  readerAddress: ['reader_address', omissible(ADDRESS)],
  clientHost: ['client_host', omissible(TEXT)],
  threadCount: ['threads', AMOUNT],
  busyShare: ['busy_share', omissible(AMOUNT)],
  residentBytes: ['resident_bytes', AMOUNT],
  cpuSeconds: ['cpu_seconds', AMOUNT],
  kernelId: ['kernel_id', omissible(ID)],
  networkId: ['network_id', omissible(ID)],
  openFilesMax: ['open_files_max', nullable(AMOUNT)],
  isOutOfFiles: ['out_of_files', omissible(BOOLEAN)],
  clientCount: ['clients', AMOUNT],
  clientsMax: ['clients_max', AMOUNT],
  hasPassword: ['has_password', BOOLEAN],
  hasControlPassword: ['has_control_password', BOOLEAN],
  hasBackendPassword: ['has_backend_password', BOOLEAN],
  tlsMode: ['tls_mode', TEXT],
  certificateExpiresAt: ['certificate_expires_at', nullable(UNIX_SECONDS)],
  requests: ['requests', COUNTS],
  errors: ['errors', COUNTS],
  commands: ['commands', omissible(COUNTS)],
  recent: ['recent', omissible(arrayOf(RECENT))],
  waits: ['waits', omissible(arrayOf(WAIT))],
  transactions: ['transactions', omissible(TRANSACTIONS)],
  latency: ['latency', LATENCY],
  servers: ['servers', arrayOf(SERVER, SERVERS_MAX)],
  migrations: ['migrations', arrayOf(MIGRATION)],
  settingProblems: ['setting_problems', arrayOf(SETTING_PROBLEM)],
  upgradeReason: ['upgrade_reason', omissible(TEXT)],
});

/** Encodes the reply to `UMCTL REPORT`, which is JSON in a bulk string. */
export function encodeProxyReport(report: ProxyReport): string {
  return JSON.stringify(REPORT.write(report));
}

/** Parses the reply to `UMCTL REPORT`. Unknown fields are ignored. */
export function parseProxyReport(text: string): JsonOutcome<ProxyReport> {
  return readJsonText(REPORT, text);
}
