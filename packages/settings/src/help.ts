import { typeWords } from './coerce.ts';
import { settingsOf } from './common-settings.ts';
import type { Program, SettingDefinition } from './definition.ts';
import { flagOf, SWITCHES } from './flags.ts';

/** One flag for a list of flags: how it is written and what it does. */
export interface FlagHelp {
  readonly flag: string;
  readonly doc: string;
}

/** All flags of a program in their order: its settings by group, then the switches. */
export function flagsByGroup(program: Program): ReadonlyMap<string, readonly FlagHelp[]> {
  const groups = new Map<string, FlagHelp[]>();
  for (const [key, definition] of settingsOf(program)) {
    const flags = groups.get(definition.group) ?? [];
    flags.push({ flag: writtenFlag(key, definition), doc: helpDoc(definition) });
    groups.set(definition.group, flags);
  }
  const switches = SWITCHES.map(({ flag, short, doc }) => ({
    flag: short === undefined ? flag : `${short}, ${flag}`,
    doc,
  }));
  return groups.set('This run', switches);
}

function writtenFlag(key: string, definition: SettingDefinition): string {
  const { value } = typeWords(definition);
  return value === null ? flagOf(key) : `${flagOf(key)} <${value}>`;
}

function helpDoc(definition: SettingDefinition): string {
  const unit = definition.type === 'int' && definition.unit ? ` ${definition.unit}` : '';
  const effect = definition.withoutEffect === true ? ' No effect in this version.' : '';
  return `${definition.doc}${effect} (default: ${defaultText(definition)}${unit})`;
}

/** The default for people: the value, or what no value means. Secrets are masked. */
export function defaultText(definition: SettingDefinition): string {
  if (definition.default === null) return definition.unset ?? 'none';
  if (definition.secret === true) return 'not shown';
  if (typeof definition.default === 'object') return definition.default.join(',') || 'none';
  return definition.default === '' ? 'none' : String(definition.default);
}
