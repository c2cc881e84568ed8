import assert from 'node:assert/strict';
import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { DEFAULT_RESP_LIMITS, PASS_THROUGH_LIMITS, type RespLimits } from '@undermoon/resp';
import {
  findLoggerError,
  type Clock,
  type Logger,
  silentLogger,
  type TlsOptions,
} from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { UserTable } from '../auth/user-table.ts';
import type { SlowLogSettings } from '../stats/slow-log.ts';
import { ProxyError } from '../errors.ts';
import type { ProxyPlugin } from '../plugins/api/plugin.ts';
import { type PluginSource, resolvePluginOption } from '../plugins/load-plugins.ts';
import { parseDatabaseList, type DatabaseOptions, isDatabase } from '../protocol/key-namespace.ts';
import {
  checkControlPassword,
  checkProtectedMode,
  loadSecrets,
  type ProxySecrets,
} from './credentials.ts';
import {
  type LoginOptions,
  type ResolvedLoginOptions,
  resolveLoginOptions,
} from './login-options.ts';
import { checkNestedOptionNames, checkOptionNames } from './option-names.ts';
import { PROXY_OPTIONS } from './option-table.ts';
import { resolveUpstream, type Upstream, type UpstreamOption } from './upstream-option.ts';
import type { SocketKind } from '../sockets/transport.ts';

const SOCKET_KINDS: readonly SocketKind[] = ['raw-handle', 'shared-buffer', 'data-events'];
/** The number of databases that Redis has by default. */
const DEFAULT_DATABASES = 16;

/** The type of `PROXY_OPTIONS`. */
export type ProxyOptionTable = typeof PROXY_OPTIONS;

/** The fields of a `PROXY_OPTIONS` entry that validation uses. */
interface Entry {
  readonly option: string;
  readonly type: 'address' | 'string' | 'int' | 'bool' | 'enum';
  readonly min?: number;
  readonly max?: number;
  readonly values?: readonly string[];
}

/** The value type of an entry of `PROXY_OPTIONS`. */
export type ProxyOptionValue<E> = E extends { readonly type: 'int' }
  ? number | (E extends { readonly default: null } ? null : never)
  : E extends { readonly type: 'bool' }
    ? boolean
    : E extends { readonly values: readonly (infer V)[] }
      ? V
      : string | null;

/**
 * The options that are also settings of the `undermoon-proxy` command, such as `password` and `clientsMax`.
 * `PROXY_OPTIONS` and docs/reference/configuration.md have their descriptions, defaults and ranges. `address: null`
 * opens no main port.
 */
export type ProxySettingOptions = {
  -readonly [K in keyof ProxyOptionTable as ProxyOptionTable[K]['option']]?:
    | ProxyOptionValue<ProxyOptionTable[K]>
    | undefined;
};

/** `ProxySettingOptions` after validation, with addresses parsed. */
type TableOptions = {
  readonly [
    K in keyof ProxyOptionTable as ProxyOptionTable[K]['option']
  ]: ProxyOptionTable[K]['type'] extends 'address'
    ? NodeAddress | null
    : ProxyOptionValue<ProxyOptionTable[K]>;
};

/** Options that connect the proxy to its process, and that have no matching entry in `PROXY_OPTIONS`. */
export interface ProxyRuntimeOptions {
  /** TLS for the client ports and the connections to other proxies. `backendTls` uses the same files. Default: none. */
  tls?: TlsOptions | undefined;
  /**
   * Lets an event loop that is busy with many unpipelined clients sleep for 0.06 to 0.1 ms to batch their requests.
   * This raises throughput and lowers the CPU time per request, but the sleep blocks the entire event loop, so
   * enable it only in a process that runs nothing else. Default: false.
   */
  pausesWhenBusy?: boolean | undefined;
  /**
   * The socket implementation. Falls back to the next slower one if the runtime does not support it. 'raw-handle'
   * is the fastest, but uses the non-public `process.binding`. Default: 'shared-buffer', or 'raw-handle' if
   * `threads` is greater than 1. Multiple threads require 'raw-handle' and a proxy created on the main thread;
   * otherwise the proxy logs a warning and uses one event loop.
   */
  sockets?: SocketKind | undefined;
  /**
   * Maximum time after the start that commands wait for the first metadata instead of failing with CLUSTERDOWN, in
   * milliseconds. Ignored with `upstream`. Default: 0. The `undermoon-proxy` command uses `backend_wait_timeout_ms`.
   */
  metadataWaitMs?: number | undefined;
  /** Delay before reconnecting to a Redis server after a failed attempt, in milliseconds. Default: 100. */
  backendRetryDelayMs?: number | undefined;
  /**
   * Time to wait for all event loops to pause for a routing change, in milliseconds. The change then proceeds
   * without the late ones. Default: 1000.
   */
  loopHoldTimeoutMs?: number | undefined;
  /** Interval between checks of the Redis servers' replication roles, in milliseconds. Default: 1000. */
  replicationCheckIntervalMs?: number | undefined;
  /** A pino-compatible logger. Default: nothing is logged. */
  logger?: Logger | undefined;
  /** The source of time, for tests. Worker threads always use the system clock. Default: the system clock. */
  clock?: Clock | undefined;
  /** Called when a peer sends UMCTL SHUTDOWN. Default: the proxy closes itself. */
  onShutdown?: (() => void) | null | undefined;
}

/**
 * Options for `createProxyServer`. All are optional, and `undefined` means "not set". An unknown name is an error.
 * @typeParam Data The type of the application data that a grant attaches to a client.
 */
export interface ProxyServerOptions<Data = unknown>
  extends ProxySettingOptions, ProxyRuntimeOptions, LoginOptions<Data> {
  /**
   * Slow log settings. `slowerThanUs` is the threshold from dispatch to reply in microseconds (default 50000;
   * negative disables the log). `entriesMax` is the log length (default 1024). One in `sampleRate` commands is
   * timed (default 1000).
   */
  slowLog?: Partial<SlowLogSettings> | undefined;
  /**
   * Existing servers to serve: one server, shards, a Redis Cluster or a Sentinel group. `address` then serves clients
   * without cluster support, and no broker or coordinator is involved. See docs/guides/upstream.md. Default: none.
   */
  upstream?: UpstreamOption | null | undefined;
  /** Limits of the protocol parser. `arrayLengthMax` defaults to `queryBufferBytesMax / 256`, and at least 1,048,576. */
  limits?: Partial<RespLimits> | undefined;
  /**
   * Plugins, in the order in which their hooks run. A string or URL names a module whose default export is a plugin or
   * an array of plugins; paths and package names are resolved from the working directory. With more than one thread,
   * all must be modules, and each thread imports its own copy. Default: none.
   */
  plugins?: readonly (ProxyPlugin<Data> | string | URL)[] | undefined;
}

/** The names of all options. The type check fails if one is missing. */
const OPTION_NAMES = [
  ...Object.values(PROXY_OPTIONS).map(({ option }) => option),
  ...Object.keys({
    authenticate: 0,
    authenticateConcurrency: 0,
    authenticateTimeoutMs: 0,
    backendRetryDelayMs: 0,
    clock: 0,
    limits: 0,
    logger: 0,
    loopHoldTimeoutMs: 0,
    metadataWaitMs: 0,
    onShutdown: 0,
    pausesWhenBusy: 0,
    plugins: 0,
    prefixSegments: 0,
    replicationCheckIntervalMs: 0,
    slowLog: 0,
    sockets: 0,
    tls: 0,
    upstream: 0,
  } satisfies Record<Exclude<keyof ProxyServerOptions, keyof ProxySettingOptions>, 0>),
];

type WithDefaults<T> = { readonly [K in keyof T]-?: Exclude<T[K], undefined> };

/** The options with every default filled in. */
export type ProxyOptions = Omit<
  TableOptions,
  'address' | 'backendConnNumLarge' | keyof DatabaseOptions
> &
  DatabaseOptions &
  WithDefaults<ProxyRuntimeOptions> &
  ResolvedLoginOptions & {
    /** Without a main port, this is only the name that the proxy gives itself. */
    readonly address: NodeAddress;
    /** False if the `address` option is `null`. */
    readonly hasMainPort: boolean;
    readonly backendConnNumLarge: number;
    /** The ACL users of this thread. */
    readonly users: UserTable;
    /** Use these instead of the password options, which do not reflect the files. */
    readonly secrets: ProxySecrets;
    /** `null` if a broker or the embedding program manages the servers. */
    readonly upstream: Upstream | null;
    readonly slowLog: SlowLogSettings;
    readonly limits: RespLimits;
    readonly plugins: readonly PluginSource[];
  };

/**
 * Applies defaults and validates the options.
 * @throws ProxyError INVALID_OPTION, with the name of the option.
 */
export function resolveOptions<Data>(input: ProxyServerOptions<Data>): ProxyOptions {
  checkOptionNames(input, OPTION_NAMES);
  checkNestedOptionNames(input);
  const table = { ...resolveTableOptions(input), upstream: resolveUpstream(input) };
  const { address, backendConnNum, backendConnNumLarge, outputPauseBytes, outputSoftBytes } = table;
  if (address === null) throw invalid('address', 'expected host:port');
  if (table.announceReplicaAddress !== null && table.replicaAddress === null) {
    throw invalid('announceReplicaAddress', 'requires replicaAddress');
  }
  const hasStandaloneClients = table.standaloneAddress !== null || table.upstream !== null;
  if (table.announceStandaloneAddress !== null && !hasStandaloneClients) {
    throw invalid('announceStandaloneAddress', 'requires standaloneAddress or upstream');
  }
  if (table.tlsAuthClientsUser !== 'off' && (input.tls?.authClients ?? 'no') === 'no') {
    throw invalid('tlsAuthClientsUser', 'requires tls_auth_clients "optional" or "yes"');
  }
  const loggerError = findLoggerError(input.logger);
  if (loggerError !== null) throw new ProxyError('INVALID_OPTION', loggerError);
  const logger = input.logger ?? silentLogger;
  const secrets = loadSecrets(table, logger);
  const clock = input.clock ?? systemClock;
  const logins = resolveLoginOptions(input, { threads: table.threads, clock, logger });
  checkControlPassword(input, secrets);
  checkProtectedMode({ ...table, ...logins }, secrets);
  // The soft limit is only checked for clients that are paused.
  if (outputSoftBytes !== 0) checkInteger('outputSoftBytes', outputSoftBytes, outputPauseBytes);
  const {
    backendRetryDelayMs = 100,
    loopHoldTimeoutMs = 1000,
    metadataWaitMs = 0,
    replicationCheckIntervalMs = 1000,
  } = input;
  checkInteger('backendRetryDelayMs', backendRetryDelayMs, 0);
  checkInteger('metadataWaitMs', metadataWaitMs, 0);
  checkInteger('loopHoldTimeoutMs', loopHoldTimeoutMs, 1);
  checkInteger('replicationCheckIntervalMs', replicationCheckIntervalMs, 1);
  if (input.sockets !== undefined && !SOCKET_KINDS.includes(input.sockets)) {
    throw invalid('sockets', `expected '${SOCKET_KINDS.join("' or '")}'`);
  }
  return {
    ...table,
    ...logins,
    ...resolveDatabases(table),
    address,
    hasMainPort: input.address !== null,
    backendConnNumLarge: backendConnNumLarge ?? 6 * backendConnNum,
    backendRetryDelayMs,
    loopHoldTimeoutMs,
    metadataWaitMs: table.upstream === null ? metadataWaitMs : 0,
    replicationCheckIntervalMs,
    tls: input.tls ?? {},
    pausesWhenBusy: input.pausesWhenBusy ?? false,
    plugins: resolvePluginOption(input.plugins, table.threads),
    users: new UserTable(secrets.client),
    secrets,
    slowLog: resolveSlowLog(input.slowLog ?? {}),
    limits: resolveLimits(input.limits ?? {}, table.queryBufferBytesMax),
    sockets: input.sockets ?? (table.threads > 1 ? 'raw-handle' : 'shared-buffer'),
    logger,
    clock,
    onShutdown: input.onShutdown ?? null,
  };
}

function resolveSlowLog(input: Partial<SlowLogSettings>): SlowLogSettings {
  const { slowerThanUs = 50_000, entriesMax = 1024, sampleRate = 1000 } = input;
  checkInteger('slowLog.sampleRate', sampleRate, 0);
  checkInteger('slowLog.entriesMax', entriesMax, 0);
  checkInteger('slowLog.slowerThanUs', slowerThanUs, Number.MIN_SAFE_INTEGER);
  return { slowerThanUs, entriesMax, sampleRate };
}

/** The heap memory that one argument can take while a command is split, prefixed or queued. */
const BYTES_PER_ARGUMENT = 256;

function resolveLimits(input: Partial<RespLimits>, queryBufferBytesMax: number): RespLimits {
  const given = Object.entries(input).filter(([, value]) => value !== undefined);
  for (const [name, value] of given) checkInteger(`limits.${name}`, value, 1);
  const fitting = Math.min(
    Math.floor(queryBufferBytesMax / BYTES_PER_ARGUMENT),
    PASS_THROUGH_LIMITS.arrayLengthMax,
  );
  const arrayLengthMax = Math.max(DEFAULT_RESP_LIMITS.arrayLengthMax, fitting);
  return { ...DEFAULT_RESP_LIMITS, arrayLengthMax, ...Object.fromEntries(given) };
}

function resolveDatabases(table: TableOptions): DatabaseOptions {
  const databases = table.databases ?? (table.standaloneAddress === null ? 1 : DEFAULT_DATABASES);
  // The default does not depend on whether `databases` is set, because a change would hide a database's keys.
  const length = Math.min(databases, DEFAULT_DATABASES) - 1;
  const databasesInOneSlot =
    table.databasesInOneSlot ?? Array.from({ length }, (_, i) => i + 1).join(',');
  const options = { databases, databasesInOneSlot };
  const isValid = (index: number): boolean => Number.isInteger(index) && isDatabase(index, options);
  if (parseDatabaseList(databasesInOneSlot).every((index) => index > 0 && isValid(index)))
    return options;
  throw invalid('databasesInOneSlot', `expected numbers from 1 to ${databases - 1}, such as 1,2`);
}

/** Lists the configured limits by setting name, for INFO. */
export function listLimits(options: ProxyOptions): readonly (readonly [string, number])[] {
  return Object.entries(PROXY_OPTIONS).flatMap(([name, entry]) => {
    const value = options[entry.option];
    return 'isLimit' in entry && typeof value === 'number' ? [[name, value] as const] : [];
  });
}

function resolveTableOptions(input: ProxySettingOptions): TableOptions {
  const options: object = Object.fromEntries(
    Object.values(PROXY_OPTIONS).map((entry) => [
      entry.option,
      validateValue(entry, input[entry.option] ?? entry.default),
    ]),
  );
  assert(hasAllOptions(options));
  return options;
}

/** Checks only that the keys exist: `validateValue` has already validated the values. */
function hasAllOptions(options: object): options is TableOptions {
  return Object.values(PROXY_OPTIONS).every(({ option }) => option in options);
}

function validateValue({ option, type, min, max, values }: Entry, value: unknown): unknown {
  // The configuration file uses an empty string for an unset address.
  if (value === null || (type === 'address' && value === '')) return null;
  if (type === 'int') checkInteger(option, value, min, max);
  else if (values !== undefined && !values.some((allowed) => allowed === value)) {
    throw invalid(option, `expected '${values.join("' or '")}'`);
  } else if (type === 'address' && parseNodeAddress(value) === null) {
    throw invalid(option, `${JSON.stringify(value)} is not host:port`);
  } else if (typeof value !== (type === 'bool' ? 'boolean' : 'string')) {
    throw invalid(option, `expected a ${type === 'bool' ? 'boolean' : 'string'}`);
  }
  return value;
}

function checkInteger(name: string, value: unknown, min = 0, max = Infinity): void {
  if (!Number.isSafeInteger(value) || Number(value) < min) {
    throw invalid(name, `expected an integer of at least ${min}`);
  }
  if (Number(value) > max) throw invalid(name, `expected at most ${max}`);
}

function invalid(name: string, reason: string): ProxyError {
  return new ProxyError('INVALID_OPTION', `${name}: ${reason}`);
}
