// Defines the Prometheus metrics. Helpers such as `proxy`, `backend` and `server` each take a name, a help text and a
// function that reads the value, and yield one series per item of their kind. A value of `null` omits the series.
import {
  LATENCY_BOUNDS_MS,
  type LatencyHistogram,
  type MigrationProgress,
  type ServerState,
  type ServerUsage,
} from '@undermoon/cluster-meta';
import {
  formatMetrics,
  type HistogramValue,
  type MetricDefinition,
  type MetricSample,
} from '@undermoon/runtime';
import type { BackendLoad, ProxyStats } from './stats-snapshot.ts';
import type { FamilyStats } from './traffic-counters.ts';

type Metric = MetricDefinition<ProxyStats>;
type Value = number | boolean | LatencyHistogram | null;

const BOUNDS_SECONDS = LATENCY_BOUNDS_MS.map((ms) => ms / 1000);

function toValue(value: Value): number | HistogramValue | null {
  if (value === null) return null;
  if (typeof value !== 'object') return Number(value);
  return { bounds: BOUNDS_SECONDS, counts: value.counts, sum: value.sumMs / 1000 };
}

function getType(name: string): Metric['type'] {
  if (name.endsWith('_total')) return 'counter';
  return name.endsWith('_duration_seconds') ? 'histogram' : 'gauge';
}

/** Returns a function that defines metrics with one series for each listed item. */
function defineFor<Item>(
  list: (stats: ProxyStats) => readonly Item[],
  labels: Readonly<Record<string, (item: Item) => string>> = {},
): (name: string, help: string, read: (item: Item) => Value) => Metric {
  return (name, help, read) => ({
    name: `undermoon_proxy_${name}`,
    type: getType(name),
    help,
    labels: ['cluster', ...Object.keys(labels)],
    read: (stats) =>
      list(stats).map((item): MetricSample => {
        const values = Object.values(labels).map((getLabel) => getLabel(item));
        return [[stats.cluster ?? '', ...values], toValue(read(item))];
      }),
  });
}

const SERVER_LABELS = {
  backend: ({ address }: ServerState) => address,
  role: ({ role }: ServerState) => role,
};

function listUsage({ servers }: ProxyStats): readonly (ServerState & ServerUsage)[] {
  return servers.flatMap((state) => (state.usage === null ? [] : [{ ...state, ...state.usage }]));
}

/** Two migrations between the same servers would be one series twice. A stalled one takes precedence. */
function listMigrations({ migrations }: ProxyStats): readonly MigrationProgress[] {
  const stalled = migrations.filter(({ problem }) => problem !== '');
  return [...new Map([...migrations, ...stalled].map((m) => [`${m.from} ${m.to}`, m])).values()];
}

const proxy = defineFor((stats) => [stats]);
const info = defineFor((stats) => [stats], { version: ({ version }) => version });
const family = defineFor<FamilyStats>(({ requests }) => requests.families, {
  family: (item) => item.family,
});
const readResult = defineFor(({ localReads }) => Object.entries(localReads), {
  result: ([name]) => name,
});
const errorClass = defineFor(({ requests }) => Object.entries(requests.errors), {
  class: ([name]) => name,
});
// The backend is empty for commands that wait in the proxy until their slots have an owner.
const wait = defineFor(({ waits }) => waits, { backend: (item) => item.backend || 'routes' });
const getName = ([name]: [string, number]): string => name;
const errorType = defineFor(({ requests }) => Object.entries(requests.errorTypes), {
  type: getName,
});
const command = defineFor(({ requests }) => Object.entries(requests.commands), {
  command: getName,
});
const denial = defineFor(
  ({ denied }): [string, number][] => [
    ['login', denied.loginsTotal],
    ['command', denied.commandsTotal],
    ['key', denied.keysTotal],
    ['channel', denied.channelsTotal],
  ],
  { reason: ([name]) => name },
);
const backend = defineFor<BackendLoad>(({ backendLoad }) => backendLoad, {
  backend: (item) => item.backend,
});
const server = defineFor<ServerState>(({ servers }) => servers, SERVER_LABELS);
// Only masters that have a replica (`peer`).
const master = defineFor<ServerState>(
  ({ servers }) => servers.filter(({ role, peer }) => role === 'master' && peer !== null),
  SERVER_LABELS,
);
const usage = defineFor(listUsage, SERVER_LABELS);
const serverInfo = defineFor(listUsage, {
  ...SERVER_LABELS,
  peer: ({ peer }) => peer ?? '',
  engine: ({ engine }) => engine,
  version: ({ version }) => version,
  eviction_policy: ({ evictionPolicy }) => evictionPolicy,
});
const migration = defineFor(listMigrations, {
  source: ({ from }) => from,
  destination: ({ to }) => to,
});

const CLIENT_METRICS = [
  family(
    'requests_total',
    'Commands from clients, counted by the proxy that the client is connected to.',
    (item) => (item.family === 'mixed' ? null : item.requestsTotal),
  ),
  command('command_requests_total', 'The same commands by name, if known.', ([, count]) => count),
  errorClass(
    'errors_total',
    'Error replies to clients, from servers and from the proxy.',
    ([, count]) => count,
  ),
  errorType('error_replies_total', 'The same errors by type, such as NOPERM.', ([, n]) => n),
  family(
    'family_errors_total',
    'The same errors by command family, which is "mixed" if the client had several in flight.',
    ({ errorsTotal }) => errorsTotal,
  ),
  family(
    'request_duration_seconds',
    'Time from reading a pipeline of commands to its last reply, without blocking commands. Sampled under load.',
    ({ latency }) => (latency.counts.some((count) => count > 0) ? latency : null),
  ),
  denial('denied_total', 'Failed logins, and commands that an ACL denied.', ([, count]) => count),
  proxy(
    'commands_lost_total',
    'Commands with an unknown outcome, because their backend connection broke.',
    ({ commands }) => commands.lostTotal,
  ),
  proxy(
    'solo_writes_total',
    'Writes with durability "replicated" that were acknowledged without any replica.',
    ({ commands }) => commands.soloWritesTotal,
  ),
  readResult(
    'local_reads_total',
    'Reads for which the proxy has a replica, by whether that answered them, or why it did not.',
    ([, count]) => count,
  ),
  proxy(
    'transactions_total',
    'Commands, transactions and scripts that were run atomically across shards or slots.',
    ({ transactions }) => transactions.startedTotal,
  ),
  proxy(
    'transaction_conflicts_total',
    'Times that one of them found a key locked by another.',
    ({ transactions }) => transactions.conflictsTotal,
  ),
  proxy(
    'transaction_borrowed_bytes_total',
    'Size of the values that were copied to another shard for them.',
    ({ transactions }) => transactions.borrowedBytesTotal,
  ),
  proxy(
    'transaction_stuck_seconds',
    'Age of the oldest transaction that has kept keys locked for over a second, or 0.',
    ({ transactions }) => (transactions.stuck[0]?.waitedMs ?? 0) / 1000,
  ),
  proxy('clients', 'Open connections of clients.', ({ clients }) => clients.connected),
  proxy('clients_max', 'The limit for open connections.', ({ clients }) => clients.max),
  proxy(
    'clients_blocked',
    'Clients in a blocking command or held by CLIENT PAUSE.',
    ({ clients }) => clients.blocked,
  ),
  proxy('connections_total', 'Connections from clients.', ({ clients }) => clients.receivedTotal),
  proxy(
    'connections_rejected_total',
    'Connections that were rejected at the limit or during shutdown.',
    ({ clients }) => clients.rejectedTotal,
  ),
  proxy(
    'evicted_clients_total',
    'Clients that were disconnected because of maxmemory-clients.',
    ({ clients }) => clients.evictedTotal,
  ),
  proxy(
    'network_received_bytes_total',
    'Bytes from clients, without TLS overhead.',
    ({ network }) => network.inputBytesTotal,
  ),
  proxy(
    'network_sent_bytes_total',
    'Bytes to clients, without TLS overhead.',
    ({ network }) => network.outputBytesTotal,
  ),
];

const audited = defineFor(
  ({ plugins }): [string, number | null][] => [
    ['written', plugins.auditWrittenTotal],
    ['dropped', plugins.auditDroppedTotal],
  ],
  { result: ([name]) => name },
);

const PLUGIN_METRICS = [
  proxy(
    'cache_hits_total',
    'Reads that the cache plugin answered.',
    (s) => s.plugins.cacheHitsTotal,
  ),
  proxy(
    'cache_misses_total',
    'Cacheable reads that it did not.',
    (s) => s.plugins.cacheMissesTotal,
  ),
  audited('audit_records_total', 'Audit records: written or dropped.', ([, n]) => n),
];

const BACKEND_METRICS = [
  backend(
    'backend_requests_total',
    'Commands sent to a Redis server, including those from other proxies. The backend "proxies" counts commands forwarded to other proxies.',
    ({ requestsTotal }) => requestsTotal,
  ),
  backend(
    'backend_errors_total',
    'Error replies from a backend, and commands that failed because it was unreachable or its connection broke.',
    ({ errorsTotal }) => errorsTotal,
  ),
  backend(
    'backend_duration_seconds',
    'Time from queueing commands for a backend to their replies, including waits for a lease or a replica. Sampled under load.',
    ({ latency }) => latency,
  ),
  backend(
    'backend_connections',
    'Open shared connections to a backend.',
    ({ connectionCount }) => connectionCount,
  ),
  backend(
    'backend_pending_commands',
    'Commands in flight on those connections.',
    ({ pendingCount }) => pendingCount,
  ),
  proxy(
    'oldest_command_age_seconds',
    'Age of the oldest unanswered command, without blocking commands. Waits below one second may show as 0.',
    ({ waits }) => Math.max(0, ...waits.map(({ oldestMs }) => oldestMs)) / 1000,
  ),
  wait(
    'clients_waiting',
    '1 if commands wait too long or too often for a Redis server, another proxy or "routes". Present only after a recent wait.',
    ({ isProblem }) => isProblem,
  ),
];

const SERVER_METRICS = [
  server(
    'server_up',
    '1 if the Redis server replies to its proxy.',
    ({ observedRole }) => observedRole === 'master' || observedRole === 'replica',
  ),
  server(
    'server_healthy',
    '1 if the server has its assigned role and its data, and a replica is connected to its master.',
    ({ state }) => state === 'ok',
  ),
  server(
    'server_busy',
    '1 if a script or function blocks the server, which replies BUSY.',
    ({ condition }) => condition === 'busy',
  ),
  server(
    'server_loading',
    '1 if the server is loading its data.',
    ({ condition }) => condition === 'loading',
  ),
  server(
    'server_writes_rejected',
    '1 if the server rejects writes with MISCONF, because it cannot write to its disk.',
    ({ condition }) => condition === 'write-error',
  ),
  serverInfo('server_info', 'Always 1. The peer is the other server of the shard.', () => 1),
  usage('server_keys', 'Keys on the server.', ({ keyCount }) => keyCount),
  usage(
    'server_memory_used_bytes',
    'The memory that counts towards maxmemory.',
    ({ usedBytes }) => usedBytes,
  ),
  usage('server_memory_max_bytes', 'maxmemory, or 0 for no limit.', ({ maxBytes }) => maxBytes),
  usage(
    'server_evicts',
    '1 unless the eviction policy is noeviction.',
    ({ evictionPolicy }) => evictionPolicy !== 'noeviction',
  ),
  usage('server_evicted_keys_total', 'Keys evicted at maxmemory.', (u) => u.evictedKeysTotal),
  usage('server_expired_keys_total', 'Keys that have expired.', (u) => u.expiredKeysTotal),
  usage('server_keyspace_hits_total', 'Lookups of existing keys.', (u) => u.hitsTotal),
  usage('server_keyspace_misses_total', 'Lookups of missing keys.', (u) => u.missesTotal),
  usage('server_save_error', '1 if the last AOF write or RDB save failed.', (u) => u.hasSaveError),
  master('server_slots', 'Slots that the master owns.', ({ slotCount }) => slotCount),
  master(
    'server_serving',
    '1 if the master is up and may serve clients: it holds a lease, is solo, or needs no lease.',
    ({ mode, state }) => mode !== 'waiting' && state === 'ok',
  ),
  master(
    'server_lease_held',
    '1 if the master holds a lease from the proxy of every replica or witness that it needs.',
    ({ mode }) => mode === 'lease',
  ),
  master(
    'server_replica_in_sync',
    "1 if the broker may promote the master's replica. Absent if the broker does not track the shard.",
    ({ sync }) => (sync === 'untracked' ? null : sync === 'in-sync'),
  ),
  master(
    'server_replication_lag_seconds',
    "Age of the oldest write that the master's slowest in-sync replica (without one, its slowest replica) has not confirmed. Measured a few times per lease.",
    ({ lagMs }) => (lagMs === null ? null : lagMs / 1000),
  ),
];

const NODE_METRICS = [
  migration('migration_progress_ratio', 'Estimated progress from 0 to 1.', ({ done }) => done),
  migration('migration_copied_keys', 'Keys copied in the current attempt.', ({ keys }) => keys),
  migration('migration_copied_bytes', 'Bytes sent in the current attempt.', ({ bytes }) => bytes),
  migration(
    'migration_lag_bytes',
    'Writes on the source that the destination has yet to apply.',
    ({ lagBytes }) => lagBytes,
  ),
  migration(
    'migration_stalled',
    '1 while a problem keeps the migration from making progress. "undermoon status" shows it.',
    ({ problem }) => problem !== '',
  ),
  info('info', 'Always 1.', () => 1),
  proxy('epoch', 'The epoch of the routing metadata.', ({ epoch }) => epoch),
  proxy('threads', 'Event loops.', ({ threads }) => threads.length),
  proxy(
    'slots_unavailable',
    'Slots of the whole cluster that have no owner or are down, as this proxy sees it. Absent outside a cluster.',
    ({ unavailableSlots }) => unavailableSlots,
  ),
  proxy(
    'coordinator_last_seen_seconds',
    'Time since a coordinator last contacted the proxy. Absent if none has.',
    ({ coordinatorSeenMs: ms }) => (ms === null ? null : ms / 1000),
  ),
  proxy(
    'certificate_expiry_timestamp_seconds',
    'When the TLS certificate or one of its CAs expires, in Unix seconds. Absent without TLS.',
    ({ certificateExpiresAt }) => certificateExpiresAt,
  ),
];

/**
 * The Prometheus metrics of a proxy, each with a function that reads it from `ProxyServer.stats()`. Use them to feed a
 * metrics library, or call `formatProxyMetrics` for text.
 */
export const PROXY_METRICS: readonly MetricDefinition<ProxyStats>[] = [
  ...CLIENT_METRICS,
  ...PLUGIN_METRICS,
  ...BACKEND_METRICS,
  ...SERVER_METRICS,
  ...NODE_METRICS,
];

/**
 * Formats the result of `ProxyServer.stats()` in the Prometheus text format. All names start with `undermoon_proxy_`,
 * so the text can be appended to that of another registry.
 */
export function formatProxyMetrics(stats: ProxyStats): string {
  if (stats?.requests === undefined)
    throw new TypeError('stats: expected the result of proxy.stats()');
  return formatMetrics(PROXY_METRICS, stats);
}
