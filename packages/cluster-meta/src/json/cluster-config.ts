import {
  ADDED_FIELDS,
  applyRedisSetting,
  listNonDefaultAddedFields,
  MIGRATION_FIELDS,
  STRATEGY_FIELD,
  type ConfigField,
} from '../cluster-config-fields.ts';
import { DEFAULT_CLUSTER_CONFIG, type ClusterConfig } from '../cluster-config.ts';
import type { RedisSettings } from '../redis-settings.ts';
import {
  describeObject,
  isJsonObject,
  JsonFieldError,
  named,
  type JsonCodec,
  type JsonSchema,
} from './form.ts';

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
  write: (config) => ({
    [STRATEGY_FIELD.name]: STRATEGY_FIELD.getValue(config),
    migration_config: Object.fromEntries(
      MIGRATION_FIELDS.map((field) => [toJsonKey(field), field.getValue(config)]),
    ),
    ...Object.fromEntries(
      listNonDefaultAddedFields(config).map(({ name, getValue }) => [name, getValue(config)]),
    ),
    ...(config.redis === undefined ? {} : { redis: config.redis }),
  }),
  jsonSchema: describeObject(
    {
      ...describeFields([STRATEGY_FIELD, ...ADDED_FIELDS], ({ name }) => name),
      migration_config: describeObject(describeFields(MIGRATION_FIELDS, toJsonKey)),
      redis: REDIS_SCHEMA,
    },
    [STRATEGY_FIELD.name, 'migration_config'],
  ),
});

export const REDIS_SETTINGS: JsonCodec<RedisSettings> = {
  read: (redis) => CLUSTER_CONFIG_CODEC.read({ redis }).redis ?? {},
  write: (settings) => settings,
  jsonSchema: REDIS_SCHEMA,
};

/** A configuration whose invalid fields were replaced by their defaults. */
export interface LenientConfig {
  readonly config: ClusterConfig;
  readonly errors: readonly JsonFieldError[];
}

/** Parses a configuration, using the default for each invalid field and collecting the errors. */
export function readLeniently(value: unknown): LenientConfig {
  if (!isJsonObject(value)) throw new JsonFieldError(value, 'an object');
  const errors: JsonFieldError[] = [];
  let config = DEFAULT_CLUSTER_CONFIG;
  const applyField = (field: ConfigField, member: unknown, path: string): void => {
    const changed = field.withValue(config, member);
    if (changed === null) errors.push(new JsonFieldError(member, field.expected).within(path));
    else config = changed;
  };
  const applyIfPresent = (field: ConfigField): void => {
    const member = value[field.name] ?? null;
    if (member !== null) applyField(field, member, field.name);
  };
  applyIfPresent(STRATEGY_FIELD);
  const numbers = value['migration_config'] ?? null;
  if (isJsonObject(numbers)) {
    for (const field of MIGRATION_FIELDS) {
      const member = toJsonKey(field);
      applyField(field, numbers[member] ?? null, `migration_config.${member}`);
    }
  } else if (numbers !== null) {
    errors.push(new JsonFieldError(numbers, 'an object').within('migration_config'));
  }
  ADDED_FIELDS.forEach(applyIfPresent);
  const redis = value['redis'] ?? {};
  if (!isJsonObject(redis)) errors.push(new JsonFieldError(redis, 'an object').within('redis'));
  else {
    for (const [name, member] of Object.entries(redis)) {
      const changed = applyRedisSetting(config, name, member);
      if (changed.ok) config = changed.value;
      else {
        const expected = `a map of Redis settings (${changed.message})`;
        errors.push(new JsonFieldError(redis, expected).within('redis'));
      }
    }
  }
  return { config, errors };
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
