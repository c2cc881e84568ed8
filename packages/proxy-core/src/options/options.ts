// The options of `createProxyServer`, and their validated form, `ProxyOptions`. Those that are also settings of the
// command line are defined in option-table.ts.
import { type ClusterUser, type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { DEFAULT_RESP_LIMITS, PASS_THROUGH_LIMITS, type RespLimits } from '@undermoon/resp';
import {
  getOrCreate,
  listSettings,
  OptionValidator,
  type OptionInput,
  type OptionValues,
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
import type { StockPlugin } from '../plugins/api/stock-plugin.ts';
import {
  isStockPlugin,
  resolveStockPlugins,
  type StockPluginSettings,
} from './stock-plugin-options.ts';
import { type PluginSource, resolvePluginOption } from '../plugins/load-plugins.ts';
import {
  checkControlPassword,
  checkUpstreamCredentials,
  findClientLogin,
  loadSecrets,
  type ProxySecrets,
} from './credentials.ts';
import {
  type LoginOptions,
  type ResolvedLoginOptions,
  resolveLoginOptions,
} from './login-options.ts';
import { checkNestedOptionNames } from './option-names.ts';
import { INTERNAL_LIMITS, PROXY_OPTIONS } from './option-table.ts';
import {
  resolveUpstream,
  type Upstream,
  type UpstreamCredentialsProvider,
  type UpstreamOption,
} from './upstream-option.ts';
import type { SocketKind } from '../sockets/transport.ts';
import { DEFAULT_DATABASES } from '../protocol/served-databases.ts';
import { loadUsers } from './acl-file.ts';

const SOCKET_KINDS: readonly SocketKind[] = ['raw-handle', 'shared-buffer', 'data-events'];

export const validator: OptionValidator<NodeAddress> = new OptionValidator(
  (message) => new ProxyError('INVALID_OPTION', message),
  parseNodeAddress,
);

type TableOptions = OptionValues<typeof PROXY_OPTIONS, NodeAddress>;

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
   * milliseconds. Ignored with `upstream`. Default: 0. The `undermoon-proxy` command uses `failure_timeout_ms`.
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
 * Options for `createProxyServer`. All are optional, and `undefined` means "not set", except for `upstream`.
 * An unknown name is an error.
 * @typeParam Data The type of the application data that a grant attaches to a client.
 */
export interface ProxyServerOptions<Data = unknown>
  extends OptionInput<typeof PROXY_OPTIONS>, ProxyRuntimeOptions, LoginOptions<Data> {
  /**
   * Slow log settings. `slowerThanUs` is the threshold from dispatch to reply in microseconds (default 50000;
   * negative disables the log). `entriesMax` is the log length (default 1024). One in `sampleRate` commands is
   * timed (default 1000).
   */
  slowLog?: Partial<SlowLogSettings> | undefined;
  /**
   * Existing servers to serve: one server, shards, a Redis Cluster or a Sentinel group. `address` then serves clients
   * without cluster support, and no broker or coordinator is involved. See docs/guides/upstream.md. Default: none.
   * An explicit `undefined` throws, because it usually comes from an environment variable that is not set.
   */
  upstream?: UpstreamOption | null;
  /**
   * Supplies a password that expires, such as an IAM token. It runs on the main thread, and open connections log in
   * again with each new password. If the first call fails, so does `listen`; later ones are retried. Default: none.
   */
  upstreamCredentials?: UpstreamCredentialsProvider | undefined;
  /**
   * Limits of the protocol parser. `arrayLengthMax` defaults to `queryBufferBytesMax / 256`, and at least 1,048,576.
   */
  limits?: Partial<RespLimits> | undefined;
  /**
   * Plugins, in the order in which their hooks run. A string or URL names a module whose default export is a plugin or
   * an array of plugins; paths and package names are resolved from the working directory. With more than one thread,
   * all must be modules, and each thread imports its own copy. Default: none.
   */
  plugins?: readonly (ProxyPlugin<NoInfer<Data>> | StockPlugin | string | URL)[] | undefined;
  /** Sends every command through the slow path, for tests that compare it with the fast path. @internal */
  forcesSlowPath?: boolean | undefined;
  /** Overrides limits, for tests. @internal */
  internalLimits?: Partial<typeof INTERNAL_LIMITS> | undefined;
}

/**
 * The options that are not in `PROXY_OPTIONS`, each with what `validator` requires of it: a type, a list of methods, or
 * 0 to check only the name.
 */
const OTHER_OPTIONS = {
  authenticate: 0,
  authenticateConcurrency: 0,
  authenticateTimeoutMs: 0,
  backendRetryDelayMs: 0,
  clock: ['now', 'monotonicMs', 'after'],
  forcesSlowPath: 0,
  internalLimits: 0,
  limits: 0,
  logger: 0,
  loopHoldTimeoutMs: 0,
  metadataWaitMs: 0,
  onShutdown: 'function',
  pausesWhenBusy: 'boolean',
  plugins: 0,
  prefixSegments: 0,
  replicationCheckIntervalMs: 0,
  slowLog: 0,
  sockets: 0,
  tls: 0,
  upstream: 0,
  upstreamCredentials: 0,
} as const;

type WithDefaults<T> = { readonly [K in keyof T]-?: Exclude<T[K], undefined> };

/** The options with every default filled in. */
export type ProxyOptions = Omit<TableOptions, 'backendConnNumLarge' | 'databases'> &
  Readonly<typeof INTERNAL_LIMITS> &
  WithDefaults<ProxyRuntimeOptions> &
  ResolvedLoginOptions & {
    /** One more than the highest database that clients can select. See `isServedDatabase`. */
    readonly databases: number;
    /** Set if no setting limits the databases of the upstream. `listen` then replaces `databases` with their number. */
    readonly servesAllDatabases: boolean;
    /** The number of databases of the Redis that the proxy stands in for. `Infinity` if it is unknown. */
    readonly redisDatabases: number;
    /** False if the `address` option is `null`. `address` is then only the name that the proxy gives itself. */
    readonly hasMainPort: boolean;
    readonly forcesSlowPath: boolean;
    /** The number of shared connections to each Redis server while pipelined requests are large. */
    readonly backendConnNumLarge: number;
    /** The users that `aclFile` had at startup. */
    readonly fileUsers: readonly ClusterUser[];
    /** The ACL users of this thread. */
    readonly users: UserTable;
    /** The current passwords. Use these instead of the password options, which do not reflect the password files. */
    readonly secrets: ProxySecrets;
    /** The existing servers to serve, or `null` if a broker or the embedding program manages the servers. */
    readonly upstream: Upstream | null;
    /** The callback that supplies expiring passwords for the upstream. Set only on the main thread. */
    readonly upstreamCredentials?: UpstreamCredentialsProvider | undefined;
    /**
     * This thread's copy of the latest result of `upstreamCredentials`, updated in place. `null` without that option.
     */
    readonly upstreamLogin: { username: string | null; password: string } | null;
    readonly slowLog: SlowLogSettings;
    readonly limits: RespLimits;
    /** The application's plugins, as objects or as modules to import. */
    readonly plugins: readonly PluginSource[];
    /** The settings of the built-in plugins: the read cache and the audit log. */
    readonly stockPlugins: StockPluginSettings;
  };

/**
 * Applies defaults and validates the options.
 * @throws ProxyError INVALID_OPTION, with the name of the option.
 */
export function resolveOptions<Data>(input: ProxyServerOptions<Data>): ProxyOptions {
  const values = validator.resolve(PROXY_OPTIONS, input, OTHER_OPTIONS);
  checkNestedOptionNames(input);
  const table = { ...values, upstream: resolveUpstream(input) };
  const { backendConnNum, backendConnNumLarge } = table;
  checkPorts(table);
  if (table.upstreamReadFrom !== 'master' && table.upstream === null) {
    throw invalid('upstreamReadFrom', 'requires upstream');
  }
  if (table.tlsAuthClientsUser !== 'off' && (input.tls?.authClients ?? 'no') === 'no') {
    throw invalid('tlsAuthClientsUser', 'requires tls_auth_clients "optional" or "yes"');
  }
  const logger = input.logger ?? silentLogger;
  const secrets = loadSecrets(table, logger);
  const clock = input.clock ?? systemClock;
  const logins = resolveLoginOptions(input, { threads: table.threads, clock, logger });
  checkControlPassword(input, secrets);
  const { upstreamCredentials } = input;
  if (upstreamCredentials) checkUpstreamCredentials(upstreamCredentials, table.upstream, secrets);
  const access = {
    ...table,
    ...logins,
    hasMainPort: input.address !== null,
    tls: input.tls ?? {},
    // A placeholder, which the first call of the callback fills in.
    upstreamLogin: upstreamCredentials ? { username: null, password: '' } : null,
  };
  const fileUsers = loadUsers(access, secrets, logger);
  if (input.sockets !== undefined && !SOCKET_KINDS.includes(input.sockets)) {
    throw invalid('sockets', `expected '${SOCKET_KINDS.join("' or '")}'`);
  }
  return {
    ...access,
    ...validator.resolveIntegers('internalLimits', INTERNAL_LIMITS, input.internalLimits),
    databases: resolveDatabases(table),
    servesAllDatabases: table.databases === null && table.upstream?.database === 0,
    redisDatabases: table.upstream === null ? DEFAULT_DATABASES : Infinity,
    forcesSlowPath: input.forcesSlowPath === true,
    backendConnNumLarge: backendConnNumLarge ?? 6 * backendConnNum,
    ...resolveTimings(input, table.upstream),
    pausesWhenBusy: input.pausesWhenBusy ?? false,
    ...resolvePlugins(input, table),
    users: new UserTable(findClientLogin(access, secrets), fileUsers),
    fileUsers,
    secrets,
    upstreamCredentials,
    slowLog: resolveSlowLog(input.slowLog ?? {}),
    limits: resolveLimits(input.limits ?? {}, table.queryBufferBytesMax),
    sockets: input.sockets ?? (table.threads > 1 ? 'raw-handle' : 'shared-buffer'),
    logger,
    clock,
    onShutdown: input.onShutdown ?? null,
  };
}

function resolveTimings(input: ProxyRuntimeOptions, upstream: Upstream | null) {
  const {
    backendRetryDelayMs = 100,
    loopHoldTimeoutMs = 1000,
    metadataWaitMs = 0,
    replicationCheckIntervalMs = 1000,
  } = input;
  validator.checkInteger('backendRetryDelayMs', backendRetryDelayMs, 0);
  validator.checkInteger('metadataWaitMs', metadataWaitMs, 0);
  validator.checkInteger('loopHoldTimeoutMs', loopHoldTimeoutMs, 1);
  validator.checkInteger('replicationCheckIntervalMs', replicationCheckIntervalMs, 1);
  return {
    backendRetryDelayMs,
    loopHoldTimeoutMs,
    metadataWaitMs: upstream === null ? metadataWaitMs : 0,
    replicationCheckIntervalMs,
  };
}

function resolvePlugins(
  { plugins }: { readonly plugins?: unknown },
  { threads }: { readonly threads: number },
): Pick<ProxyOptions, 'plugins' | 'stockPlugins'> {
  const others = Array.isArray(plugins) ? plugins.filter((each) => !isStockPlugin(each)) : plugins;
  return {
    plugins: resolvePluginOption(others, threads),
    stockPlugins: resolveStockPlugins(plugins, threads),
  };
}

function resolveSlowLog(input: Partial<SlowLogSettings>): SlowLogSettings {
  const { slowerThanUs = 50_000, entriesMax = 1024, sampleRate = 1000 } = input;
  validator.checkInteger('slowLog.sampleRate', sampleRate, 0);
  validator.checkInteger('slowLog.entriesMax', entriesMax, 0);
  validator.checkInteger('slowLog.slowerThanUs', slowerThanUs, Number.MIN_SAFE_INTEGER);
  return { slowerThanUs, entriesMax, sampleRate };
}

/** The heap memory that one argument can take while a command is split, prefixed or queued. */
const BYTES_PER_ARGUMENT = 256;

/** Returns the parser's limits. By default, a command may have as many arguments as fit into `queryBufferBytesMax`. */
function resolveLimits(input: Partial<RespLimits>, queryBufferBytesMax: number): RespLimits {
  const fitting = Math.min(
    Math.floor(queryBufferBytesMax / BYTES_PER_ARGUMENT),
    PASS_THROUGH_LIMITS.arrayLengthMax,
  );
  const arrayLengthMax = Math.max(DEFAULT_RESP_LIMITS.arrayLengthMax, fitting);
  return validator.resolveIntegers('limits', { ...DEFAULT_RESP_LIMITS, arrayLengthMax }, input, 1);
}

/**
 * Returns one more than the highest database that clients can select. Cluster clients have only database 0, and an
 * upstream URL with another database limits the proxy to that one.
 */
function resolveDatabases({
  databases,
  standaloneAddress,
  upstream,
}: TableOptions & { readonly upstream: Upstream | null }): number {
  if (upstream === null) return databases ?? (standaloneAddress === null ? 1 : DEFAULT_DATABASES);
  if (upstream.database === 0) return databases ?? DEFAULT_DATABASES;
  if (databases === null) return upstream.database + 1;
  throw invalid(
    'databases',
    `the upstream URL limits the proxy to database ${upstream.database}; remove this setting or the database in the URL`,
  );
}

const LIMIT_SETTINGS = listSettings(PROXY_OPTIONS).filter(({ entry }) => 'isLimit' in entry);
const LISTED_LIMITS = new WeakMap<ProxyOptions, ReturnType<typeof listLimits>>();

/** Lists the configured limits by setting name, for INFO. The same options give the same list. */
export function listLimits(options: ProxyOptions): readonly (readonly [string, number])[] {
  return getOrCreate(LISTED_LIMITS, options, () =>
    LIMIT_SETTINGS.flatMap(({ setting, option }) => {
      const value = options[option];
      return typeof value === 'number' ? [[setting, value] as const] : [];
    }),
  );
}

function invalid(name: string, reason: string): ProxyError {
  return new ProxyError('INVALID_OPTION', `${name}: ${reason}`);
}

/** Each of these options needs the second one. */
const REQUIRED_ADDRESSES = [
  ['announceReplicaAddress', 'replicaAddress'],
  ['announceSentinelAddress', 'sentinelAddress'],
  ['sentinelAddress', 'standaloneAddress'],
  ['announceReaderAddress', 'readerAddress'],
  ['announceSingleNodeAddress', 'singleNodeAddress'],
  ['singleNodeAddress', 'announceSingleNodeAddress'],
  ['singleNodeAddress', 'standaloneAddress'],
] as const;

/** Checks that each optional address has the port that it depends on. */
function checkPorts(table: TableOptions & { readonly upstream: Upstream | null }): void {
  for (const [name, other] of REQUIRED_ADDRESSES)
    if (table[name] !== null && table[other] === null) throw invalid(name, `requires ${other}`);
  const hasStandaloneClients = table.standaloneAddress !== null || table.upstream !== null;
  if (table.announceStandaloneAddress !== null && !hasStandaloneClients) {
    throw invalid('announceStandaloneAddress', 'requires standaloneAddress or upstream');
  }
  if (table.readerAddress !== null && !hasStandaloneClients) {
    throw invalid('readerAddress', 'requires standaloneAddress or upstream');
  }
}
