import { accept, refuse, type Outcome } from '@undermoon/runtime';
import {
  DEFAULT_CLUSTER_CONFIG,
  type ClusterConfig,
  type MigrationConfig,
} from './cluster-config.ts';
import { quote } from './quote.ts';

/** A flat field of a cluster's configuration, as UMCTL and the broker's HTTP API name it. */
export type ClusterConfigFieldName =
  | 'compression_strategy'
  | 'migration_max_migration_time'
  | 'migration_max_blocking_time'
  | 'migration_scan_interval'
  | 'migration_scan_count'
  | 'split_commands'
  | 'durability'
  | 'migration_bytes_per_second'
  | 'migration_fixed_bytes_per_second'
  | 'migration_paused';

/** One field in all forms of a configuration. */
export interface ConfigField {
  readonly name: ClusterConfigFieldName;
  /** What it accepts; completes "not …". */
  readonly expected: string;
  readonly valueIn: (config: ClusterConfig) => string | number | boolean;
  /** The configuration with another value of the field, or null when the field does not accept it. */
  readonly changed: (config: ClusterConfig, value: unknown) => ClusterConfig | null;
}

interface Domain<T> {
  readonly expected: string;
  readonly parse: (value: unknown) => T | null;
}

const SWITCH: Domain<boolean> = {
  expected: 'one of true, false',
  parse: (value) => (typeof value === 'boolean' ? value : null),
};

/** The one that 0.6.2 knows besides the numbers. */
export const STRATEGY_FIELD: ConfigField = field(
  'compression_strategy',
  'compressionStrategy',
  oneOf(['disabled', 'set_get_only', 'allow_all']),
);

/** The numbers that the JSON form has in `migration_config`, in the order in which both forms are written. */
export const MIGRATION_FIELDS: readonly ConfigField[] = [
  migrationField('migration_max_migration_time', 'maxMigrationTime', 0),
  migrationField('migration_max_blocking_time', 'maxBlockingTime', 0),
  migrationField('migration_scan_interval', 'scanInterval', 0),
  migrationField('migration_scan_count', 'scanCount', 1),
];

/** Fields that 0.6.2 does not know. They are only written if they differ from their defaults. */
export const ADDED_FIELDS: readonly ConfigField[] = [
  field('split_commands', 'splitCommands', SWITCH),
  field('durability', 'durability', oneOf(['async', 'replicated', 'replicated_strict'])),
  field('migration_bytes_per_second', 'moveBytesPerSecond', wholeFrom(0)),
  field('migration_fixed_bytes_per_second', 'moveFixedBytesPerSecond', wholeFrom(0)),
  field('migration_paused', 'isMovePaused', SWITCH),
];

/** Those of the added fields that are written. */
export function addedFieldsOf(config: ClusterConfig): readonly ConfigField[] {
  return ADDED_FIELDS.filter(({ valueIn }) => valueIn(config) !== valueIn(DEFAULT_CLUSTER_CONFIG));
}

/** The flat fields with their values as text, always in the same order. */
export function clusterConfigFields(
  config: ClusterConfig,
): readonly (readonly [field: ClusterConfigFieldName, value: string])[] {
  return [STRATEGY_FIELD, ...MIGRATION_FIELDS, ...addedFieldsOf(config)].map(
    ({ name, valueIn }) => [name, String(valueIn(config))] as const,
  );
}

/**
 * The configuration with one flat field changed. Field names, strategies, `true` and `false` are accepted in any case.
 * Refuses an unknown name with `FIELD_NOT_FOUND` and a value outside the field's domain with
 * `INVALID_VALUE`; numbers are decimal, at most `Number.MAX_SAFE_INTEGER`, and the scan count is not 0.
 */
export function applyConfigField(
  config: ClusterConfig,
  name: string,
  value: string,
): Outcome<ClusterConfig, 'FIELD_NOT_FOUND' | 'INVALID_VALUE'> {
  const found = fieldOf(name);
  if (found === undefined) {
    return refuse('FIELD_NOT_FOUND', `${quote(name)}: no such configuration field`);
  }
  const changed = found.changed(config, valueOfText(value));
  return changed === null
    ? refuse('INVALID_VALUE', `${found.name} ${quote(value)}: not ${found.expected}`)
    : accept(changed);
}

/** The configuration with the default of one flat field; unchanged if there is no such field. */
export function resetConfigField(config: ClusterConfig, name: string): ClusterConfig {
  const found = fieldOf(name);
  return found?.changed(config, found.valueIn(DEFAULT_CLUSTER_CONFIG)) ?? config;
}

function fieldOf(name: string): ConfigField | undefined {
  const word = name.toLowerCase();
  return [STRATEGY_FIELD, ...MIGRATION_FIELDS, ...ADDED_FIELDS].find(
    (known) => known.name === word,
  );
}

function valueOfText(text: string): string | number | boolean {
  if (/^\d{1,16}$/.test(text)) return Number(text);
  const word = text.toLowerCase();
  return word === 'true' || word === 'false' ? word === 'true' : text;
}

function field<K extends Exclude<keyof ClusterConfig, 'migration'>>(
  name: ClusterConfigFieldName,
  key: K,
  { expected, parse }: Domain<ClusterConfig[K]>,
): ConfigField {
  return {
    name,
    expected,
    valueIn: (config) => config[key],
    changed: (config, value) => {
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
  const { expected, parse } = wholeFrom(min);
  return {
    name,
    expected,
    valueIn: ({ migration }) => migration[key],
    changed: (config, value) => {
      const parsed = parse(value);
      return parsed === null
        ? null
        : { ...config, migration: { ...config.migration, [key]: parsed } };
    },
  };
}

function oneOf<W extends string>(words: readonly W[]): Domain<W> {
  return {
    expected: `one of ${words.join(', ')}`,
    parse: (value) =>
      typeof value === 'string'
        ? (words.find((word) => word === value.toLowerCase()) ?? null)
        : null,
  };
}

function wholeFrom(min: number): Domain<number> {
  return {
    expected: `a whole number from ${min} to ${Number.MAX_SAFE_INTEGER}`,
    parse: (value) =>
      typeof value === 'number' && Number.isSafeInteger(value) && value >= min ? value : null,
  };
}
