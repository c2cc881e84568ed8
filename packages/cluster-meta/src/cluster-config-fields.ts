import { ok, err, type Outcome } from '@undermoon/runtime';
import {
  DEFAULT_CLUSTER_CONFIG,
  type ClusterConfig,
  type MigrationConfig,
} from './cluster-config.ts';
import { quote } from './quote.ts';
import {
  EXPECTED_VALUE,
  findLockReason,
  findRedisSettingName,
  formatLockedSettings,
  isRedisSettingValue,
  REDIS_FIELD_PREFIX,
  REDIS_UNSET_FIELD,
} from './redis-settings.ts';

/** A flat field of a cluster's configuration, as UMCTL and the broker's HTTP API name it. */
export type ClusterConfigFieldName =
  | 'compression_strategy'
  | 'migration_max_migration_time'
  | 'migration_max_blocking_time'
  | 'migration_scan_interval'
  | 'migration_scan_count'
  | 'split_commands'
  | 'durability'
  | 'failover_max_loss'
  | 'migration_bytes_per_second'
  | 'migration_fixed_bytes_per_second'
  | 'migration_paused'
  | 'redis_locked'
  | `redis.${string}`;

/** Describes one configuration field for both the flat and the JSON encoding. */
export interface ConfigField {
  readonly name: ClusterConfigFieldName;
  /** The accepted values, phrased to follow "not" in an error message. */
  readonly expected: string;
  readonly getValue: (config: ClusterConfig) => string | number | boolean;
  /** Returns a copy of the configuration with this field set, or `null` if the value is invalid. */
  readonly withValue: (config: ClusterConfig, value: unknown) => ClusterConfig | null;
}

interface Domain<T> {
  readonly expected: string;
  readonly parse: (value: unknown) => T | null;
}

const BOOLEAN: Domain<boolean> = {
  expected: 'one of true, false',
  parse: (value) => (typeof value === 'boolean' ? value : null),
};

/** The only non-numeric field in undermoon 0.6.2. */
export const STRATEGY_FIELD: ConfigField = field(
  'compression_strategy',
  'compressionStrategy',
  oneOf(['disabled', 'set_get_only', 'allow_all']),
);

/** The numeric fields of `migration_config` in JSON, in the order used by both encodings. */
export const MIGRATION_FIELDS: readonly ConfigField[] = [
  migrationField('migration_max_migration_time', 'maxMigrationTime', 0),
  migrationField('migration_max_blocking_time', 'maxBlockingTime', 0),
  migrationField('migration_scan_interval', 'scanInterval', 0),
  migrationField('migration_scan_count', 'scanCount', 1),
];

/** Locking a parameter also removes its stored value. */
const LOCKED_FIELD: ConfigField = {
  name: 'redis_locked',
  expected: 'at most 4096 characters of parameter names separated by spaces',
  getValue: ({ redisLocked }) => redisLocked ?? '',
  withValue: ({ redisLocked: _previous, ...config }, value) => {
    if (typeof value !== 'string' || !/^[\w .-]{0,4096}$/.test(value)) return null;
    const redisLocked = formatLockedSettings(value.split(' ').filter((name) => name !== ''));
    if (redisLocked === '') return config;
    const kept = Object.entries(config.redis ?? {}).filter(
      ([name]) => findLockReason(redisLocked, name) === null,
    );
    return withRedisSettings({ ...config, redisLocked }, kept);
  },
};

/** Fields added after undermoon 0.6.2. They are encoded only if they differ from their defaults. */
export const ADDED_FIELDS: readonly ConfigField[] = [
  field('split_commands', 'splitCommands', BOOLEAN),
  field('durability', 'durability', oneOf(['async', 'replicated', 'replicated_strict'])),
  field('failover_max_loss', 'failoverMaxLoss', integerFrom(0)),
  field('migration_bytes_per_second', 'migrationBytesPerSecond', integerFrom(0)),
  field('migration_fixed_bytes_per_second', 'migrationFixedBytesPerSecond', integerFrom(0)),
  field('migration_paused', 'isMigrationPaused', BOOLEAN),
  LOCKED_FIELD,
];

/** Returns the added fields that have a non-default value. */
export function listNonDefaultAddedFields(config: ClusterConfig): readonly ConfigField[] {
  return ADDED_FIELDS.filter(
    ({ getValue }) => getValue(config) !== getValue(DEFAULT_CLUSTER_CONFIG),
  );
}

/** The flat fields with their values as text, always in the same order. */
export function clusterConfigFields(
  config: ClusterConfig,
): readonly (readonly [field: ClusterConfigFieldName, value: string])[] {
  const fields = [STRATEGY_FIELD, ...MIGRATION_FIELDS, ...listNonDefaultAddedFields(config)];
  return [
    ...fields.map(({ name, getValue }) => [name, String(getValue(config))] as const),
    ...Object.entries(config.redis ?? {}).map(
      ([name, value]) => [`${REDIS_FIELD_PREFIX}${name}`, value] as const,
    ),
  ];
}

/**
 * Returns a copy of the configuration with one field changed. Names, enum values and booleans are case-insensitive.
 * Numbers are decimal and at most `Number.MAX_SAFE_INTEGER`; the scan count must not be 0. Fails with
 * `FIELD_NOT_FOUND`, `INVALID_VALUE` or `LOCKED`. See `REDIS_FIELD_PREFIX` and `REDIS_UNSET_FIELD` for Redis settings.
 */
export function applyConfigField(
  config: ClusterConfig,
  name: string,
  value: string,
): Outcome<ClusterConfig, 'FIELD_NOT_FOUND' | 'INVALID_VALUE' | 'LOCKED'> {
  if (name.toLowerCase() === REDIS_UNSET_FIELD) return unsetRedisSettings(config, value.split(' '));
  if (name.toLowerCase().startsWith(REDIS_FIELD_PREFIX)) {
    return applyRedisSetting(config, name.slice(REDIS_FIELD_PREFIX.length), value);
  }
  const found = findField(name);
  if (found === undefined) {
    return err('FIELD_NOT_FOUND', `${quote(name)}: no such configuration field`);
  }
  const changed = found.withValue(config, parseValue(value));
  return changed === null
    ? err('INVALID_VALUE', `${found.name} ${quote(value)}: not ${found.expected}`)
    : ok(changed);
}

/** Returns a copy of the configuration with one Redis setting changed. */
export function applyRedisSetting(
  config: ClusterConfig,
  name: string,
  value: unknown,
): Outcome<ClusterConfig, 'FIELD_NOT_FOUND' | 'INVALID_VALUE' | 'LOCKED'> {
  const lockReason = findLockReason(config.redisLocked, name);
  if (lockReason !== null) return err('LOCKED', lockReason);
  const canonical = findRedisSettingName(name);
  if (canonical === null) {
    return err('FIELD_NOT_FOUND', `${quote(name)}: not a Redis setting that a cluster can store`);
  }
  if (!isRedisSettingValue(value))
    return err('INVALID_VALUE', `${canonical}: not ${EXPECTED_VALUE}`);
  return ok(withRedisSettings(config, Object.entries({ ...config.redis, [canonical]: value })));
}

function unsetRedisSettings(
  config: ClusterConfig,
  names: readonly string[],
): Outcome<ClusterConfig, 'INVALID_VALUE'> {
  const removed = new Set(names.map(findRedisSettingName));
  if (removed.has(null)) {
    return err('INVALID_VALUE', `${REDIS_UNSET_FIELD}: not a list of Redis settings`);
  }
  const kept = Object.entries(config.redis ?? {}).filter(([name]) => !removed.has(name));
  return ok(withRedisSettings(config, kept));
}

/** Sorts the settings, so that equal configurations have equal encodings. */
function withRedisSettings(
  { redis: _redis, ...config }: ClusterConfig,
  settings: readonly (readonly [string, string])[],
): ClusterConfig {
  if (settings.length === 0) return config;
  const sorted = settings.toSorted(([one], [other]) => (one < other ? -1 : 1));
  return { ...config, redis: Object.fromEntries(sorted) };
}

/** Returns the configuration with one field reset to its default. Unknown names are ignored. */
export function resetConfigField(config: ClusterConfig, name: string): ClusterConfig {
  const found = findField(name);
  return found?.withValue(config, found.getValue(DEFAULT_CLUSTER_CONFIG)) ?? config;
}

function findField(name: string): ConfigField | undefined {
  const word = name.toLowerCase();
  return [STRATEGY_FIELD, ...MIGRATION_FIELDS, ...ADDED_FIELDS].find(
    (candidate) => candidate.name === word,
  );
}

function parseValue(text: string): string | number | boolean {
  if (/^\d{1,16}$/.test(text)) return Number(text);
  const word = text.toLowerCase();
  return word === 'true' || word === 'false' ? word === 'true' : text;
}

function field<K extends Exclude<keyof ClusterConfig, 'migration' | 'redis' | 'redisLocked'>>(
  name: ClusterConfigFieldName,
  key: K,
  { expected, parse }: Domain<ClusterConfig[K]>,
): ConfigField {
  return {
    name,
    expected,
    getValue: (config) => config[key],
    withValue: (config, value) => {
      const parsed = parse(value);
      return parsed === null ? null : { ...config, [key]: parsed };
    },
  };
}

function migrationField(
  name: ClusterConfigFieldName,
  key: keyof MigrationConfig,
  min: number,
): ConfigField {
  const { expected, parse } = integerFrom(min);
  return {
    name,
    expected,
    getValue: ({ migration }) => migration[key],
    withValue: (config, value) => {
      const parsed = parse(value);
      return parsed === null
        ? null
        : { ...config, migration: { ...config.migration, [key]: parsed } };
    },
  };
}

function oneOf<W extends string>(choices: readonly W[]): Domain<W> {
  return {
    expected: `one of ${choices.join(', ')}`,
    parse: (value) =>
      typeof value === 'string'
        ? (choices.find((word) => word === value.toLowerCase()) ?? null)
        : null,
  };
}

function integerFrom(min: number): Domain<number> {
  return {
    expected: `an integer from ${min} to ${Number.MAX_SAFE_INTEGER}`,
    parse: (value) =>
      typeof value === 'number' && Number.isSafeInteger(value) && value >= min ? value : null,
  };
}
