import { describeType } from './coerce.ts';
import { getAllSettings } from './common-settings.ts';
import type { Program, SettingDefinition } from './definition.ts';
import { toVariableName } from './environment.ts';
import { toFlagName, SWITCHES } from './flags.ts';

/** The syntax and description of one flag in the help text. */
export interface FlagHelp {
  readonly flag: string;
  readonly doc: string;
}

/** Lists a program's flags for the help text: settings by group, then the common flags. */
export function flagsByGroup(program: Program): ReadonlyMap<string, readonly FlagHelp[]> {
  const groups = new Map<string, FlagHelp[]>();
  for (const [key, definition] of getAllSettings(program)) {
    const flags = groups.get(definition.group) ?? [];
    flags.push({ flag: formatFlag(key, definition), doc: formatDescription(definition) });
    groups.set(definition.group, flags);
  }
  const switches = SWITCHES.map(({ flag, short, doc }) => ({
    flag: short === undefined ? flag : `${short}, ${flag}`,
    doc,
  }));
  return groups.set('General', switches);
}

function formatFlag(key: string, definition: SettingDefinition): string {
  if (definition.hasFlag === false) return `$${toVariableName(key)}`;
  const { value } = describeType(definition);
  return value === null ? toFlagName(key) : `${toFlagName(key)} <${value}>`;
}

function formatDescription(definition: SettingDefinition): string {
  const unit = definition.type === 'int' && definition.unit ? ` ${definition.unit}` : '';
  const effect = definition.withoutEffect === true ? ' No effect in this version.' : '';
  return `${definition.doc}${effect} (default: ${formatDefault(definition)}${unit})`;
}

/** Formats a setting's default, or the meaning of leaving it unset. Secrets are masked. */
export function formatDefault(definition: SettingDefinition): string {
  if (definition.default === null) return definition.unset ?? 'none';
  if (definition.secret === true) return 'not shown';
  if (typeof definition.default === 'object') return definition.default.join(',') || 'none';
  return definition.default === '' ? 'none' : String(definition.default);
}
