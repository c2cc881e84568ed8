// Reads a configuration that was validated when it was set, perhaps by a newer release. Input from users goes through
// `applyConfigField` instead, which rejects unknown names.
import { err, ok } from '@undermoon/runtime';
import { applyRedisSetting, findConfigField, parseValue } from './cluster-config-fields.ts';
import { DEFAULT_CLUSTER_CONFIG, type ClusterConfig } from './cluster-config.ts';
import { JsonFieldError, type JsonOutcome } from './json/form.ts';
import { quote } from './quote.ts';
import { findRedisSettingName, REDIS_FIELD_PREFIX } from './redis-settings.ts';

const WARNINGS_SHOWN_MAX = 5;

/** A setting by its flat name, with its JSON value. `path` replaces the name in errors. */
export type StoredSetting = readonly [name: string, value: unknown, path?: string];

/** A configuration in which invalid values were skipped. */
export interface LenientConfig {
  readonly config: ClusterConfig;
  readonly errors: readonly JsonFieldError[];
}

/**
 * Builds a configuration, and keeps settings with unknown names in its `unknown`.
 * @throws JsonFieldError for an invalid value of a setting that can put data at risk, or for a required feature
 */
export function readStoredSettings(settings: Iterable<StoredSetting>): LenientConfig {
  let config = DEFAULT_CLUSTER_CONFIG;
  const unknown = new Map<string, unknown>();
  const errors: JsonFieldError[] = [];
  for (const [name, value, path = name] of settings) {
    const field = findConfigField(name);
    const parameter = isRedisField(name) ? name.slice(REDIS_FIELD_PREFIX.length) : '';
    if (field !== undefined) {
      const changed = field.withValue(config, value);
      config = changed ?? config;
      if (changed !== null) continue;
      const affectsSafety = field.findRisk !== undefined;
      const error = new JsonFieldError(
        value,
        field.expected,
        affectsSafety || typeof value === 'string',
      ).within(path);
      if (affectsSafety) throw error;
      errors.push(error);
    } else if (findRedisSettingName(parameter) !== null) {
      const changed = applyRedisSetting(config, parameter, value);
      if (changed.ok) config = changed.value;
      else errors.push(new JsonFieldError(value, `valid (${changed.message})`, true).within(path));
    } else unknown.set(name, value);
  }
  if (unknown.size > 0) config = { ...config, unknown: Object.fromEntries(unknown) };
  return { config, errors };
}

/** Reverses `clusterConfigFields`. It fails where `readStoredSettings` throws. */
export function parseConfigFields(
  fields: readonly (readonly [name: string, text: string])[],
): JsonOutcome<{ readonly config: ClusterConfig; readonly configWarning: string | null }> {
  const settings = fields.map(
    ([name, text]) => [name, isRedisField(name) ? text : parseValue(text)] as const,
  );
  try {
    const read = readStoredSettings(settings);
    return ok({ config: read.config, configWarning: describeIgnoredSettings(read) });
  } catch (error) {
    if (!(error instanceof JsonFieldError)) throw error;
    return err(error.code, error.message);
  }
}

/** Names the first few settings that have no effect. Returns `null` if there are none. */
export function describeIgnoredSettings({ config, errors }: LenientConfig): string | null {
  const reasons = [
    ...errors.map(({ message }) => message),
    ...Object.keys(config.unknown ?? {}).map((name) => `${quote(name)}: unknown to this release`),
  ];
  if (reasons.length === 0) return null;
  const more = reasons.length - WARNINGS_SHOWN_MAX;
  return reasons.slice(0, WARNINGS_SHOWN_MAX).join('; ') + (more > 0 ? `; and ${more} more` : '');
}

function isRedisField(name: string): boolean {
  return name.toLowerCase().startsWith(REDIS_FIELD_PREFIX);
}
