import { groupBy } from '@undermoon/runtime';
import {
  ADDED_FIELDS,
  listNonDefaultAddedFields,
  MIGRATION_FIELDS,
  STRATEGY_FIELD,
  type ConfigField,
} from '../cluster-config-fields.ts';
import { DEFAULT_CLUSTER_CONFIG, type ClusterConfig } from '../cluster-config.ts';
import { REDIS_FIELD_PREFIX, type RedisSettings } from '../redis-settings.ts';
import { readStoredSettings, type LenientConfig, type StoredSetting } from '../stored-config.ts';
import {
  describeObject,
  isJsonObject,
  JsonFieldError,
  named,
  scalar,
  type JsonCodec,
  type JsonSchema,
} from './form.ts';

/** Starts the flat name of an unknown member of `migration_config`. */
const MIGRATION_PREFIX = 'migration_config.';

const REDIS_SCHEMA = {
  description: 'Parameters for every Redis server of the cluster, by name.',
  type: 'object',
  propertyNames: { type: 'string' },
  additionalProperties: { type: 'string' },
};

/** A configuration. Missing members get their defaults, but `migration_config`, if present, must have all four numbers. */
export const CLUSTER_CONFIG_CODEC: JsonCodec<ClusterConfig> = named('ClusterConfig', {
  read: (value) => {
    const { config, errors } = readLeniently(value);
    if (errors[0] !== undefined) throw errors[0];
    return config;
  },
  write: writeConfig,
  jsonSchema: describeObject(
    {
      ...describeFields([STRATEGY_FIELD, ...ADDED_FIELDS], ({ name }) => name),
      migration_config: describeObject(describeFields(MIGRATION_FIELDS, toJsonKey)),
      redis: REDIS_SCHEMA,
    },
    [STRATEGY_FIELD.name, 'migration_config'],
  ),
});

/** Redis settings with any names. Only the broker validates them, when it is asked to store them. */
export const REDIS_SETTINGS: JsonCodec<RedisSettings> = scalar(
  (value) => (isRedisSettings(value) ? value : null),
  'an object of strings',
  REDIS_SCHEMA,
);

function isRedisSettings(value: unknown): value is RedisSettings {
  return isJsonObject(value) && Object.values(value).every((each) => typeof each === 'string');
}

/** Parses a configuration as `readStoredSettings` does. */
export function readLeniently(value: unknown): LenientConfig {
  const { migration_config: migration = null, redis, ...others } = readObject(value, '');
  const missing = Object.fromEntries(MIGRATION_FIELDS.map((field) => [toJsonKey(field), null]));
  const numbers =
    migration === null ? {} : { ...missing, ...readObject(migration, 'migration_config') };
  return readStoredSettings([
    ...Object.entries(others).filter(([, member]) => member !== null),
    ...Object.entries(numbers).map(([key, member]): StoredSetting => {
      const path = `${MIGRATION_PREFIX}${key}`;
      return [Object.hasOwn(missing, key) ? `migration_${key}` : path, member, path];
    }),
    ...Object.entries(readObject(redis ?? {}, 'redis')).map(([key, member]): StoredSetting => [
      `${REDIS_FIELD_PREFIX}${key}`,
      member,
      'redis',
    ]),
  ]);
}

function readObject(value: unknown, path: string): Readonly<Record<string, unknown>> {
  if (isJsonObject(value)) return value;
  throw new JsonFieldError(value, 'an object').within(path);
}

function writeConfig(config: ClusterConfig): unknown {
  const unknown = groupBy(
    Object.entries(config.unknown ?? {}),
    ([name]) => [MIGRATION_PREFIX, REDIS_FIELD_PREFIX].find((each) => name.startsWith(each)) ?? '',
  );
  const selectUnknown = (prefix: string): Record<string, unknown> =>
    Object.fromEntries(
      unknown.get(prefix)?.map(([name, value]) => [name.slice(prefix.length), value]) ?? [],
    );
  const redis = { ...config.redis, ...selectUnknown(REDIS_FIELD_PREFIX) };
  return {
    ...selectUnknown(''),
    [STRATEGY_FIELD.name]: STRATEGY_FIELD.getValue(config),
    migration_config: {
      ...Object.fromEntries(
        MIGRATION_FIELDS.map((field) => [toJsonKey(field), field.getValue(config)]),
      ),
      ...selectUnknown(MIGRATION_PREFIX),
    },
    ...Object.fromEntries(
      listNonDefaultAddedFields(config).map(({ name, getValue }) => [name, getValue(config)]),
    ),
    ...(Object.keys(redis).length > 0 && { redis }),
  };
}

function describeFields(
  fields: readonly ConfigField[],
  getKey: (field: ConfigField) => string,
): Record<string, JsonSchema> {
  const describe = ({ jsonSchema, doc, getValue }: ConfigField): JsonSchema => ({
    ...jsonSchema,
    description: doc,
    default: getValue(DEFAULT_CLUSTER_CONFIG),
  });
  return Object.fromEntries(fields.map((field) => [getKey(field), describe(field)]));
}

function toJsonKey({ name }: ConfigField): string {
  return name.replace('migration_', '');
}
