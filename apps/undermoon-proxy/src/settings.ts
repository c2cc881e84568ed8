import { PROXY_OPTIONS, STOCK_PLUGIN_LIMITS } from '@undermoon/proxy-core';
import {
  listTlsRequirements,
  type ProgramWithRules,
  type SettingRequirement,
  type ValuesOf,
  type SettingsOf,
  TLS_SETTINGS,
  toSettings,
} from '@undermoon/settings';

import { findLoginInUrl } from './upstream-settings.ts';

/**
 * Settings that do not map directly to a library option. Those inherited from undermoon 0.6 keep their names, units
 * and defaults.
 */
const OWN_SETTINGS = {
  upstream: {
    type: 'string',
    group: 'Upstream',
    default: null,
    unset: 'none; a coordinator assigns the servers',
    secret: true,
    isEmptyAllowed: false,
    doc: 'URLs of existing servers to serve without a broker, separated by commas: one server, shards, or nodes of a Redis Cluster. Each is `host:port`, `redis://[[user]:password@]host[:port][/database]`, or `rediss://` for TLS. It can also be given as an argument.',
  },
  upstream_sentinel_name: {
    type: 'string',
    group: 'Upstream',
    default: null,
    unset: 'no Sentinel',
    isEmptyAllowed: false,
    doc: 'Name of a master that Sentinel monitors. `upstream` then lists Sentinels, and `backend_username` and `backend_password` are the login for the servers.',
  },
  console: {
    type: 'bool',
    group: 'Upstream',
    default: false,
    doc: 'Serves a web console with traffic, hot keys and slow commands.',
  },
  console_address: {
    type: 'address',
    group: 'Upstream',
    default: '127.0.0.1:8299',
    isListener: true,
    doc: 'HTTP address of the console.',
  },
  console_token: {
    type: 'string',
    group: 'Upstream',
    default: null,
    unset: 'no login',
    secret: true,
    hasFlag: false,
    isEmptyAllowed: false,
    doc: 'Token for the console, of at least 16 characters. Required beyond loopback, and if clients must log in.',
  },
  console_token_file: {
    type: 'string',
    group: 'Upstream',
    default: null,
    unset: '`console_token`',
    isEmptyAllowed: false,
    doc: 'File with console tokens, one per line.',
  },
  plugin: {
    type: 'list',
    item: 'module',
    group: 'Plugins',
    default: [],
    doc: 'Plugin modules to load, in order: paths such as `./audit.js`, or package names. Both are resolved from the working directory. The flag can be repeated.',
  },
  cache_keys: {
    type: 'list',
    item: 'key',
    group: 'Plugins',
    default: [],
    doc: 'Keys whose reads the proxy caches: names, or prefixes such as `user:*`.',
  },
  cache_ttl_ms: {
    type: 'int',
    group: 'Plugins',
    ...STOCK_PLUGIN_LIMITS.cacheTtlMs,
    unit: 'milliseconds',
    doc: 'How long a cached reply is used.',
  },
  cache_bytes_max: {
    type: 'int',
    group: 'Plugins',
    ...STOCK_PLUGIN_LIMITS.bytesMax.cache,
    unit: 'bytes',
    doc: 'Memory for cached replies.',
  },
  audit_log_path: {
    type: 'string',
    group: 'Plugins',
    default: null,
    unset: 'no audit log',
    isEmptyAllowed: false,
    doc: 'File for the audit log, or `-` for stdout.',
  },
  audit_log_match: {
    type: 'list',
    item: 'command',
    group: 'Plugins',
    default: [],
    doc: 'Limits the audit log to logins, denials and these commands or categories, such as `@write`.',
  },
  audit_log_args: {
    type: 'bool',
    group: 'Plugins',
    default: false,
    doc: 'Adds arguments, and thus values, to the audit log.',
  },
  audit_log_bytes_max: {
    type: 'int',
    group: 'Plugins',
    ...STOCK_PLUGIN_LIMITS.bytesMax['audit-log'],
    unit: 'bytes',
    doc: 'Memory for records that wait for the disk.',
  },
  backend_batch_strategy: {
    type: 'enum',
    group: 'Redis servers',
    default: 'dynamic',
    values: ['disabled', 'fixed', 'dynamic'],
    doc: 'Batching of commands sent to Redis. `disabled`: flush as soon as all pending input has been read. `dynamic`: also wait up to 0.1 ms when many clients send unpipelined commands, which increases throughput. `fixed` is an alias of `dynamic`.',
  },
  backend_flush_size: {
    type: 'int',
    group: 'Redis servers',
    default: 1024,
    min: 1,
    unit: 'bytes',
    withoutEffect: true,
    doc: 'Batch size that triggered a flush in undermoon 0.6.',
  },
  backend_low_flush_interval: {
    type: 'int',
    group: 'Redis servers',
    default: 200_000,
    min: 1,
    unit: 'nanoseconds',
    withoutEffect: true,
    doc: 'Lower flush interval for batches in undermoon 0.6.',
  },
  backend_high_flush_interval: {
    type: 'int',
    group: 'Redis servers',
    default: 600_000,
    min: 1,
    unit: 'nanoseconds',
    withoutEffect: true,
    doc: 'Upper flush interval for batches in undermoon 0.6.',
  },
  max_redirections: {
    type: 'int',
    group: 'Redirection',
    default: 0,
    min: 0,
    unit: 'hops',
    withoutEffect: true,
    doc: 'Maximum number of redirections per command in undermoon 0.6. Commands are now sent directly to the slot owner.',
  },
  cluster_nodes_version: {
    type: 'enum',
    group: 'Redirection',
    default: 'v2',
    values: ['v1', 'v2'],
    withoutEffect: true,
    doc: 'Output format of `CLUSTER NODES` in undermoon 0.6. The Redis format is now always used.',
  },
  slowlog_len: {
    type: 'int',
    group: 'Slow log',
    default: 1024,
    min: 1,
    max: 1_000_000,
    unit: 'entries',
    doc: 'Maximum number of slow log entries.',
  },
  slowlog_log_slower_than: {
    type: 'int',
    group: 'Slow log',
    default: 50_000,
    unit: 'microseconds',
    doc: 'Minimum duration of a command for the slow log. A negative value disables the log; 0 times and logs every command.',
  },
  slowlog_sample_rate: {
    type: 'int',
    group: 'Slow log',
    default: 1000,
    min: 0,
    unit: 'commands',
    doc: 'Slow log sampling rate: one in this many commands is timed. 0 is treated as 1.',
  },
} as const;

/** The proxy's settings. */
export const PROXY_SETTINGS: SettingsOf<typeof PROXY_OPTIONS> &
  typeof TLS_SETTINGS &
  typeof OWN_SETTINGS = {
  ...toSettings(PROXY_OPTIONS),
  ...TLS_SETTINGS,
  ...OWN_SETTINGS,
};

type Values = ValuesOf<typeof PROXY_SETTINGS>;

function isTlsUrl(url: string | null): boolean {
  return /^\s*(?:redis|valkey)s:/i.test(url ?? '');
}

const REQUIREMENTS: readonly SettingRequirement<typeof PROXY_SETTINGS>[] = [
  {
    names: ['upstream_sentinel_name'],
    isMet: (values) => values.upstream !== null,
    otherwise: 'without upstream, the URLs of the Sentinels',
    isError: true,
  },
  {
    names: ['upstream_script_users', 'upstream_split_writes'],
    isMet: (values) => values.upstream !== null,
    otherwise: 'without upstream',
  },
  {
    names: ['upstream_hold_ms'],
    isMet: (values) => values.upstream_sentinel_name !== null,
    otherwise: 'without upstream_sentinel_name',
  },
  {
    names: ['control_connections_max'],
    isMet: (values) => values.upstream === null,
    otherwise: 'with upstream',
  },
  {
    names: ['sentinel_password', 'sentinel_password_file'],
    isMet: (values) => values.sentinel_address !== null,
    otherwise: 'without sentinel_address',
  },
  {
    names: ['split_transactions'],
    isMet: (values) =>
      (values.standalone_address ?? values.upstream) !== null || values.active_redirection,
    otherwise: 'without standalone_address, active_redirection or upstream',
  },
  {
    names: ['backend_username', 'backend_password', 'backend_password_file'],
    isMet: (values) => findLoginInUrl(values) === null,
    otherwise: 'while the URL in upstream has a login',
  },
  {
    names: ['backend_username'],
    isMet: (values) => (values.backend_password ?? values.backend_password_file) !== null,
    otherwise: 'without backend_password',
  },
  {
    names: ['output_soft_ms'],
    isMet: (values) => values.output_soft_bytes > 0,
    otherwise: 'while output_soft_bytes is 0',
  },
  {
    names: ['slowlog_sample_rate'],
    isMet: (values) => values.slowlog_log_slower_than > 0,
    otherwise: 'unless slowlog_log_slower_than is above 0',
  },
  {
    names: ['slowlog_len'],
    isMet: (values) => values.slowlog_log_slower_than >= 0,
    otherwise: 'while slowlog_log_slower_than is negative',
  },
  {
    names: ['console_address', 'console_token', 'console_token_file'],
    isMet: (values) => values.console,
    otherwise: 'without console',
  },
  {
    names: ['console_token'],
    isMet: (values) => values.console_token_file === null,
    otherwise: 'with console_token_file',
  },
  {
    names: ['cache_ttl_ms', 'cache_bytes_max'],
    isMet: (values) => values.cache_keys.length > 0,
    otherwise: 'without cache_keys',
  },
  {
    names: ['audit_log_match', 'audit_log_args', 'audit_log_bytes_max'],
    isMet: (values) => values.audit_log_path !== null,
    otherwise: 'without audit_log_path',
  },
  ...listTlsRequirements((values: Values) => values.backend_tls || isTlsUrl(values.upstream)),
];

/** The definition of the `undermoon-proxy` command. */
export const PROXY_PROGRAM: ProgramWithRules<typeof PROXY_SETTINGS> = {
  name: 'undermoon-proxy',
  summary: 'Serves local Redis servers as part of a cluster, or existing servers as one.',
  fileName: 'proxy.toml',
  settings: PROXY_SETTINGS,
  requirements: REQUIREMENTS,
  argument: {
    key: 'upstream',
    usage: 'host:port | URL',
    pattern: /:\/\/|:\d+(?:\/\d*)?$|^(?:localhost|\d+(?:\.\d+){3})$/,
  },
  obsolete: [
    'auto_select_cluster',
    'session_channel_size',
    'backend_channel_size',
    'session_batch_min_time',
    'session_batch_max_time',
    'backend_batch_min_time',
    'backend_batch_max_time',
  ],
  examples: [
    'undermoon-proxy 127.0.0.1:6379 --console',
    'undermoon-proxy --address 127.0.0.1:6001 --standalone-address 127.0.0.1:6380',
    'undermoon-proxy proxy.toml',
  ],
  commonSettings: {
    address: 'Address to listen on.',
    upstream: 'URLs of existing servers to serve without a broker.',
    console: 'Show their traffic, hot keys and slow commands in the browser.',
    plugin: 'Plugin modules to load, in order.',
    standalone_address: 'Additional address for clients without cluster support.',
    announce_address: 'Address at which clients and other proxies reach this proxy.',
    password_file: 'File with the password that clients must send.',
    control_password_file: 'File with the password for coordinators and other proxies.',
    backend_password_file: 'File with the password of the Redis servers.',
    tls_cert_file: 'Certificate (PEM). Enables TLS.',
    tls_key_file: 'Private key (PEM) of the certificate.',
    thread_number: 'Number of event loop threads.',
  },
  describeNextStep: (
    address,
  ) => `This proxy has no Redis server yet, so clients cannot read or write keys. Next, do one of these:

  Put it in front of an existing Redis server or cluster:
    undermoon-proxy 127.0.0.1:6379 --console
  Try a complete cluster on this machine:
    undermoon up
  Register it and its Redis servers with a running broker:
    undermoon proxy add ${address} --redis <host:port>,<host:port>`,
};
