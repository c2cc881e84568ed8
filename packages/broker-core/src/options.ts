import type { BrokerConsole, BrokerMonitor } from '@undermoon/broker-api';
import { BROKER_ADDRESS_FORMS, parseBrokerAddress } from '@undermoon/broker-api/internal';
import {
  DEFAULT_CLUSTER_CONFIG,
  getAddressHost,
  getAddressPort,
  type ClusterConfig,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import {
  redactUrl,
  silentLogger,
  type Clock,
  type Logger,
  type OptionInput,
  type OptionValues,
} from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import type { Registry } from 'prom-client';
import { checkCustomRoutes, type CustomRoute } from './custom-route.ts';
import { BrokerError, validator } from './errors.ts';
import { BROKER_OPTIONS, INTERNAL_LIMITS } from './option-table.ts';
import { AuditFile } from './persistence/audit-file.ts';
import type { BrokerStorage } from './persistence/meta-storage.ts';
import { createRejectionLog } from './proxies/proxy-command.ts';
import { createProxyGateway, type ProxyGateway } from './proxies/proxy-gateway.ts';
import {
  resolveSecurityOptions,
  type ResolvedSecurityOptions,
  type SecurityOptions,
} from './security-options.ts';
import {
  electsLeader,
  resolveStorage,
  type StorageChoice,
  type StorageFactory,
} from './storage-options.ts';

/** Options for `createBroker`. Where undermoon 0.6.2 has the same setting, its name and default are kept. */
export interface BrokerOptions extends OptionInput<typeof BROKER_OPTIONS>, SecurityOptions {
  /**
   * A prom-client registry that also gets the `undermoon_broker_*` metrics while the broker runs. Each broker needs
   * its own. The global registry is used only if you pass it.
   */
  readonly registry?: Registry | null;
  /** Storage backend. Defaults to `memory`, which loses all metadata when the process exits. */
  readonly storage?: StorageChoice;
  /** Additional HTTP routes supplied by the embedding application. */
  readonly routes?: readonly CustomRoute[];
  /**
   * Records problems in the timeline, from `createBrokerMonitor` of `@undermoon/admin`. Each broker needs its own.
   * Defaults to none. It cannot be combined with `console`, which includes one.
   */
  readonly monitor?: BrokerMonitor | null;
  /** The web console, from `createConsole` of `@undermoon/console`. Each broker needs its own. Defaults to none. */
  readonly console?: BrokerConsole | null;

  /** Defaults to no logging. */
  readonly logger?: Logger;
  /** Replaces the system clock and timers, for tests. */
  readonly clock?: Clock;
  /** Replaces requests to proxies, for tests. @internal */
  readonly proxyGateway?: Partial<ProxyGateway>;
  /** Overrides limits, for tests. @internal */
  readonly internalLimits?: Partial<typeof INTERNAL_LIMITS> | undefined;
}

type TableOptions = OptionValues<typeof BROKER_OPTIONS, NodeAddress>;

/** Broker options with defaults applied. */
export interface ResolvedBrokerOptions
  extends
    Omit<TableOptions, 'auditFile' | keyof ResolvedSecurityOptions>,
    Required<
      Pick<BrokerOptions, 'registry' | 'routes' | 'monitor' | 'console' | 'logger' | 'clock'>
    >,
    Readonly<typeof INTERNAL_LIMITS>,
    ResolvedSecurityOptions {
  readonly host: string;
  readonly port: number;
  readonly storage: BrokerStorage;
  /** `null` advertises the listen address. */
  readonly advertiseUrl: string | null;
  readonly clusterConfig: ClusterConfig;
  readonly auditFile: AuditFile | null;
  readonly proxyGateway: ProxyGateway;
}

/** The options of a broker that has not started, and so has no storage yet. */
export type CheckedBrokerOptions = Omit<ResolvedBrokerOptions, 'storage'> & {
  readonly createStorage: StorageFactory;
};

// Buffers tens of thousands of audit entries while the disk is slow.
const AUDIT_BUFFER_BYTES = 8 * 1024 * 1024;

/** Applies defaults. Throws INVALID_OPTION naming the invalid option. */
export function resolveOptions(options: BrokerOptions): CheckedBrokerOptions {
  if (options?.monitor && options.console) {
    const message = 'monitor: cannot be combined with console, which includes one';
    throw new BrokerError('INVALID_OPTION', message);
  }
  const values = validator.resolve(BROKER_OPTIONS, options, {
    authorize: 0,
    tls: 0,
    registry: ['registerMetric'],
    storage: 0,
    routes: 'array',
    monitor: ['start', 'stop'],
    console: ['start', 'stop'],
    logger: 0,
    clock: ['now', 'monotonicMs', 'after'],
    proxyGateway: 0,
    internalLimits: 0,
  });
  const logger = options.logger ?? silentLogger;
  const clock = options.clock ?? systemClock;
  const security = resolveSecurityOptions(options, values, logger);
  const access = { ...security, onFailure: createRejectionLog(logger, clock) };
  const createStorage = resolveStorage(options.storage ?? 'memory', {
    tlsContext: security.tls,
    enableOrderedProxy: values.enableOrderedProxy,
    stateBytesMax: values.dumpBytesMax,
    failureTimeoutMs: values.failureTimeoutMs,
    startTimeoutMs: values.storageStartTimeoutMs,
    clock,
    logger,
  });
  if (electsLeader(options.storage ?? 'memory')) checkLeaderElection(values);
  return {
    ...values,
    ...validator.resolveIntegers('internalLimits', INTERNAL_LIMITS, options.internalLimits, 1),
    ...security,
    host: getAddressHost(values.address),
    port: getAddressPort(values.address),
    basePath: toBasePath(values.basePath),
    advertiseUrl: toAdvertiseUrl(values),
    createStorage,
    clusterConfig: toClusterConfig(values),
    auditFile: toAuditFile(options, values),
    proxyGateway: { ...createProxyGateway(access), ...options.proxyGateway },
    registry: options.registry ?? null,
    routes: checkCustomRoutes(options.routes ?? [], options.console?.routes ?? []),
    monitor: options.console ?? options.monitor ?? null,
    console: options.console ?? null,
    logger,
    clock,
  };
}

function toClusterConfig(values: TableOptions): ClusterConfig {
  return {
    ...DEFAULT_CLUSTER_CONFIG,
    compressionStrategy: values.compressionStrategy,
    migration: {
      maxMigrationTime: values.migrationMaxMigrationTime,
      maxBlockingTime: values.migrationMaxBlockingTime,
      scanInterval: values.migrationScanInterval,
      scanCount: values.migrationScanCount,
    },
  };
}

const ALL_INTERFACES = /^(0\.0\.0\.0|\[::\]):/;

function checkLeaderElection({ address, advertiseAddress, replicaAddresses }: TableOptions): void {
  if (!advertiseAddress && ALL_INTERFACES.test(address)) {
    const message = `advertiseAddress: required, because other brokers cannot connect to ${address}`;
    throw new BrokerError('INVALID_OPTION', message);
  }
  if (replicaAddresses.length > 0) {
    const message = 'replicaAddresses: standby brokers cannot be used with a shared storage';
    throw new BrokerError('INVALID_OPTION', message);
  }
}

function toAuditFile(options: BrokerOptions, values: TableOptions): AuditFile | null {
  const { auditFileBytesMax: bytesMax, auditFilesMax: filesMax } = values;
  const storage = options.storage ?? 'memory';
  const logger = options.logger ?? silentLogger;
  const isFile = typeof storage === 'object' && 'kind' in storage && storage.kind === 'file';
  const { auditFile: path = isFile ? `${storage.path}.audit` : null } = options;
  if (path === null) return null;
  return new AuditFile({ path, bytesMax, filesMax, bufferBytesMax: AUDIT_BUFFER_BYTES, logger });
}

function toBasePath(basePath: string): string {
  const origin = 'http://host';
  const url = /^(\/|$)/.test(basePath) ? parseBrokerAddress(`${origin}${basePath}`) : null;
  if (url !== null) return url.slice(origin.length);
  const message = `basePath: expected a path such as "/redis", got ${JSON.stringify(basePath)}`;
  throw new BrokerError('INVALID_OPTION', message);
}

function toAdvertiseUrl({ advertiseAddress, basePath }: TableOptions): string | null {
  if (!advertiseAddress) return null;
  const address = parseBrokerAddress(advertiseAddress);
  if (address === null) {
    const message = `advertiseAddress: expected ${BROKER_ADDRESS_FORMS}, got ${JSON.stringify(redactUrl(advertiseAddress))}`;
    throw new BrokerError('INVALID_OPTION', message);
  }
  if (address.includes('://')) return address;
  return `http://${address}${address.includes('/') ? '' : toBasePath(basePath)}`;
}
