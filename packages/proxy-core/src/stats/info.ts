import {
  CLIENTS_OVER_INPUT,
  CLIENTS_OVER_OUTPUT,
  COMMANDS_LOST,
  COMMANDS_PROCESSED,
  COMMANDS_RESENT,
  COMMANDS_RETRIED,
  COMMANDS_UNREACHABLE,
  ERROR_REPLIES,
  LOGINS_DENIED,
  NET_INPUT_BYTES,
  NET_OUTPUT_BYTES,
  PUBSUB_LINKS_LOST,
  PUBSUB_MESSAGES_DROPPED,
  REPLICA_ACKS_MISSED,
  REQUEST_PAUSES,
} from './loop-counters.ts';
import {
  type Epoch,
  hostOf,
  portOf,
  type BackendStatus,
  type ReplEntry,
} from '@undermoon/cluster-meta';
import type { ConnectedReplica, ProxyRole } from './proxy-role.ts';
import type { BackendStats, ProxyStats } from './proxy-stats.ts';

/** The version of Redis that the proxy behaves like. */
export const REDIS_VERSION = '7.2.0';

export interface ProcessFacts {
  readonly processId: number;
  readonly os: string;
  readonly usedMemoryBytes: number;
  readonly residentMemoryBytes: number;
  readonly peakMemoryBytes: number;
  readonly systemMemoryBytes: number;
  readonly executable: string;
  readonly cpuSystemSeconds: number;
  readonly cpuUserSeconds: number;
}

/** A Redis server beside the proxy, with the role that it should have and the one that it has. */
interface LocalNodeFacts extends BackendStatus {
  readonly wanted: ReplEntry;
}

/** The lines of a section. */
export type Fields = readonly (readonly [name: string, value: string | number])[];

export interface InfoFacts {
  readonly version: string;
  readonly nodeId: string;
  readonly port: number;
  readonly clusterName: string;
  readonly epoch: Epoch;
  readonly replicationEpoch: Epoch;
  readonly isClusterOk: boolean;
  /** Whether the client sees one Redis server, not a cluster. */
  readonly isPlain: boolean;
  /**
   * What had to be asked for: the figures of the servers, as `Section.field`, and the number of channels that clients
   * of all event loops subscribed to.
   */
  readonly told: Fields;
  readonly role: ProxyRole;
  /** Lines about the lease. */
  readonly lease: Fields;
  readonly stats: ProxyStats;
  readonly process: ProcessFacts;
  readonly localNodes: readonly LocalNodeFacts[];
}

type Section = { readonly title: string; readonly fields: (facts: InfoFacts) => Fields };

const SECTIONS: readonly Section[] = [
  { title: 'Server', fields: serverFields },
  { title: 'Clients', fields: clientFields },
  { title: 'Memory', fields: memoryFields },
  { title: 'Persistence', fields: persistenceFields },
  { title: 'Stats', fields: statsFields },
  { title: 'Replication', fields: replicationFields },
  { title: 'CPU', fields: cpuFields },
  { title: 'Cluster', fields: ({ isPlain }) => [['cluster_enabled', isPlain ? 0 : 1]] },
  { title: 'Commandstats', fields: ({ told }) => toldOf(told, 'Commandstats') },
  { title: 'Errorstats', fields: ({ told }) => toldOf(told, 'Errorstats') },
  { title: 'Latencystats', fields: ({ told }) => toldOf(told, 'Latencystats') },
  { title: 'Keyspace', fields: ({ told }) => toldOf(told, 'Keyspace') },
  { title: 'Undermoon', fields: undermoonFields },
  { title: 'Limits', fields: ({ stats }) => stats.limits },
];

/** As in Redis, these sections are only shown by `all` and `everything`. */
const ONLY_IN_ALL: ReadonlySet<string> = new Set(['Commandstats', 'Latencystats']);
/** These sections are left out if the servers have said nothing about them. */
const OF_SERVERS: ReadonlySet<string> = new Set(['Commandstats', 'Errorstats', 'Latencystats']);

/**
 * The text of INFO. Without a section, or with `default`, it has nearly all sections; with `all` or `everything` it
 * has every one.
 */
export function renderInfo(facts: InfoFacts, sections: readonly string[]): string {
  const wanted = new Set(sections.map((section) => section.toLowerCase()));
  const isAll = wanted.has('all') || wanted.has('everything');
  const isDefault = wanted.size === 0 || wanted.has('default');
  return SECTIONS.flatMap(({ title, fields }) => {
    const isNamed = wanted.has(title.toLowerCase());
    if (!isNamed && !isAll && (!isDefault || ONLY_IN_ALL.has(title))) return [];
    const lines = fields(facts).map(([name, value]) => `${name}:${value}\r\n`);
    return lines.length === 0 && OF_SERVERS.has(title) ? [] : `# ${title}\r\n${lines.join('')}`;
  }).join('\r\n');
}

function serverFields(facts: InfoFacts): Fields {
  return [
    ['redis_version', new Map(facts.told).get('Server.redis_version') ?? REDIS_VERSION],
    ['redis_mode', facts.isPlain ? 'standalone' : 'cluster'],
    ['os', facts.process.os],
    ['arch_bits', 64],
    ['multiplexing_api', 'libuv'],
    ['process_id', facts.process.processId],
    ['run_id', facts.nodeId],
    ['tcp_port', facts.port],
    ['uptime_in_seconds', facts.stats.uptimeSeconds],
    ['uptime_in_days', Math.floor(facts.stats.uptimeSeconds / 86_400)],
    ['executable', facts.process.executable],
    ['config_file', ''],
    ['io_threads_active', facts.stats.loopClients.length > 1 ? 1 : 0],
  ];
}

function clientFields({ stats }: InfoFacts): Fields {
  return [
    ['connected_clients', stats.connectedClients],
    ['maxclients', stats.connectionsMax],
    ['blocked_clients', stats.dedicated.blockedCount],
    ['tracking_clients', stats.dedicated.trackingCount],
    ['pubsub_clients', stats.pubsub.clientCount],
  ];
}

function toldOf(told: Fields, section: string): Fields {
  const start = `${section}.`;
  return told.flatMap(([name, value]) =>
    name.startsWith(start) ? [[name.slice(start.length), value] as const] : [],
  );
}

/** The memory of the servers if they were asked, because alerts compare it with the limit of the servers. */
function memoryFields({ process, told }: InfoFacts): Fields {
  const ofServers = toldOf(told, 'Memory');
  if (ofServers.length > 0) return ofServers;
  return [
    ['used_memory', process.usedMemoryBytes],
    ['used_memory_human', mebibytes(process.usedMemoryBytes)],
    ['used_memory_rss', process.residentMemoryBytes],
    ['used_memory_rss_human', mebibytes(process.residentMemoryBytes)],
    ['used_memory_peak', process.peakMemoryBytes],
    ['used_memory_peak_human', mebibytes(process.peakMemoryBytes)],
    ['used_memory_dataset', 0],
    ['total_system_memory', process.systemMemoryBytes],
    ['total_system_memory_human', mebibytes(process.systemMemoryBytes)],
  ];
}

/** A number of bytes as Redis writes it for people. */
export function mebibytes(bytes: number): string {
  return `${(bytes / 1_048_576).toFixed(2)}M`;
}

/** The figures of the servers, because the proxy saves nothing. Clients wait until `loading` is 0. */
function persistenceFields({ told }: InfoFacts): Fields {
  const ofServers = toldOf(told, 'Persistence');
  if (ofServers.length > 0) return ofServers;
  return [
    ['loading', 0],
    ['async_loading', 0],
    ['rdb_changes_since_last_save', 0],
    ['rdb_bgsave_in_progress', 0],
    ['rdb_last_bgsave_status', 'ok'],
    ['aof_enabled', 0],
    ['aof_rewrite_in_progress', 0],
  ];
}

function statsFields({ stats, told }: InfoFacts): Fields {
  const once = new Map(told);
  const { pubsub } = stats;
  // Errors of servers are passed on without being counted.
  const serverErrors = Number(once.get('Stats.total_error_replies') ?? 0);
  const own: Fields = [
    ['total_connections_received', stats.connectionsReceived],
    ['total_commands_processed', stats.count(COMMANDS_PROCESSED)],
    ['total_net_input_bytes', stats.count(NET_INPUT_BYTES)],
    ['total_net_output_bytes', stats.count(NET_OUTPUT_BYTES)],
    ['rejected_connections', stats.connectionsRejected],
    ['total_error_replies', stats.count(ERROR_REPLIES) + serverErrors],
    ['acl_access_denied_auth', stats.count(LOGINS_DENIED)],
    ['client_query_buffer_limit_disconnections', stats.count(CLIENTS_OVER_INPUT)],
    ['client_output_buffer_limit_disconnections', stats.count(CLIENTS_OVER_OUTPUT)],
    ['pubsub_channels', once.get('pubsub_channels') ?? pubsub.channelCount],
    ['pubsub_patterns', once.get('pubsub_patterns') ?? pubsub.patternCount],
    ['pubsubshard_channels', once.get('pubsubshard_channels') ?? pubsub.shardChannelCount],
  ];
  // The proxy counts what clients did, and the servers count what happened to keys.
  const names = new Set(own.map(([name]) => name));
  return [...own, ...toldOf(told, 'Stats').filter(([name]) => !names.has(name))];
}

/** The role of the proxy, as ROLE tells it. The roles of its servers are in the section "Undermoon". */
function replicationFields({ nodeId, role }: InfoFacts): Fields {
  const isMaster = role.kind === 'master';
  return [
    ['role', isMaster ? 'master' : 'slave'],
    ...(isMaster ? [] : followedFields(role)),
    ['connected_slaves', isMaster ? role.connectedCount : 0],
    ...(isMaster ? role.connected.map(replicaField) : []),
    ['master_replid', nodeId],
    ['master_repl_offset', Math.max(0, role.offset)],
    ['repl_backlog_active', 0],
  ];
}

/** The field `lag` is always 0, because the proxy does not know when the replica last answered. */
function replicaField(
  { proxy, offset }: ConnectedReplica,
  index: number,
): readonly [string, string] {
  const value = `ip=${hostOf(proxy)},port=${portOf(proxy)},state=online,offset=${offset},lag=0`;
  return [`slave${index}`, value];
}

function followedFields(role: Extract<ProxyRole, { kind: 'replica' }>): Fields {
  const { followed, isLinkUp, isSyncing, offset } = role;
  return [
    ['master_host', hostOf(followed)],
    ['master_port', portOf(followed)],
    ['master_link_status', isLinkUp ? 'up' : 'down'],
    ['master_sync_in_progress', isSyncing ? 1 : 0],
    ['slave_repl_offset', Math.max(0, offset)],
    ['slave_read_only', 1],
  ];
}

function cpuFields({ process }: InfoFacts): Fields {
  return [
    ['used_cpu_sys', process.cpuSystemSeconds.toFixed(6)],
    ['used_cpu_user', process.cpuUserSeconds.toFixed(6)],
  ];
}

function undermoonFields(facts: InfoFacts): Fields {
  const { count: countOf, dedicated, pubsub } = facts.stats;
  return [
    ['undermoon_version', facts.version],
    ['node_id', facts.nodeId],
    ['cluster_name', facts.clusterName],
    ['cluster_state', facts.isClusterOk ? 'ok' : 'fail'],
    ['epoch', facts.epoch],
    ['replication_epoch', facts.replicationEpoch],
    ...facts.lease,
    ...facts.localNodes.map(localNodeField),
    ['proxy_memory_used', facts.process.usedMemoryBytes],
    ['proxy_memory_rss', facts.process.residentMemoryBytes],
    ['proxy_memory_peak', facts.process.peakMemoryBytes],
    ['dedicated_connections', dedicated.reservedCount + dedicated.idleCount],
    ['dedicated_connections_idle', dedicated.idleCount],
    ['dedicated_connections_refused', dedicated.refusedCount],
    ['pubsub_links', pubsub.linkCount],
    ['pubsub_links_up', pubsub.readyLinkCount],
    ['pubsub_links_lost', countOf(PUBSUB_LINKS_LOST)],
    ['pubsub_messages_dropped', countOf(PUBSUB_MESSAGES_DROPPED)],
    ['request_pauses', countOf(REQUEST_PAUSES)],
    ['replica_acks_missed', countOf(REPLICA_ACKS_MISSED)],
    ['backend_commands_retried', countOf(COMMANDS_RETRIED)],
    ['backend_commands_resent', countOf(COMMANDS_RESENT)],
    ['backend_commands_lost', countOf(COMMANDS_LOST)],
    ['backend_commands_unreachable', countOf(COMMANDS_UNREACHABLE)],
    ...facts.stats.backends.map(backendField),
    ...facts.stats.loopClients.map((count, i) => [`loop${i}`, `clients=${count}`] as const),
  ];
}

function localNodeField(node: LocalNodeFacts, index: number): readonly [string, string] {
  const { wanted, observedRole, link, offset, state } = node;
  return [
    `node${index}`,
    `address=${wanted.nodeAddress},role=${wanted.role},observed_role=${observedRole},link=${link},offset=${offset ?? -1},state=${state}`,
  ];
}

function backendField(backend: BackendStats, index: number): readonly [string, string] {
  const { address, state, connectionCount, pendingCount } = backend;
  return [
    `backend${index}`,
    `address=${address},state=${state},connections=${connectionCount},pending=${pendingCount}`,
  ];
}
