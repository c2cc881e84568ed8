import { parseBrokerAddress } from '@undermoon/broker-api/internal';
import { DEFAULT_FAILURE_TIMEOUT_MS, DEFAULT_REPLACEMENT_DELAY_MS } from '@undermoon/cluster-meta';

/**
 * The options of a broker that are plain values. This table is the single source for their types, defaults, ranges,
 * validation and tooltips, and for the settings of undermoon-broker and their documentation. Settings inherited from
 * undermoon 0.6.2 keep their names, units and defaults.
 */
export const BROKER_OPTIONS = {
  address: {
    type: 'address',
    group: 'Addresses',
    default: '127.0.0.1:7799',
    isListener: true,
    doc: 'Listen address of the HTTP API. Port 0 selects a free port.',
    libraryDoc: 'Only `listen()` opens it.',
  },
  basePath: {
    setting: false,
    type: 'string',
    default: '',
    doc: "The path under which `handler` is mounted, such as `/redis`. It is removed from each request's URL.",
  },
  replicaAddresses: {
    type: 'list',
    group: 'Addresses',
    default: [],
    /** Validates one address of the list. */
    parseUrl: (text: string): string | null => parseBrokerAddress(text),
    doc: 'Addresses of standby brokers that the metadata is replicated to.',
  },
  syncMetaInterval: {
    type: 'int',
    group: 'Addresses',
    default: 0,
    min: 0,
    unit: 'seconds',
    doc: 'Interval between metadata syncs to the standby brokers. 0 disables them.',
  },
  syncMetaTimeoutMs: {
    setting: false,
    type: 'int',
    default: 10_000,
    min: 1,
    doc: 'Timeout for one push to one standby broker.',
  },
  advertiseAddress: {
    type: 'string',
    group: 'Addresses',
    default: null,
    unset: 'the value of `address`',
    doc: 'Address at which other brokers on the same etcd reach this one: `host:port` or a URL. `http://` becomes `https://` in the TLS modes `prefer` and `require`. Required if `address` is a wildcard address.',
    libraryDoc: '`basePath` is added to `host:port`. With etcd, `start()` requires it too.',
  },
  metricsAddress: {
    type: 'address',
    group: 'Addresses',
    default: null,
    unset: 'disabled',
    isListener: true,
    doc: 'Listen address for Prometheus metrics at `/metrics`, without authentication or TLS.',
  },
  token: {
    type: 'secret',
    group: 'Security',
    default: null,
    unset: 'no authentication',
    hasFlag: false,
    doc: 'Bootstrap token with the role `admin`. If it is set, every request but the health checks needs a token. Required unless `address` is on loopback. Use the same value on all brokers.',
    libraryDoc: '`authorize` can take its place. Without either, `handler` rejects requests.',
  },
  controlPassword: {
    type: 'secret',
    group: 'Security',
    default: null,
    unset: 'none',
    doc: 'The `control_password` of the proxies. The broker uses it to query them and to cancel migrations.',
  },
  allowUnauthenticatedControl: {
    type: 'bool',
    group: 'Security',
    default: false,
    doc: 'Serve undermoon 0.6 coordinators, which cannot send a token: their routes need none, and `token` may be unset on any address. Anyone who can connect can then cause failovers.',
  },
  authorizeTimeoutMs: {
    setting: false,
    type: 'int',
    default: 5000,
    min: 1,
    doc: 'Time after which a request is denied if `authorize` has not finished.',
  },
  failureTimeoutMs: {
    type: 'int',
    group: 'Failures',
    default: DEFAULT_FAILURE_TIMEOUT_MS as number,
    min: 20,
    max: 86_400_000,
    unit: 'milliseconds',
    doc: 'Time for which another broker or a coordinator may be unresponsive before it counts as failed. Use the same value for all brokers and coordinators.',
  },
  replacementDelayMs: {
    type: 'int',
    group: 'Failures',
    default: DEFAULT_REPLACEMENT_DELAY_MS as number,
    min: 0,
    unit: 'milliseconds',
    doc: 'Time for which a failed server keeps its place before a spare replaces it. Failovers do not wait for it. Caches, and `replicated_strict` shards without a working replica, wait for `failure_timeout_ms` at most.',
  },
  failureTtl: {
    type: 'int',
    group: 'Failures',
    default: 60,
    min: 1,
    unit: 'seconds',
    doc: 'Time after which a failure report expires.',
  },
  failureQuorum: {
    type: 'int',
    group: 'Failures',
    default: null,
    unset: 'a majority of the active coordinators',
    min: 0,
    unit: 'reporters',
    doc: 'Number of coordinators that must report a proxy before it is considered failed. A coordinator stays active for `failure_timeout_ms`, or for 1.5 seconds if its connection has closed.',
  },
  installation: {
    type: 'string',
    group: 'Clusters',
    default: null,
    unset: 'set up by hand',
    doc: 'What manages the processes, so that fixes name its commands: `machines`, `compose`, `up:<directory>` or `kubernetes/<namespace>/<name>`. Each of them sets it.',
  },
  enableOrderedProxy: {
    type: 'bool',
    group: 'Clusters',
    default: false,
    doc: 'Assign proxies to the cluster in index order, as a Kubernetes StatefulSet requires. Stored metadata overrides it.',
  },
  migrationLimit: {
    type: 'int',
    group: 'Clusters',
    default: 16,
    min: 0,
    unit: 'migrations',
    doc: 'Maximum number of concurrent migrations per cluster, at most one per source. 0 means unlimited.',
  },
  hostMigrationLimit: {
    type: 'int',
    group: 'Clusters',
    default: 0,
    min: 0,
    unit: 'migrations',
    doc: 'Maximum number of concurrent migrations from or to one host, across all clusters. 0 means unlimited. It does not apply to migrations that were planned without a limit.',
  },
  compressionStrategy: {
    type: 'enum',
    group: 'Clusters',
    default: 'disabled',
    values: ['disabled', 'set_get_only', 'allow_all'],
    doc: 'Value compression mode for new clusters.',
  },
  migrationMaxBlockingTime: {
    type: 'int',
    group: 'Clusters',
    default: 10_000,
    min: 0,
    unit: 'milliseconds',
    doc: 'Maximum time that a migration may block commands, for new clusters.',
  },
  migrationMaxMigrationTime: {
    type: 'int',
    group: 'Clusters',
    default: 10_800,
    min: 0,
    unit: 'seconds',
    doc: 'Maximum duration of a migration, for new clusters. Only undermoon 0.6 proxies read it.',
  },
  migrationScanInterval: {
    type: 'int',
    group: 'Clusters',
    default: 500,
    min: 0,
    unit: 'microseconds',
    doc: 'Delay between scans during a migration, for new clusters. Only undermoon 0.6 proxies read it.',
  },
  migrationScanCount: {
    type: 'int',
    group: 'Clusters',
    default: 16,
    min: 1,
    unit: 'keys',
    doc: 'Number of keys per scan during a migration, for new clusters. Only undermoon 0.6 proxies read it.',
  },
  scaleSyncTimeoutMs: {
    setting: false,
    type: 'int',
    default: 25_000,
    min: 0,
    doc: 'Time that `POST /clusters/migrations/auto` waits for the proxies to receive the new nodes. Keep it below `requestTimeoutMs`, which closes the idle connection.',
  },
  auditFile: {
    type: 'string',
    group: 'Process',
    default: null,
    unset: 'the metadata file plus `.audit` with `file` storage, otherwise in memory only',
    isEmptyAllowed: false,
    doc: 'Path of the audit log. Each mutation is appended as a JSON line with its actor, request and result.',
    libraryDoc: '`null` keeps it in memory only.',
  },
  auditFileBytesMax: {
    setting: 'audit_file_bytes',
    type: 'int',
    group: 'Process',
    default: 16_777_216,
    min: 1024,
    unit: 'bytes',
    doc: 'Size at which the audit log is rotated to `.1`, `.2` and so on.',
  },
  auditFilesMax: {
    setting: 'audit_files',
    type: 'int',
    group: 'Process',
    default: 5,
    min: 1,
    max: 1000,
    unit: 'files',
    doc: 'Number of audit log files to keep, including the current one.',
  },
  requestTimeoutMs: {
    type: 'int',
    group: 'Process',
    default: 30_000,
    min: 1,
    unit: 'milliseconds',
    doc: 'Timeout for receiving a request, and for idle connections.',
  },
  shutdownDelayMs: {
    type: 'int',
    group: 'Process',
    default: 0,
    min: 0,
    unit: 'milliseconds',
    doc: 'Time to keep serving during shutdown while `/readyz` returns 503, so that load balancers can react. Counts toward `shutdown_timeout_ms`.',
    libraryDoc: 'That is the `drainTimeoutMs` of `close()`.',
  },
  connectionsMax: {
    type: 'int',
    group: 'Process',
    default: 10_000,
    min: 1,
    unit: 'connections',
    doc: 'Maximum number of concurrent connections. A further one replaces the oldest that has not made a request with full admin rights, or is closed if there is none.',
  },
  bodyBytesMax: {
    setting: false,
    type: 'int',
    default: 1_048_576,
    min: 1,
    doc: 'Maximum size of a request body other than a dump.',
  },
  dumpBytesMax: {
    setting: false,
    type: 'int',
    default: 268_435_456,
    min: 1,
    doc: 'Maximum size of a metadata dump, as sent to `PUT /metadata`.',
  },
  storageStartTimeoutMs: {
    type: 'int',
    group: 'Storage',
    default: 30_000,
    min: 1,
    unit: 'milliseconds',
    doc: 'Maximum time to wait for a shared storage at startup.',
  },
  readAgeMsMax: {
    setting: 'read_age_max_ms',
    type: 'int',
    group: 'Storage',
    default: 0,
    min: 0,
    unit: 'milliseconds',
    doc: 'Maximum age of cached metadata that is served with a shared storage. With 0, every request queries the storage, so reads are never stale. Coordinators always get the latest cluster and proxy documents.',
  },
} as const;

/** The options of HTTP storage that have a default. */
export const HTTP_STORAGE_OPTIONS = {
  isTls: {
    setting: 'http_storage_tls',
    type: 'bool',
    group: 'HTTP storage',
    default: false,
    doc: 'Connect to the store over TLS, with the CA and the certificate of the broker.',
  },
  timeoutMs: {
    setting: 'http_storage_timeout_ms',
    type: 'int',
    group: 'HTTP storage',
    default: 5000,
    min: 1,
    unit: 'milliseconds',
    doc: 'Timeout for each request to the store.',
  },
  refreshInterval: {
    type: 'int',
    group: 'HTTP storage',
    default: 30,
    min: 1,
    unit: 'seconds',
    doc: 'Interval between background reads of the store, which notify watchers of changes made by other brokers.',
  },
} as const;

/** The options of Kubernetes storage that have a default. */
export const KUBERNETES_STORAGE_OPTIONS = {
  timeoutMs: {
    setting: 'kubernetes_timeout_ms',
    type: 'int',
    group: 'Kubernetes storage',
    default: 3000,
    min: 1,
    unit: 'milliseconds',
    doc: 'Timeout for each request to the Kubernetes API server.',
  },
  refreshIntervalSeconds: {
    setting: false,
    type: 'int',
    default: 1,
    min: 1,
    doc: 'Interval between background reads of the ConfigMap.',
  },
} as const;

/** The options of etcd storage that have a default. */
export const ETCD_STORAGE_OPTIONS = {
  prefix: {
    setting: 'etcd_prefix',
    type: 'string',
    group: 'etcd storage',
    default: '/undermoon/',
    isEmptyAllowed: false,
    doc: 'Prefix of all etcd keys, which must end in `/`. Brokers with the same prefix share their metadata.',
  },
  timeoutMs: {
    setting: 'etcd_timeout_ms',
    type: 'int',
    group: 'etcd storage',
    default: 1000,
    min: 1,
    unit: 'milliseconds',
    doc: 'Timeout for each request to an etcd member, after which the next member is tried.',
  },
  requestBytesMax: {
    setting: 'etcd_request_size',
    type: 'int',
    group: 'etcd storage',
    default: 1_468_006,
    min: 1,
    unit: 'bytes',
    doc: 'Maximum size of one metadata change. Must not exceed `--max-request-bytes` of etcd (1.5 MiB by default).',
  },
} as const;

/** Limits that only tests change, through the option `internalLimits`. */
export const INTERNAL_LIMITS = {
  /** Maximum size of a request's headers. */
  headerBytesMax: 16_384,
  /** Maximum number of queued mutations. */
  queueLengthMax: 10_000,
  /** Maximum size of the response cache for each cluster. */
  cacheBytesMax: 67_108_864,
  /** Number of audit entries kept in memory for queries. */
  auditEntriesMax: 10_000,
  /** Number of changes retained for reconnecting watchers. A watcher that missed more must resync. */
  watchHistoryMax: 1000,
  /** Maximum number of names in one watch response. Beyond that, the watcher must resync. */
  watchNamesMax: 1000,
  /** Maximum unsent bytes per event stream before the subscriber is disconnected. */
  watchBufferBytesMax: 262_144,
  /** Interval between heartbeats on an event stream. */
  watchHeartbeatMs: 15_000,
  /** Upper limit on the `wait_ms` of a long poll. */
  watchWaitMsMax: 60_000,
  /** Maximum number of concurrent watch requests. */
  watchersMax: 1000,
  /** Maximum time that a write request waits for a leader to be elected. */
  forwardTimeoutMs: 5000,
  /** Timeout for the response to a write request that was forwarded to the leader. */
  forwardResponseTimeoutMs: 60_000,
};
