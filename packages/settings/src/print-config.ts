import { stringify } from 'smol-toml';

import { getAllSettings } from './common-settings.ts';
import type {
  Program,
  SettingDefinition,
  SettingDefinitions,
  SettingSource,
  SettingValue,
} from './definition.ts';
import type { Settings } from './read-settings.ts';
import { MASK } from './show-value.ts';

/**
 * Formats the effective settings as TOML, with each value's source as a comment. Secrets are masked. Unset values
 * and default secrets are commented out, so that the default output is a valid file with the same meaning.
 */
export function printConfig<D extends SettingDefinitions>(
  program: Program<D>,
  settings: Settings<D>,
): string {
  const values: Readonly<Record<string, SettingValue>> = settings.values;
  const lines = [`# Effective settings of ${program.name}`];
  let group = '';
  for (const [key, definition] of getAllSettings(program)) {
    if (definition.group !== group) {
      group = definition.group;
      lines.push('', `# ${group}`);
    }
    const source = settings.sources.get(key) ?? { kind: 'default' };
    const entry = formatEntry(key, definition, values[key] ?? null);
    const isHidden = definition.secret === true && source.kind === 'default';
    lines.push(
      `${isHidden && !entry.startsWith('#') ? '# ' : ''}${entry} # ${formatSource(source)}`,
    );
  }
  return `${lines.join('\n')}\n`;
}

function formatEntry(key: string, definition: SettingDefinition, value: SettingValue): string {
  if (value === null) return `# ${key} is not set: ${definition.unset ?? 'none'}`;
  const shown = definition.secret === true ? MASK : value;
  return stringify({ [key]: shown }).trimEnd();
}

function formatSource(source: SettingSource): string {
  // A path may contain control characters, which TOML comments do not allow.
  return source.kind === 'default' ? 'default' : source.name.replaceAll(/\p{Cc}/gu, '?');
}
