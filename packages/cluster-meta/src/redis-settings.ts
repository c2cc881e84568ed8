// The Redis server parameters that a cluster can store. See docs/operations/redis-settings.md.
import type { Outcome } from '@undermoon/runtime';
import {
  parseClientMemoryLimit,
  parseOutputLimits,
  parseRequestLimit,
  splitOutputLimits,
} from './client-limits.ts';

/** Redis server parameters of a cluster, by canonical name. Values are text, as `CONFIG SET` takes it. */
export type RedisSettings = Readonly<Record<string, string>>;

/** The stored parameters that proxies apply to themselves. All are integers. Shared ones also go to the servers. */
const PROXY_SETTINGS = new Map<string, { min: number; max?: number; isShared?: true }>([
  ['acllog-max-len', { min: 0 }],
  ['backend_timeout', { min: 1 }],
  ['latency-monitor-threshold', { min: 0, isShared: true }],
  ['maxclients', { min: 1, max: 0xff_ff_ff_ff }],
  ['slowlog-log-slower-than', { min: -1, isShared: true }],
  ['slowlog-max-len', { min: 0, isShared: true }],
  ['slowlog_sample_rate', { min: 0 }],
  ['timeout', { min: 0, max: 0x7f_ff_ff_ff }],
]);

/** Only the `replica` class of this parameter belongs to the servers. The proxies limit the output to clients. */
export const OUTPUT_LIMIT_SETTING = 'client-output-buffer-limit';

const BULK_BYTES_MAX = 2 ** 29;

/** The limits on clients, with their parsers. Proxies enforce them, because a server sees only shared connections. */
const CLIENT_LIMITS = new Map<string, (text: string) => Outcome<unknown, 'INVALID_VALUE'>>([
  [OUTPUT_LIMIT_SETTING, parseOutputLimits],
  ['client-query-buffer-limit', parseRequestLimit],
  ['maxmemory-clients', parseClientMemoryLimit],
  ['proto-max-bulk-len', (text) => parseRequestLimit(text, BULK_BYTES_MAX)],
]);

/**
 * The Redis parameters that a cluster can store.
 *
 * This allow list omits credentials, files, networking and replication, and also the parameters that decide whether
 * a restarted server has its data: enabling `appendonly` after a start without it would overwrite the old AOF.
 */
export const REDIS_SETTING_NAMES: readonly string[] = `
  active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us active-defrag-ignore-bytes
  active-defrag-max-scan-fields active-defrag-threshold-lower active-defrag-threshold-upper
  active-expire-effort activedefrag activerehashing dynamic-hz hz jemalloc-bg-thread
  aof-rewrite-incremental-fsync aof-timestamp-enabled aof-use-rdb-preamble
  auto-aof-rewrite-min-size auto-aof-rewrite-percentage
  rdb-save-incremental-fsync rdbcompression sanitize-dump-payload save stop-writes-on-bgsave-error
  busy-reply-threshold locale-collate loglevel notify-keyspace-events tracking-table-max-keys
  latency-tracking latency-tracking-info-percentiles
  hash-max-listpack-entries hash-max-listpack-value hll-sparse-max-bytes list-compress-depth list-max-listpack-size
  set-max-intset-entries set-max-listpack-entries set-max-listpack-value
  stream-node-max-bytes stream-node-max-entries zset-max-listpack-entries zset-max-listpack-value
  lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del lazyfree-lazy-user-del
  lazyfree-lazy-user-flush lfu-decay-time lfu-log-factor
  maxmemory maxmemory-eviction-tenacity maxmemory-policy maxmemory-samples
  repl-backlog-size replica-lazy-flush ${[...CLIENT_LIMITS.keys(), ...PROXY_SETTINGS.keys()].join(' ')}
`
  .trim()
  .split(/\s+/);

const CANONICAL_NAMES: ReadonlyMap<string, string> = new Map([
  ...REDIS_SETTING_NAMES.map((name) => [name.replaceAll('_', '-'), name] as const),
  ...REDIS_SETTING_NAMES.filter((name) => /^(?:hash|list|zset)-max-listpack/.test(name)).map(
    (name) => [name.replace('listpack', 'ziplist'), name] as const,
  ),
  ['lua-time-limit', 'busy-reply-threshold'],
  ['slave-lazy-flush', 'replica-lazy-flush'],
  ['clients-max', 'maxclients'],
  ['latency-monitor-threshold-ms', 'latency-monitor-threshold'],
  ['slowlog-len', 'slowlog-max-len'],
]);

/** Starts the name of a flat configuration field that holds a Redis setting, as in `redis.maxmemory`. */
export const REDIS_FIELD_PREFIX = 'redis.';

/** The flat configuration field that removes Redis settings. Its value is their names, separated by spaces. */
export const REDIS_UNSET_FIELD = 'redis_unset';

/** Returns the canonical name of a parameter that a cluster can store, or `null`. Resolves aliases and ignores case. */
export function findRedisSettingName(name: string): string | null {
  const canonical = CANONICAL_NAMES.get(name.toLowerCase().replaceAll('_', '-'));
  if (canonical === undefined) return null;
  // A proxy's own parameters are also spelled with underscores. Redis' are not.
  const isOwn = PROXY_SETTINGS.has(canonical) || canonical === 'maxmemory-clients';
  return isOwn || !name.includes('_') ? canonical : null;
}

/** Returns where a stored parameter takes effect, or `null` if a cluster cannot store it. */
export function findRedisSettingScope(name: string): 'servers' | 'proxies' | 'both' | null {
  const canonical = findRedisSettingName(name);
  if (canonical === null) return null;
  if (CLIENT_LIMITS.has(canonical)) return canonical === OUTPUT_LIMIT_SETTING ? 'both' : 'proxies';
  const setting = PROXY_SETTINGS.get(canonical);
  if (setting === undefined) return 'servers';
  return setting.isShared ? 'both' : 'proxies';
}

/** Returns the part of a valid value that the servers get, or `null` if they get none. */
export function findServerValue(name: string, value: string): string | null {
  if (findRedisSettingName(name) === OUTPUT_LIMIT_SETTING)
    return splitOutputLimits(value).get('replica') ?? null;
  return findRedisSettingScope(name) === 'proxies' ? null : value;
}

/** Returns the value to store when a valid one is set. As in Redis, the classes of clients that it omits keep theirs. */
export function mergeRedisSetting(name: string, stored: string | undefined, value: string): string {
  if (name !== OUTPUT_LIMIT_SETTING || stored === undefined) return value;
  return [...splitOutputLimits(`${stored} ${value}`).values()].join(' ');
}

/** Formats parameters, each `name` or `name=value`, as a value of `ClusterConfig.redisLocked`. */
export function formatLockedSettings(names: readonly string[]): string {
  const entries = names.map((entry) => entry.replace(/^[^=]+/, toCanonicalName));
  return [...new Set(entries)].toSorted().join(' ');
}

/** Explains why a parameter cannot be set, or returns `null` unless it is in `locked`, a `ClusterConfig.redisLocked`. */
export function findLockReason(locked: string | undefined, name: string): string | null {
  const canonical = toCanonicalName(name);
  if (locked?.split(' ').some((entry) => entry.split('=')[0] === canonical) !== true) return null;
  return `${canonical} is locked because the deployment sets it; on Kubernetes, change the spec of the Undermoon resource`;
}

const toCanonicalName = (name: string): string => findRedisSettingName(name) ?? name.toLowerCase();

/** Explains why a value cannot be stored, or returns `null`. Only a server can fully validate its own parameters. */
export function checkRedisSettingValue(name: string, value: unknown): string | null {
  if (typeof value !== 'string' || !/^[ -~]{0,256}$/.test(value))
    return 'not printable ASCII text of at most 256 characters';
  const canonical = toCanonicalName(name);
  const limit = CLIENT_LIMITS.get(canonical)?.(value);
  if (limit !== undefined) return limit.ok ? null : limit.message;
  const { min, max = Number.MAX_SAFE_INTEGER } = PROXY_SETTINGS.get(canonical) ?? {};
  if (min === undefined) return null;
  if (!/^(?:0|-?[1-9]\d*)$/.test(value)) return "argument couldn't be parsed into an integer";
  const isInRange = Number(value) >= min && Number(value) <= max;
  return isInRange ? null : `argument must be between ${min} and ${max} inclusive`;
}

/** A stored setting that is not in effect on a server. */
export interface RedisSettingProblem {
  /** The address of the Redis server. */
  readonly server: string;
  readonly name: string;
  /** `pending`: not applied yet. `rejected`: the server returned an error. `drift`: changed on the server since. */
  readonly kind: 'pending' | 'rejected' | 'drift';
  /** The stored value. */
  readonly value: string;
  /** The server's error for `rejected`, its current value for `drift`, and empty for `pending`. */
  readonly detail: string;
}

const INFO_PREFIX = 'redis_setting_problem';

/** Formats problems as fields of `INFO undermoon`. */
export function formatRedisSettingProblems(
  problems: readonly RedisSettingProblem[],
): (readonly [field: string, value: string])[] {
  return problems.map((problem, i) => [
    `${INFO_PREFIX}${i}`,
    new URLSearchParams({ ...problem }).toString().replaceAll('&', ','),
  ]);
}
