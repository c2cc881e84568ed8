// Formats INFO like Redis, from the proxy's own figures and the fields that were collected from its servers.
import {
  CLIENTS_EVICTED,
  CLIENTS_OVER_INPUT,
  CLIENTS_OVER_OUTPUT,
  ATOMIC_BORROWED_BYTES,
  ATOMIC_COMMANDS,
  ATOMIC_CONFLICTS,
  COMMANDS_LOST,
  COMMANDS_RESENT,
  COMMANDS_RETRIED,
  COMMANDS_UNREACHABLE,
  INTERNAL_ERROR_REPLIES,
  CHANNELS_DENIED,
  COMMANDS_DENIED,
  KEYS_DENIED,
  LOGINS_DENIED,
  CLIENT_INPUT_BYTES,
  CLIENT_OUTPUT_BYTES,
  LOCAL_READS,
  LOCAL_READS_EXPIRING,
  LOCAL_READS_MARKED,
  LOCAL_READS_UNAVAILABLE,
  PUBSUB_LINKS_LOST,
  PUBSUB_MESSAGES_DROPPED,
  SOLO_WRITES,
  REQUEST_PAUSES,
} from './loop-counters.ts';
import {
  type BackendStatus,
  getAddressHost,
  getAddressPort,
  getReplicaState,
  getSyncState,
  type ReplEntry,
} from '@undermoon/cluster-meta';
import { findField, formatFields, formatShared, getSectionFields } from './collected-fields.ts';
import {
  type CommandSection,
  listCommandStats,
  listErrorStats,
  listLatencyStats,
} from './command-info.ts';
import type { ConnectedReplica, ProxyRole } from './proxy-role.ts';
import type { BackendStats, Fields, StatsSource } from './proxy-stats.ts';

/** The Redis version that the proxy emulates. */
export const REDIS_VERSION = '7.2.0';

/** The section of INFO that is added to any others while the current data of some server is unavailable. */
export const FRESHNESS = 'Freshness';

/** Starts the names of the fields in which proxies tell each other about the replicas of their masters. */
export const SHARD_FIELD = 'shard_';

export interface ProcessInfo {
  readonly processId: number;
  /** 40 hex digits that change when the process restarts. */
  readonly runId: string;
  readonly os: string;
  readonly usedMemoryBytes: number;
  readonly residentMemoryBytes: number;
  readonly peakMemoryBytes: number;
  readonly systemMemoryBytes: number;
  readonly executable: string;
  readonly cpuSystemSeconds: number;
  readonly cpuUserSeconds: number;
}

/** A local Redis server with its desired and observed roles. */
interface LocalNodeInfo extends BackendStatus {
  readonly desired: ReplEntry;
}

export interface InfoSnapshot {
  readonly version: string;
  readonly nodeId: string;
  readonly zone?: string | null;
  readonly port: number;
  /** `expiresAt` is in milliseconds since the Unix epoch, or `null` without certificates. */
  readonly tls: { readonly mode: string; readonly expiresAt: number | null };
  /** Set if the client sees the whole cluster as one server. */
  readonly isStandalone: boolean;
  /** Set if the client is told that it is connected to a node of a cluster. */
  readonly isClusterMode: boolean;
  /**
   * Values that were collected asynchronously: the INFO fields of the servers, named `Section.field`, and the
   * channel counts across all event loops.
   */
  readonly collected: Fields;
  /** Reports the servers' statistics about commands as they are: in upstream mode, and for the cluster itself. */
  readonly hasServerCommands?: boolean;
  /** The local servers in `collected` from whose hits and misses the proxy's own key lookups are subtracted. */
  readonly probedServers?: readonly string[];
  readonly role: ProxyRole;
  /** Set if the client is another proxy or the control plane. */
  readonly isInternal?: boolean;
  /** Fields that describe the cluster or the upstream. */
  readonly topology: Fields;
  readonly stats: StatsSource;
  readonly process: ProcessInfo;
  readonly localNodes: readonly LocalNodeInfo[];
}

type Section = { readonly title: string; readonly format: (info: InfoSnapshot) => string };

const SECTIONS: readonly Section[] = [
  createSection('Server', serverFields),
  createSection('Clients', clientFields),
  // Alerts compare the memory with the servers' `maxmemory`.
  createServersSection('Memory', memoryFields),
  createServersSection('Persistence', () => NO_PERSISTENCE),
  { title: 'Stats', format: formatStats },
  createSection('Replication', replicationFields),
  createSection('CPU', cpuFields),
  createSection('Cluster', (info) => [['cluster_enabled', info.isClusterMode ? 1 : 0]]),
  createCommandSection('Commandstats', listCommandStats),
  createCommandSection('Errorstats', listErrorStats),
  createCommandSection('Latencystats', listLatencyStats),
  { title: 'Keyspace', format: formatKeyspace },
  createSection('Undermoon', undermoonFields),
  { title: 'Limits', format: ({ stats }) => formatShared(stats.limits) },
  createServersSection(FRESHNESS, () => []),
];

/** As in Redis, only `all` and `everything` include these sections by default. */
const ONLY_IN_ALL: ReadonlySet<string> = new Set(['Commandstats', 'Latencystats']);
/** These sections are omitted if they have no fields. */
const SERVER_SECTIONS: ReadonlySet<string> = new Set([
  'Commandstats',
  'Errorstats',
  'Latencystats',
  FRESHNESS,
]);

/** The proxy persists nothing. Clients wait until `loading` is 0. */
const NO_PERSISTENCE: Fields = [
  ['loading', 0],
  ['async_loading', 0],
  ['rdb_changes_since_last_save', 0],
  ['rdb_bgsave_in_progress', 0],
  ['rdb_last_bgsave_status', 'ok'],
  ['aof_enabled', 0],
  ['aof_rewrite_in_progress', 0],
];

/**
 * Renders the INFO reply. No sections, or `default`, selects all except `ONLY_IN_ALL`. `all` and `everything`
 * select every section.
 */
export function renderInfo(info: InfoSnapshot, sections: readonly string[]): string {
  const requested = new Set(sections.map((section) => section.toLowerCase()));
  const isAll = requested.has('all') || requested.has('everything');
  const isDefault = requested.size === 0 || requested.has('default');
  const texts: string[] = [];
  for (const { title, format } of SECTIONS) {
    const isIncluded = isAll || (isDefault && !ONLY_IN_ALL.has(title)) || title === FRESHNESS;
    if (!isIncluded && !requested.has(title.toLowerCase())) continue;
    const lines = format(info);
    if (lines !== '' || !SERVER_SECTIONS.has(title)) texts.push(`# ${title}\r\n${lines}`);
  }
  return texts.join('\r\n');
}

function createSection(title: string, list: (info: InfoSnapshot) => Fields): Section {
  return { title, format: (info) => formatFields(list(info)) };
}

/** Defines a section that has the servers' fields, or those of `listOwn` if there are none. */
function createServersSection(title: string, listOwn: (info: InfoSnapshot) => Fields): Section {
  const format = (info: InfoSnapshot): string =>
    formatShared(getSectionFields(info.collected, title)) || formatFields(listOwn(info));
  return { title, format };
}

/** Defines a section about commands. `list` builds it from the proxy's counts and the servers' durations. */
function createCommandSection(title: string, list: CommandSection): Section {
  return createSection(title, ({ collected, stats, hasServerCommands }) => {
    const fromServers = getSectionFields(collected, title);
    return hasServerCommands === true ? fromServers : list(stats.calls, fromServers);
  });
}

function serverFields(info: InfoSnapshot): Fields {
  const { mode, expiresAt } = info.tls;
  return [
    ['redis_version', findField(info.collected, 'Server', 'redis_version') ?? REDIS_VERSION],
    ['redis_mode', info.isClusterMode ? 'cluster' : 'standalone'],
    ['os', info.process.os],
    ['arch_bits', 64],
    ['multiplexing_api', 'libuv'],
    ['process_id', info.process.processId],
    ['run_id', info.process.runId],
    ['tcp_port', info.port],
    ['uptime_in_seconds', info.stats.uptimeSeconds],
    ['uptime_in_days', Math.floor(info.stats.uptimeSeconds / 86_400)],
    ['executable', info.process.executable],
    ['config_file', ''],
    ['io_threads_active', info.stats.loopClients.length > 1 ? 1 : 0],
    ...(info.zone ? [['availability_zone', info.zone.replaceAll(/[\r\n]/g, ' ')] as const] : []),
    ['tls_mode', mode],
    ...(expiresAt === null
      ? []
      : [['tls_certificate_expires_at', Math.floor(expiresAt / 1000)] as const]),
  ];
}

function clientFields({ stats }: InfoSnapshot): Fields {
  return [
    ['connected_clients', stats.connectedClients],
    ['maxclients', stats.connectionsMax],
    ['blocked_clients', stats.dedicated.blockedCount],
    ['tracking_clients', stats.dedicated.trackingCount],
    ['pubsub_clients', stats.pubsub.clientCount],
  ];
}

/** Lists the databases in ascending order, as Redis does. */
function formatKeyspace({ collected }: InfoSnapshot): string {
  return formatShared(getSectionFields(collected, 'Keyspace'), (fields) =>
    fields.toSorted(([a], [b]) => Number(a.slice('db'.length)) - Number(b.slice('db'.length))),
  );
}

function memoryFields({ process }: InfoSnapshot): Fields {
  return [
    ['used_memory', process.usedMemoryBytes],
    ['used_memory_human', formatMebibytes(process.usedMemoryBytes)],
    ['used_memory_rss', process.residentMemoryBytes],
    ['used_memory_rss_human', formatMebibytes(process.residentMemoryBytes)],
    ['used_memory_peak', process.peakMemoryBytes],
    ['used_memory_peak_human', formatMebibytes(process.peakMemoryBytes)],
    ['used_memory_dataset', 0],
    ['total_system_memory', process.systemMemoryBytes],
    ['total_system_memory_human', formatMebibytes(process.systemMemoryBytes)],
  ];
}

/** Formats a byte count like the `*_human` fields of Redis. */
export function formatMebibytes(bytes: number): string {
  return `${(bytes / 1_048_576).toFixed(2)}M`;
}

function formatStats({ stats, collected, probedServers = [] }: InfoSnapshot): string {
  const { pubsub, calls } = stats;
  // The servers also count the keys that the proxy looks up for itself, so those are subtracted.
  const probes = probedServers.map((server) => stats.countOwnLookups(server));
  const lookups = (['hits', 'misses'] as const).flatMap((kind): Fields => {
    const reported = findField(collected, 'Stats', `keyspace_${kind}`);
    if (reported === undefined) return [];
    const own = probes.reduce((sum, counts) => sum + counts[kind], 0);
    return [[`keyspace_${kind}`, Math.max(0, Number(reported) - own)]];
  });
  const own: Fields = [
    ['total_connections_received', stats.connectionsReceived],
    ['total_commands_processed', calls.commandsTotal],
    ['instantaneous_ops_per_sec', calls.opsPerSecond],
    ['total_net_input_bytes', stats.count(CLIENT_INPUT_BYTES)],
    ['total_net_output_bytes', stats.count(CLIENT_OUTPUT_BYTES)],
    ['rejected_connections', stats.connectionsRejected],
    ['evicted_clients', stats.count(CLIENTS_EVICTED)],
    ['total_error_replies', calls.errorTypes.reduce((sum, [, count]) => sum + count, 0)],
    ['internal_error_replies', stats.count(INTERNAL_ERROR_REPLIES)],
    ...lookups,
    ['acl_access_denied_auth', stats.count(LOGINS_DENIED)],
    ['acl_access_denied_cmd', stats.count(COMMANDS_DENIED)],
    ['acl_access_denied_key', stats.count(KEYS_DENIED)],
    ['acl_access_denied_channel', stats.count(CHANNELS_DENIED)],
    ['client_query_buffer_limit_disconnections', stats.count(CLIENTS_OVER_INPUT)],
    ['client_output_buffer_limit_disconnections', stats.count(CLIENTS_OVER_OUTPUT)],
    ['pubsub_channels', findField(collected, '', 'pubsub_channels') ?? pubsub.channelCount],
    ['pubsub_patterns', findField(collected, '', 'pubsub_patterns') ?? pubsub.patternCount],
    [
      'pubsubshard_channels',
      findField(collected, '', 'pubsubshard_channels') ?? pubsub.shardChannelCount,
    ],
  ];
  // The proxy counts client activity, and the servers count keyspace activity.
  const omitOwn = (fields: Fields): Fields => {
    const names = new Set(own.map(([name]) => name));
    return fields.filter(([name]) => !names.has(name));
  };
  return formatFields(own) + formatShared(getSectionFields(collected, 'Stats'), omitOwn);
}

/** Reports the same role as ROLE. The roles of the local servers are in the "Undermoon" section. */
function replicationFields({
  nodeId,
  role,
  isStandalone,
  isInternal,
  collected,
}: InfoSnapshot): Fields {
  const fromServers = getSectionFields(collected, 'Replication');
  // A standalone client sees the servers as one, so it gets their collected fields.
  if (isStandalone && fromServers.length > 0) {
    const hasId = fromServers.some(([name]) => name === 'master_replid');
    return hasId
      ? fromServers
      : [...fromServers, ['master_replid', nodeId], ['repl_backlog_active', 0]];
  }
  const isMaster = role.kind === 'master';
  return [
    ['role', isMaster ? 'master' : 'slave'],
    ...(isMaster ? [] : masterLinkFields(role)),
    ['connected_slaves', isMaster ? role.connectedCount : 0],
    ...(isMaster ? role.connected.map(replicaField) : []),
    ['master_replid', nodeId],
    ['master_repl_offset', Math.max(0, role.offset)],
    ['repl_backlog_active', 0],
    ...fromServers.filter(([name]) => isInternal === true && name.startsWith(SHARD_FIELD)),
  ];
}

/** `lag` is always 0, because the proxy does not know when the replica last sent an acknowledgement. */
function replicaField(
  { proxy, offset }: ConnectedReplica,
  index: number,
): readonly [string, string] {
  const value = `ip=${getAddressHost(proxy)},port=${getAddressPort(proxy)},state=online,offset=${offset},lag=0`;
  return [`slave${index}`, value];
}

function masterLinkFields(role: Extract<ProxyRole, { kind: 'replica' }>): Fields {
  const { followed, isLinkUp, isSyncing, offset } = role;
  return [
    ['master_host', getAddressHost(followed)],
    ['master_port', getAddressPort(followed)],
    ['master_link_status', isLinkUp ? 'up' : 'down'],
    ['master_sync_in_progress', isSyncing ? 1 : 0],
    ['slave_repl_offset', Math.max(0, offset)],
    ['slave_read_only', 1],
  ];
}

function cpuFields({ process }: InfoSnapshot): Fields {
  return [
    ['used_cpu_sys', process.cpuSystemSeconds.toFixed(6)],
    ['used_cpu_user', process.cpuUserSeconds.toFixed(6)],
  ];
}

function undermoonFields(info: InfoSnapshot): Fields {
  // Solo writes were acknowledged without a replica. Request pauses are short sleeps that batch requests.
  const { count: readCounter, dedicated, pubsub } = info.stats;
  return [
    ['undermoon_version', info.version],
    ['node_id', info.nodeId],
    ...info.topology,
    ...info.localNodes.map(localNodeField),
    ['proxy_memory_used', info.process.usedMemoryBytes],
    ['proxy_memory_rss', info.process.residentMemoryBytes],
    ['proxy_memory_peak', info.process.peakMemoryBytes],
    ['dedicated_connections', dedicated.reservedCount + dedicated.idleCount],
    ['dedicated_connections_idle', dedicated.idleCount],
    ['dedicated_connections_refused', dedicated.refusedCount],
    ['pubsub_links', pubsub.linkCount],
    ['pubsub_links_up', pubsub.readyLinkCount],
    ['pubsub_links_lost', readCounter(PUBSUB_LINKS_LOST)],
    ['pubsub_messages_dropped', readCounter(PUBSUB_MESSAGES_DROPPED)],
    ['request_pauses', readCounter(REQUEST_PAUSES)],
    ['solo_writes', readCounter(SOLO_WRITES)],
    ['transactions', readCounter(ATOMIC_COMMANDS)],
    ['transaction_conflicts', readCounter(ATOMIC_CONFLICTS)],
    ['transaction_borrowed_bytes', readCounter(ATOMIC_BORROWED_BYTES)],
    ['local_reads', readCounter(LOCAL_READS)],
    ['local_reads_marked', readCounter(LOCAL_READS_MARKED)],
    ['local_reads_expiring', readCounter(LOCAL_READS_EXPIRING)],
    ['local_reads_unavailable', readCounter(LOCAL_READS_UNAVAILABLE)],
    ['backend_commands_retried', readCounter(COMMANDS_RETRIED)],
    ['backend_commands_resent', readCounter(COMMANDS_RESENT)],
    ['backend_commands_lost', readCounter(COMMANDS_LOST)],
    ['backend_commands_unreachable', readCounter(COMMANDS_UNREACHABLE)],
    ...info.stats.backends.map(backendField),
    ...info.stats.loopClients.map((count, i) => [`loop${i}`, `clients=${count}`] as const),
  ];
}

function localNodeField(node: LocalNodeInfo, index: number): readonly [string, string] {
  const { desired, observedRole, link, offset, state, mode } = node;
  return [
    `node${index}`,
    `address=${desired.nodeAddress},role=${desired.role},observed_role=${observedRole},link=${link},offset=${offset ?? -1},state=${state},mode=${mode},sync=${desired.role === 'master' ? getSyncState(desired.sync) : getReplicaState(desired.sync, desired.nodeAddress)}`,
  ];
}

function backendField(backend: BackendStats, index: number): readonly [string, string] {
  const { address, state, connectionCount, pendingCount } = backend;
  return [
    `backend${index}`,
    `address=${address},state=${state},connections=${connectionCount},pending=${pendingCount}`,
  ];
}
