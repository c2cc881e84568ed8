import { ok, err, type Outcome } from '@undermoon/runtime';
import {
  DEFAULT_CLUSTER_CONFIG,
  type ClusterConfig,
  type MigrationConfig,
} from './cluster-config.ts';
import {
  formatPrefixChange,
  formatPrefixes,
  parsePrefixChange,
  parsePrefixes,
} from './key-prefixes.ts';
import { quote } from './quote.ts';
import {
  checkRedisSettingValue,
  findLockReason,
  findRedisSettingName,
  formatLockedSettings,
  mergeRedisSetting,
  REDIS_FIELD_PREFIX,
  REDIS_UNSET_FIELD,
} from './redis-settings.ts';
import { getLaggingLossSeconds } from './shard-sync.ts';

/** One setting of a cluster. Its encodings, its validation and all its user interfaces are derived from this. */
export interface ConfigField {
  /** The name in UMCTL, the broker's HTTP API, the CLI and the console. */
  readonly name: string;
  /** The meaning and the unit, in full sentences. */
  readonly doc: string;
  /** The accepted values, phrased to follow "not" or "expected" in an error message. */
  readonly expected: string;
  /** All accepted values as text, if there are few. */
  readonly choices?: readonly string[];
  /** The accepted values in the JSON encoding. */
  readonly jsonSchema: Readonly<Record<string, unknown>>;
  /** Only undermoon 0.6 proxies read it. */
  readonly isLegacy?: boolean;
  /** What sets it, if users do not set it directly. */
  readonly managedBy?: string;
  /** The broker accepts a change while slots are migrating. */
  readonly canChangeDuringMigration?: boolean;
  /** Explains how a change of this field endangers data or clients, or returns `null` if it does not. */
  readonly findRisk?: (before: ClusterConfig, after: ClusterConfig) => string | null;
  /** Returns the value of this field in a configuration. */
  readonly getValue: (config: ClusterConfig) => string | number | boolean;
  /** Returns a copy of the configuration with this field set, or `null` if the value is invalid. */
  readonly withValue: (config: ClusterConfig, value: unknown) => ClusterConfig | null;
}

interface Domain<T> extends Pick<ConfigField, 'expected' | 'choices' | 'jsonSchema'> {
  readonly parse: (value: unknown) => T | null;
}

type Traits = Omit<ConfigField, keyof Domain<unknown> | 'name' | 'getValue' | 'withValue'>;

const BOOLEAN: Domain<boolean> = {
  expected: 'one of true, false',
  choices: ['true', 'false'],
  jsonSchema: { type: 'boolean' },
  parse: (value) => (typeof value === 'boolean' ? value : null),
};

/** The values of `durability`, from the weakest to the strongest. */
export const DURABILITIES = ['async', 'replicated', 'replicated_strict'] as const;

const ROLE = oneOf(['primary', 'fenced', 'demoted', 'standby']);

const PREFIX_COMMANDS = 'the commands "undermoon cluster prefix"';

/** The features that an earlier release must not ignore, each with a check of whether a cluster uses it. */
const FEATURES: Readonly<Record<string, (config: ClusterConfig) => boolean>> = {
  no_sharding: ({ sharding }) => !sharding,
  role: ({ role }) => role !== undefined,
  key_prefixes: ({ keyPrefixes, prefixChange }) => (keyPrefixes ?? prefixChange) !== undefined,
};

const COMPRESSION_RISKS = {
  disabled: 'Clients will read existing compressed values as raw Zstandard frames.',
  set_get_only: 'Commands such as INCR and APPEND will fail, and scripts see compressed bytes.',
  allow_all: 'Scripts and commands such as APPEND see compressed bytes, and can corrupt values.',
};

/** The only non-numeric field in undermoon 0.6.2. */
export const STRATEGY_FIELD: ConfigField = field(
  'compression_strategy',
  'compressionStrategy',
  oneOf(['disabled', 'set_get_only', 'allow_all']),
  {
    doc: 'Compression of string values. set_get_only rejects commands such as INCR and APPEND; allow_all runs them on the compressed bytes.',
    findRisk: (_before, after) => COMPRESSION_RISKS[after.compressionStrategy],
  },
);

/** The numeric fields of `migration_config` in JSON, in the order used by both encodings. */
export const MIGRATION_FIELDS: readonly ConfigField[] = [
  migrationField('migration_max_migration_time', 'maxMigrationTime', integerFrom(0), {
    doc: 'Seconds that a slot migration may take. Only undermoon 0.6 proxies read it.',
    isLegacy: true,
  }),
  migrationField('migration_max_blocking_time', 'maxBlockingTime', integerFrom(0), {
    doc: 'Milliseconds that a slot migration may block commands.',
    canChangeDuringMigration: true,
  }),
  migrationField('migration_scan_interval', 'scanInterval', integerFrom(0), {
    doc: 'Microseconds between the scans of a slot migration. Only undermoon 0.6 proxies read it.',
    isLegacy: true,
  }),
  migrationField('migration_scan_count', 'scanCount', integerFrom(1), {
    doc: 'Keys per scan of a slot migration. Only undermoon 0.6 proxies read it.',
    isLegacy: true,
  }),
];

/** Fields added after undermoon 0.6.2. They are encoded only if they differ from their defaults. */
export const ADDED_FIELDS: readonly ConfigField[] = [
  field('split_commands', 'splitCommands', BOOLEAN, {
    doc: 'Allows MGET, MSET, DEL, UNLINK, EXISTS and TOUCH across slots on the cluster port.',
  }),
  field('sharding', 'sharding', BOOLEAN, {
    doc: 'Distributes database 0 over the shards. With false, the cluster is limited to one shard, and database 0 behaves as on a single server for clients of the standalone port.',
    findRisk: (_before, { sharding }) =>
      sharding
        ? 'In database 0, cluster clients will need a hash tag for keys that they use together, and other clients will be slower across shards.'
        : null,
  }),
  field('durability', 'durability', oneOf(DURABILITIES), {
    doc: 'When a write is acknowledged. async does not wait for replicas; replicated waits for every in-sync replica, if there is one; replicated_strict fails without one.',
    findRisk: ({ durability: from }, { durability: to }) =>
      DURABILITIES.indexOf(to) < DURABILITIES.indexOf(from)
        ? `With ${to}, writes can be acknowledged that no replica has. They are lost with their master.`
        : null,
  }),
  field('local_reads', 'localReads', BOOLEAN, {
    doc: 'Lets the standalone and reader ports answer reads of one key from a replica on the same host, while that is provably current. It needs a replicated durability.',
    canChangeDuringMigration: true,
  }),
  field('failover_max_loss', 'failoverMaxLoss', integerFrom(0), {
    doc: 'Seconds that a replica may fall behind and still be promoted. Only async can lose the writes of that time. With 0, it must be in sync.',
    canChangeDuringMigration: true,
    findRisk: (before, after) =>
      getLaggingLossSeconds(after) > getLaggingLossSeconds(before)
        ? `A failover can lose up to ${getLaggingLossSeconds(after)} s of acknowledged writes.`
        : null,
  }),
  field('recreate_lost_shards', 'recreateLostShards', BOOLEAN, {
    doc: 'Recreates a shard whose master is down on a free server, without its data. For caches: the cluster must have no replicas.',
    canChangeDuringMigration: true,
    findRisk: (_before, after) =>
      after.recreateLostShards
        ? 'A shard loses all its data if its master is down for a few seconds, even if the data is on disk.'
        : null,
  }),
  field('migration_bytes_per_second', 'migrationBytesPerSecond', integerFrom(0), {
    doc: 'Upper limit on the migration rate of each proxy. With 0, only client load limits it.',
    canChangeDuringMigration: true,
  }),
  field('migration_fixed_bytes_per_second', 'migrationFixedBytesPerSecond', integerFrom(0), {
    doc: 'Fixed migration rate of each proxy, regardless of client load. With 0, the rate adapts.',
    canChangeDuringMigration: true,
  }),
  field('migration_paused', 'isMigrationPaused', BOOLEAN, {
    doc: 'True while the slot migrations of the cluster are paused.',
    managedBy: 'the options --pause and --resume of "undermoon cluster migrations"',
  }),
  {
    name: 'redis_locked',
    doc: 'Redis parameters that cannot be set through the cluster, separated by spaces. name=value also stores a value.',
    expected: 'at most 4096 characters of parameter names separated by spaces',
    jsonSchema: { type: 'string' },
    managedBy: 'the Kubernetes operator',
    canChangeDuringMigration: true,
    getValue: ({ redisLocked }) => redisLocked ?? '',
    withValue: lockRedisSettings,
  },
  {
    name: 'backup_archive_id',
    doc: 'ID of the backup archive, set by "undermoon backup init". Empty if the cluster has no backup.',
    expected: 'an archive ID from "undermoon backup init"',
    jsonSchema: { type: 'string' },
    canChangeDuringMigration: true,
    findRisk: ({ backupArchiveId }) =>
      backupArchiveId === undefined ? null : 'Backups to the current archive will be refused.',
    getValue: ({ backupArchiveId }) => backupArchiveId ?? '',
    withValue: ({ backupArchiveId: _previous, ...config }, value) => {
      if (typeof value !== 'string' || !/^[\w-]{0,64}$/.test(value)) return null;
      return value === '' ? config : { ...config, backupArchiveId: value };
    },
  },
  {
    name: 'role',
    doc: 'Whether the cluster takes writes. Only a primary does.',
    expected: ROLE.expected,
    jsonSchema: ROLE.jsonSchema,
    managedBy: 'the commands "undermoon standby"',
    // An unknown role must make the configuration unreadable.
    findRisk: () => null,
    getValue: ({ role }) => role ?? 'primary',
    withValue: ({ role: _previous, ...config }, value) => {
      const role = ROLE.parse(value);
      if (role === null) return null;
      return role === 'primary' ? config : { ...config, role };
    },
  },
  {
    name: 'superseded',
    doc: 'True once a standby has taken over. The cluster then serves no clients.',
    expected: BOOLEAN.expected,
    jsonSchema: BOOLEAN.jsonSchema,
    managedBy: 'the commands "undermoon standby"',
    getValue: ({ superseded }) => superseded ?? false,
    withValue: ({ superseded: _previous, ...config }, value) => {
      const isSet = BOOLEAN.parse(value);
      if (isSet === null) return null;
      return isSet ? { ...config, superseded: true } : config;
    },
  },
  {
    name: 'key_prefixes',
    doc: 'Prefixes whose keys share a slot unless they have a hash tag, as in "bull:* rq:*".',
    expected: 'prefixes that each end with *, separated by spaces',
    jsonSchema: { type: 'string' },
    managedBy: PREFIX_COMMANDS,
    findRisk: () => null,
    getValue: ({ keyPrefixes }) => formatPrefixes(keyPrefixes),
    withValue: ({ keyPrefixes: _previous, ...config }, value) => {
      const keyPrefixes = parsePrefixes(value);
      return keyPrefixes && (keyPrefixes.length === 0 ? config : { ...config, keyPrefixes });
    },
  },
  {
    name: 'key_prefix_change',
    doc: 'While keys move to the slots of new prefixes: the epoch at which that began, its phase and the new key_prefixes, separated by colons.',
    expected: 'an epoch, a phase and prefixes',
    jsonSchema: { type: 'string' },
    managedBy: PREFIX_COMMANDS,
    findRisk: () => null,
    getValue: ({ prefixChange }) => formatPrefixChange(prefixChange),
    withValue: ({ prefixChange: _previous, ...config }, value) => {
      if (value === '') return config;
      const prefixChange = parsePrefixChange(value);
      return prefixChange && { ...config, prefixChange };
    },
  },
  {
    name: 'required_features',
    doc: 'Features in use that a release must support to read this configuration.',
    expected: 'a feature that this release supports',
    jsonSchema: { type: 'string' },
    managedBy: 'the settings `sharding`, `role` and `key_prefixes`',
    // Like every field with a risk, it makes a configuration with an unknown value unreadable.
    findRisk: () => null,
    getValue: (config) =>
      Object.keys(FEATURES)
        .filter((name) => FEATURES[name]?.(config))
        .join(),
    withValue: (config, value) => {
      const names = ['', '[]'].includes(String(value)) ? [] : String(value).split(',');
      return names.every((name) => Object.hasOwn(FEATURES, name)) ? config : null;
    },
  },
];

/** Every setting of a cluster, apart from its Redis settings. */
export const CLUSTER_SETTINGS: readonly ConfigField[] = [
  STRATEGY_FIELD,
  ...MIGRATION_FIELDS,
  ...ADDED_FIELDS,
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
): readonly (readonly [field: string, value: string])[] {
  const fields = [STRATEGY_FIELD, ...MIGRATION_FIELDS, ...listNonDefaultAddedFields(config)];
  return [
    ...fields.map(({ name, getValue }) => [name, String(getValue(config))] as const),
    ...Object.entries(config.redis ?? {}).map(
      ([name, value]) => [`${REDIS_FIELD_PREFIX}${name}`, value] as const,
    ),
    ...Object.entries(config.unknown ?? {}).map(
      ([name, value]) => [name, typeof value === 'string' ? value : JSON.stringify(value)] as const,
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
  const found = findConfigField(name);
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
  if (lockReason !== null) {
    // An encoded configuration repeats the values that its lock has stored.
    const isRepeated = typeof value === 'string' && config.redis?.[name] === value;
    return isRepeated ? ok(config) : err('LOCKED', lockReason);
  }
  const canonical = findRedisSettingName(name);
  if (canonical === null) {
    return err('FIELD_NOT_FOUND', `${quote(name)}: not a Redis setting that a cluster can store`);
  }
  const problem = checkRedisSettingValue(canonical, value);
  if (problem !== null) return err('INVALID_VALUE', `${canonical}: ${problem}`);
  const merged = mergeRedisSetting(canonical, config.redis?.[canonical], String(value));
  return ok(withRedisSettings(config, Object.entries({ ...config.redis, [canonical]: merged })));
}

/** Locking a parameter removes its stored value, or replaces it by the one in `name=value`. */
function lockRedisSettings(
  { redisLocked: _previous, ...config }: ClusterConfig,
  text: unknown,
): ClusterConfig | null {
  if (typeof text !== 'string' || !/^[\w .=-]{0,4096}$/.test(text)) return null;
  const redisLocked = formatLockedSettings(text.split(' ').filter((entry) => entry !== ''));
  if (redisLocked === '') return config;
  const kept = Object.entries(config.redis ?? {}).filter(
    ([name]) => findLockReason(redisLocked, name) === null,
  );
  let result = withRedisSettings(config, kept);
  for (const entry of redisLocked.split(' ').filter((each) => each.includes('='))) {
    const at = entry.indexOf('=');
    const changed = applyRedisSetting(result, entry.slice(0, at), entry.slice(at + 1));
    if (changed.ok) result = changed.value;
    // A newer operator may lock a parameter that this release does not know.
    else if (changed.code !== 'FIELD_NOT_FOUND') return null;
  }
  return { ...result, redisLocked };
}

function unsetRedisSettings(
  config: ClusterConfig,
  names: readonly string[],
): Outcome<ClusterConfig, 'INVALID_VALUE' | 'LOCKED'> {
  const removed = new Set(names.map(findRedisSettingName));
  if (removed.has(null)) {
    return err('INVALID_VALUE', `${REDIS_UNSET_FIELD}: not a list of Redis settings`);
  }
  const [lockReason] = names.flatMap((name) => findLockReason(config.redisLocked, name) ?? []);
  if (lockReason !== undefined) return err('LOCKED', lockReason);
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
  const found = findConfigField(name);
  return found?.withValue(config, found.getValue(DEFAULT_CLUSTER_CONFIG)) ?? config;
}

/** Looks up an entry of `CLUSTER_SETTINGS`, ignoring case. */
export function findConfigField(name: string): ConfigField | undefined {
  return CLUSTER_SETTINGS.find((candidate) => candidate.name === name.toLowerCase());
}

/** Converts the text of a flat field to its JSON value. */
export function parseValue(text: string): string | number | boolean {
  if (/^\d{1,16}$/.test(text)) return Number(text);
  const word = text.toLowerCase();
  return word === 'true' || word === 'false' ? word === 'true' : text;
}

function field<
  K extends Exclude<
    keyof ClusterConfig,
    | 'keyPrefixes'
    | 'prefixChange'
    | 'migration'
    | 'redis'
    | 'redisLocked'
    | 'backupArchiveId'
    | 'role'
    | 'superseded'
    | 'unknown'
  >,
>(
  name: string,
  key: K,
  { parse, ...domain }: Domain<ClusterConfig[K]>,
  traits: Traits,
): ConfigField {
  return {
    name,
    ...domain,
    ...traits,
    getValue: (config) => config[key],
    withValue: (config, value) => {
      const parsed = parse(value);
      return parsed === null ? null : { ...config, [key]: parsed };
    },
  };
}

function migrationField(
  name: string,
  key: keyof MigrationConfig,
  { parse, ...domain }: Domain<number>,
  traits: Traits,
): ConfigField {
  return {
    name,
    ...domain,
    ...traits,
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
    choices,
    jsonSchema: { type: 'string', enum: choices },
    parse: (value) =>
      typeof value === 'string'
        ? (choices.find((word) => word === value.toLowerCase()) ?? null)
        : null,
  };
}

function integerFrom(min: number): Domain<number> {
  return {
    expected: `an integer from ${min} to ${Number.MAX_SAFE_INTEGER}`,
    jsonSchema: { type: 'integer', minimum: min, maximum: Number.MAX_SAFE_INTEGER },
    parse: (value) =>
      typeof value === 'number' && Number.isSafeInteger(value) && value >= min ? value : null,
  };
}
