import {
  BROKER_ADDRESS_FORMS,
  parseBrokerAddress,
  type BrokerConsole,
} from '@undermoon/broker-api';
import { redactUrl } from '@undermoon/broker-api/client';
import {
  DEFAULT_CLUSTER_CONFIG,
  parseNodeAddress,
  type ClusterConfig,
  type CompressionStrategy,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { findLoggerError, silentLogger, type Clock, type Logger } from '@undermoon/runtime';
import { systemClock, type TlsContext } from '@undermoon/runtime/node';
import type { Registry } from 'prom-client';
import { checkCustomRoutes, type CustomRoute } from './custom-route.ts';
import { BrokerError, checkOptionNames } from './errors.ts';
import { OPTION_NAMES } from './option-names.ts';
import { AuditFile } from './persistence/audit-file.ts';
import { createRejectionLog } from './proxies/proxy-command.ts';
import { createProxyGateway, type ProxyGateway } from './proxies/proxy-gateway.ts';
import { isShared, type MetaStorage } from './persistence/meta-storage.ts';
import {
  resolveSecurityOptions,
  type ResolvedSecurityOptions,
  type SecurityOptions,
} from './security-options.ts';
import { createStorage, requireInteger, type StorageChoice } from './storage-options.ts';

/** Options for `createBroker`. Where undermoon 0.6.2 has the same setting, its name and default are kept. */
export interface BrokerOptions extends SecurityOptions {
  /** The address for `listen()`, as `host:port`. Port 0 picks a free port. Defaults to `127.0.0.1:7799`. */
  readonly address?: string;
  /** The path under which `handler` is mounted, such as `/redis`. It is removed from each request's URL. Defaults to none. */
  readonly basePath?: string;
  /** Time after which a request is denied if `authorize` has not finished. Defaults to 5000. */
  readonly authorizeTimeoutMs?: number;
  /**
   * A prom-client registry that also gets the `undermoon_broker_*` metrics while the broker runs. Each broker needs
   * its own. The global registry is used only if you pass it.
   */
  readonly registry?: Registry | null;
  /** Also serves `GET /metrics` at this `host:port`, without authentication or TLS. Defaults to none. */
  readonly metricsAddress?: string | null;
  /** Time after which a failure report expires unless it is repeated, in seconds. Defaults to 60. */
  readonly failureTtl?: number;
  /**
   * Number of distinct reporters required for a proxy to count as down. Defaults to a majority of the coordinators
   * that were active in the last 1.5 seconds, in which case reports from others are ignored.
   */
  readonly failureQuorum?: number | null;
  /** Maximum number of concurrent migrations per cluster, at most one per source, or 0 for no limit. Defaults to 16. */
  readonly migrationLimit?: number;
  /**
   * Maximum number of concurrent migrations per host across all clusters, or 0 for no limit. It does not apply to
   * migrations that were planned without a limit. Defaults to 0.
   */
  readonly hostMigrationLimit?: number;
  /** Storage backend. Defaults to `memory`, which loses all metadata when the process exits. */
  readonly storage?: StorageChoice;
  /** Time to keep retrying a shared storage at startup. Defaults to 30,000. */
  readonly storageStartTimeoutMs?: number;
  /**
   * Address at which other brokers of a shared storage reach this one: `host:port`, to which `basePath` is added, or
   * a URL. `http://` becomes `https://` in the TLS modes `prefer` and `require`. Defaults to `address`. With etcd, it
   * is required if that is a wildcard address, and for `start()`.
   */
  readonly advertiseAddress?: string;
  /**
   * Maximum staleness of reads from a shared storage, in milliseconds. Defaults to 0, which checks the storage
   * before every response. Coordinators always get the latest cluster and proxy documents.
   */
  readonly readAgeMsMax?: number;
  /** With etcd storage, the maximum time that a mutation waits for a leader to accept it. Defaults to 5000. */
  readonly forwardTimeoutMs?: number;
  /** Maximum time to wait for the leader's response to a forwarded request. Defaults to 60,000. */
  readonly forwardResponseTimeoutMs?: number;
  /** Addresses or URLs of the standby brokers that the state is pushed to. Defaults to none. */
  readonly replicaAddresses?: readonly string[];
  /** Interval between pushes to standby brokers, in seconds. Defaults to 0, which disables them. */
  readonly syncMetaInterval?: number;
  /** Timeout for one push to one standby broker. Defaults to 10,000. */
  readonly syncMetaTimeoutMs?: number;
  /**
   * Ordered mode for StatefulSets: one cluster, with proxies allocated by index. A stored state overrides it.
   * Defaults to `false`.
   */
  readonly enableOrderedProxy?: boolean;

  /** Value compression for new clusters. Defaults to `disabled`. */
  readonly compressionStrategy?: CompressionStrategy;
  /** `max_migration_time` for new clusters, in seconds. Defaults to 10,800. */
  readonly migrationMaxMigrationTime?: number;
  /** `max_blocking_time` for new clusters, in milliseconds. Defaults to 10,000. */
  readonly migrationMaxBlockingTime?: number;
  /** `scan_interval` for new clusters, in microseconds. Defaults to 500. */
  readonly migrationScanInterval?: number;
  /** `scan_count` for new clusters, in keys per scan. Defaults to 16. */
  readonly migrationScanCount?: number;

  /** Maximum size of a request body other than a dump. Defaults to 1 MiB. */
  readonly bodyBytesMax?: number;
  /** Maximum size of a metadata dump, as sent to `PUT /metadata`. Defaults to 256 MiB. */
  readonly dumpBytesMax?: number;
  /** Timeout for receiving a request, and for idle connections. Defaults to 30,000. */
  readonly requestTimeoutMs?: number;
  /** Maximum size of a request's headers. Defaults to 16 KiB. */
  readonly headerBytesMax?: number;
  /**
   * Time to keep serving during shutdown after `/readyz` starts returning 503, so that load balancers can remove
   * the broker first. It counts towards `drainTimeoutMs`. Defaults to 0.
   */
  readonly shutdownDelayMs?: number;
  /**
   * Maximum number of open connections. A further one replaces the oldest that has not made a request with full admin
   * rights, or is closed if there is none. Defaults to 10,000.
   */
  readonly connectionsMax?: number;
  /** Maximum number of queued mutations. Defaults to 10,000. */
  readonly queueLengthMax?: number;
  /** Maximum size of the response cache for each cluster. Defaults to 64 MiB. */
  readonly cacheBytesMax?: number;
  /** Maximum number of open `/watch` requests. Further ones get OVERLOADED. Defaults to 1000. */
  readonly watchersMax?: number;
  /** Number of changes retained for reconnecting watchers. A watcher that missed more must resync. Defaults to 1000. */
  readonly watchHistoryMax?: number;
  /** Maximum number of names in one watch response. Beyond that, the watcher must resync. Defaults to 1000. */
  readonly watchNamesMax?: number;
  /** Maximum unsent bytes per event stream before the subscriber is disconnected. Defaults to 256 KiB. */
  readonly watchBufferBytesMax?: number;
  /** Interval between heartbeats on an event stream. Defaults to 15,000. */
  readonly watchHeartbeatMs?: number;
  /** Upper limit on the `wait_ms` of a long poll. Defaults to 60,000. */
  readonly watchWaitMsMax?: number;
  /** Number of audit entries kept in memory for queries. Defaults to 10,000. */
  readonly auditEntriesMax?: number;
  /**
   * File that the audit log is appended to as JSON lines, or `null` to keep it in memory only. Defaults to
   * `<path>.audit` with file storage, and otherwise to `null`.
   */
  readonly auditFile?: string | null;
  /** Size at which the audit file is rotated to `<file>.1`. Defaults to 16 MiB. */
  readonly auditFileBytesMax?: number;
  /** Number of audit files to keep, including the current one. Defaults to 5. */
  readonly auditFilesMax?: number;
  /** Replaces requests to proxies, for tests. @internal */
  readonly proxyGateway?: Partial<ProxyGateway>;

  /**
   * Time that `POST /clusters/migrations/auto` waits for the proxies to receive the new nodes. Keep it below
   * `requestTimeoutMs`, which closes the idle connection. Defaults to 25,000.
   */
  readonly scaleSyncTimeoutMs?: number;

  /** Additional HTTP routes supplied by the embedding application. */
  readonly routes?: readonly CustomRoute[];
  /** The web console, from `createConsole` of `@undermoon/console`. Each broker needs its own. Defaults to none. */
  readonly console?: BrokerConsole | null;

  /** Defaults to no logging. */
  readonly logger?: Logger;
  /** Replaces the system clock and timers, for tests. */
  readonly clock?: Clock;
}

/** Options that are replaced by different fields when resolved. */
type Replaced =
  | 'address'
  | keyof SecurityOptions
  | 'storage'
  | 'storageStartTimeoutMs'
  | 'advertiseAddress'
  | 'compressionStrategy'
  | Extract<keyof BrokerOptions, `migrationM${string}` | `migrationS${string}`>
  | Extract<keyof BrokerOptions, `auditFile${string}`>;

/** Broker options with defaults applied. */
export interface ResolvedBrokerOptions
  extends Required<Omit<BrokerOptions, Replaced>>, ResolvedSecurityOptions {
  readonly host: string;
  readonly port: number;
  readonly storage: MetaStorage;
  /** `null` advertises the listen address. */
  readonly advertiseUrl: string | null;
  readonly replicaAddresses: readonly string[];
  readonly clusterConfig: ClusterConfig;
  readonly auditFile: AuditFile | null;
  readonly proxyGateway: ProxyGateway;
}

const MIB = 1024 * 1024;
// Buffers tens of thousands of audit entries while the disk is slow.
const AUDIT_BUFFER_BYTES = 8 * MIB;

/** Applies defaults. Throws INVALID_OPTION naming the invalid option. */
export function resolveOptions(options: BrokerOptions): ResolvedBrokerOptions {
  checkOptionNames(options, OPTION_NAMES);
  const loggerError = findLoggerError(options.logger);
  if (loggerError !== null) throw new BrokerError('INVALID_OPTION', loggerError);
  const address = toAddress('address', options.address ?? '127.0.0.1:7799');
  const colon = address.lastIndexOf(':');
  const host = address.slice(0, colon).replace(/^\[|\]$/g, '');
  const { logger = silentLogger, clock = systemClock, failureQuorum: quorum = null } = options;
  const { metricsAddress = null } = options;
  const security = resolveSecurityOptions(options, host, logger);
  const access = { ...security, onFailure: createRejectionLog(logger, clock) };
  return {
    host,
    port: Number(address.slice(colon + 1)),
    basePath: toBasePath(options),
    authorizeTimeoutMs: requireInteger('authorizeTimeoutMs', options.authorizeTimeoutMs ?? 5000, 1),
    registry: options.registry ?? null,
    metricsAddress: metricsAddress === null ? null : toAddress('metricsAddress', metricsAddress),
    failureTtl: requireInteger('failureTtl', options.failureTtl ?? 60, 1),
    failureQuorum: quorum === null ? null : requireInteger('failureQuorum', quorum, 0),
    migrationLimit: requireInteger('migrationLimit', options.migrationLimit ?? 16, 0),
    hostMigrationLimit: requireInteger('hostMigrationLimit', options.hostMigrationLimit ?? 0, 0),
    ...security,
    ...toStorage(options, address, security.tls),
    replicaAddresses: (options.replicaAddresses ?? []).map((replica, index) =>
      toBrokerAddress(`replicaAddresses[${index}]`, replica),
    ),
    syncMetaInterval: requireInteger('syncMetaInterval', options.syncMetaInterval ?? 0, 0),
    syncMetaTimeoutMs: requireInteger('syncMetaTimeoutMs', options.syncMetaTimeoutMs ?? 10_000, 1),
    enableOrderedProxy: options.enableOrderedProxy ?? false,
    clusterConfig: toClusterConfig(options),
    bodyBytesMax: requireInteger('bodyBytesMax', options.bodyBytesMax ?? MIB, 1),
    dumpBytesMax: requireInteger('dumpBytesMax', options.dumpBytesMax ?? 256 * MIB, 1),
    requestTimeoutMs: requireInteger('requestTimeoutMs', options.requestTimeoutMs ?? 30_000, 1),
    headerBytesMax: requireInteger('headerBytesMax', options.headerBytesMax ?? 16 * 1024, 1),
    shutdownDelayMs: requireInteger('shutdownDelayMs', options.shutdownDelayMs ?? 0, 0),
    connectionsMax: requireInteger('connectionsMax', options.connectionsMax ?? 10_000, 1),
    queueLengthMax: requireInteger('queueLengthMax', options.queueLengthMax ?? 10_000, 1),
    cacheBytesMax: requireInteger('cacheBytesMax', options.cacheBytesMax ?? 64 * MIB, 0),
    watchersMax: requireInteger('watchersMax', options.watchersMax ?? 1000, 0),
    watchHistoryMax: requireInteger('watchHistoryMax', options.watchHistoryMax ?? 1000, 1),
    watchNamesMax: requireInteger('watchNamesMax', options.watchNamesMax ?? 1000, 1),
    watchBufferBytesMax: requireInteger(
      'watchBufferBytesMax',
      options.watchBufferBytesMax ?? 256 * 1024,
      1,
    ),
    watchHeartbeatMs: requireInteger('watchHeartbeatMs', options.watchHeartbeatMs ?? 15_000, 1),
    watchWaitMsMax: requireInteger('watchWaitMsMax', options.watchWaitMsMax ?? 60_000, 1),
    auditEntriesMax: requireInteger('auditEntriesMax', options.auditEntriesMax ?? 10_000, 0),
    auditFile: toAuditFile(options),
    proxyGateway: { ...createProxyGateway(access), ...options.proxyGateway },
    scaleSyncTimeoutMs: requireInteger(
      'scaleSyncTimeoutMs',
      options.scaleSyncTimeoutMs ?? 25_000,
      0,
    ),
    routes: checkCustomRoutes(options.routes ?? [], options.console?.routes ?? []),
    console: options.console ?? null,
    logger,
    clock,
  };
}

function toClusterConfig(options: BrokerOptions): ClusterConfig {
  const { compressionStrategy, migration } = DEFAULT_CLUSTER_CONFIG;
  const number = (name: keyof BrokerOptions & `migration${string}`, fallback: number, min = 0) =>
    requireInteger(name, options[name] ?? fallback, min);
  return {
    ...DEFAULT_CLUSTER_CONFIG,
    compressionStrategy: options.compressionStrategy ?? compressionStrategy,
    migration: {
      maxMigrationTime: number('migrationMaxMigrationTime', migration.maxMigrationTime),
      maxBlockingTime: number('migrationMaxBlockingTime', migration.maxBlockingTime),
      scanInterval: number('migrationScanInterval', migration.scanInterval),
      scanCount: number('migrationScanCount', migration.scanCount, 1),
    },
  };
}

type ResolvedStorage = Pick<
  ResolvedBrokerOptions,
  'storage' | 'advertiseUrl' | 'readAgeMsMax' | 'forwardTimeoutMs' | 'forwardResponseTimeoutMs'
>;

const ALL_INTERFACES = /^(0\.0\.0\.0|\[::\]):/;

function toStorage(options: BrokerOptions, address: NodeAddress, tls: TlsContext): ResolvedStorage {
  const choice = options.storage ?? 'memory';
  const storage = createStorage(choice, {
    tlsContext: tls,
    enableOrderedProxy: options.enableOrderedProxy ?? false,
    stateBytesMax: requireInteger('dumpBytesMax', options.dumpBytesMax ?? 256 * MIB, 1),
    startTimeoutMs: requireInteger(
      'storageStartTimeoutMs',
      options.storageStartTimeoutMs ?? 30_000,
      1,
    ),
    clock: options.clock ?? systemClock,
    logger: options.logger ?? silentLogger,
  });
  const advertised = options.advertiseAddress;
  if (isShared(storage) && !storage.ignoresPushes) {
    if (advertised === undefined && ALL_INTERFACES.test(address)) {
      const message = `advertiseAddress: required, because other brokers cannot connect to ${address}`;
      throw new BrokerError('INVALID_OPTION', message);
    }
    if ((options.replicaAddresses ?? []).length > 0) {
      const message = 'replicaAddresses: standby brokers cannot be used with a shared storage';
      throw new BrokerError('INVALID_OPTION', message);
    }
  }
  return {
    storage,
    advertiseUrl: advertised === undefined ? null : toAdvertiseUrl(advertised, options),
    readAgeMsMax: requireInteger('readAgeMsMax', options.readAgeMsMax ?? 0, 0),
    forwardTimeoutMs: requireInteger('forwardTimeoutMs', options.forwardTimeoutMs ?? 5000, 1),
    forwardResponseTimeoutMs: requireInteger(
      'forwardResponseTimeoutMs',
      options.forwardResponseTimeoutMs ?? 60_000,
      1,
    ),
  };
}

function toAuditFile(options: BrokerOptions): AuditFile | null {
  const bytesMax = requireInteger('auditFileBytesMax', options.auditFileBytesMax ?? 16 * MIB, 1);
  const filesMax = requireInteger('auditFilesMax', options.auditFilesMax ?? 5, 1);
  const { storage, logger = silentLogger } = options;
  const isFile = typeof storage === 'object' && 'kind' in storage && storage.kind === 'file';
  const { auditFile: path = isFile ? `${storage.path}.audit` : null } = options;
  if (path === null) return null;
  return new AuditFile({ path, bytesMax, filesMax, bufferBytesMax: AUDIT_BUFFER_BYTES, logger });
}

function toBasePath({ basePath = '' }: BrokerOptions): string {
  const origin = 'http://host';
  const url = /^(\/|$)/.test(basePath) ? parseBrokerAddress(`${origin}${basePath}`) : null;
  if (url !== null) return url.slice(origin.length);
  const message = `basePath: expected a path such as "/redis", got ${JSON.stringify(basePath)}`;
  throw new BrokerError('INVALID_OPTION', message);
}

function toAdvertiseUrl(value: string, options: BrokerOptions): string {
  const address = toBrokerAddress('advertiseAddress', value);
  if (address.includes('://')) return address;
  return `http://${address}${address.includes('/') ? '' : toBasePath(options)}`;
}

function toBrokerAddress(name: string, value: string): string {
  const address = parseBrokerAddress(value);
  if (address !== null) return address;
  const message = `${name}: expected ${BROKER_ADDRESS_FORMS}, got ${JSON.stringify(redactUrl(value))}`;
  throw new BrokerError('INVALID_OPTION', message);
}

function toAddress(name: string, value: string): NodeAddress {
  const address = parseNodeAddress(value);
  if (address !== null) return address;
  throw new BrokerError('INVALID_OPTION', `${name}: ${JSON.stringify(value)} is not "host:port"`);
}
