// The Redis server parameters that a cluster can store. See docs/operations/redis-settings.md.

/** Redis server parameters of a cluster, by canonical name. Values are text, as `CONFIG SET` takes it. */
export type RedisSettings = Readonly<Record<string, string>>;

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
  maxmemory maxmemory-clients maxmemory-eviction-tenacity maxmemory-policy maxmemory-samples
  repl-backlog-size replica-lazy-flush
`
  .trim()
  .split(/\s+/);

const CANONICAL_NAMES: ReadonlyMap<string, string> = new Map([
  ...REDIS_SETTING_NAMES.map((name) => [name, name] as const),
  ...REDIS_SETTING_NAMES.filter((name) => /^(?:hash|list|zset)-max-listpack/.test(name)).map(
    (name) => [name.replace('listpack', 'ziplist'), name] as const,
  ),
  ['lua-time-limit', 'busy-reply-threshold'],
  ['slave-lazy-flush', 'replica-lazy-flush'],
]);

/** Starts the name of a flat configuration field that holds a Redis setting, as in `redis.maxmemory`. */
export const REDIS_FIELD_PREFIX = 'redis.';

/** The flat configuration field that removes Redis settings. Its value is their names, separated by spaces. */
export const REDIS_UNSET_FIELD = 'redis_unset';

/** The values that `isRedisSettingValue` accepts, phrased to follow "not" in an error message. */
export const EXPECTED_VALUE = 'printable ASCII text of at most 256 characters';

/** Returns the canonical name of a parameter that a cluster can store, or `null`. Resolves aliases and ignores case. */
export function findRedisSettingName(name: string): string | null {
  return CANONICAL_NAMES.get(name.toLowerCase()) ?? null;
}

/** Formats parameter names as a value of `ClusterConfig.redisLocked`. */
export function formatLockedSettings(names: readonly string[]): string {
  return [...new Set(names.map(toCanonicalName))].toSorted().join(' ');
}

/** Explains why a parameter cannot be set, or returns `null` unless it is in `locked`, a `ClusterConfig.redisLocked`. */
export function findLockReason(locked: string | undefined, name: string): string | null {
  const canonical = toCanonicalName(name);
  if (locked?.split(' ').includes(canonical) !== true) return null;
  return `${canonical} is locked because the deployment sets it; on Kubernetes, change the spec of the Undermoon resource`;
}

const toCanonicalName = (name: string): string => findRedisSettingName(name) ?? name.toLowerCase();

/** Checks that a value can be stored: at most 256 printable ASCII characters. Only a server knows if it is valid. */
export function isRedisSettingValue(value: unknown): value is string {
  return typeof value === 'string' && /^[ -~]{0,256}$/.test(value);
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
