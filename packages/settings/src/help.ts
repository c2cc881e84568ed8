import { COMMON_FLAGS, type Flag } from './cli/parse-command.ts';
import type { HelpPage } from './cli/print-help.ts';
import { getAllSettings } from './common-settings.ts';
import type { Program, SettingDefinition } from './definition.ts';
import { toVariableName } from './environment.ts';
import { SWITCHES, toFlag } from './flags.ts';

const SOURCES =
  'Precedence, highest first: flags, UNDERMOON_<KEY> variables, the configuration file, defaults.';
const EXIT_CODES = '0 clean shutdown; 1 startup or runtime failure; 2 invalid flags or settings';

/** Builds the page for `--help`: the program's examples and its common settings. */
export function buildShortHelp(program: Program): HelpPage {
  const flags = Object.entries(program.commonSettings ?? {}).flatMap(([key, brief]) => {
    const definition = program.settings[key];
    if (definition === undefined || brief === undefined) return [];
    const value = formatDefault(definition);
    const isShown = definition.default !== null && definition.type !== 'bool' && value !== 'none';
    const doc = isShown ? `${brief} ${describeDefault(definition)}` : brief;
    return { ...toFlag(key, definition), doc };
  });
  return buildPage(program, [...flags, ...SWITCHES.filter((flag) => !flag.isAdvanced)], SOURCES);
}

/** Builds the page for `--help-all`: every setting with its default, by group. */
export function buildFullHelp(program: Program): HelpPage {
  const flags: Flag[] = [];
  const notes = [SOURCES];
  for (const [key, definition] of getAllSettings(program)) {
    const effect = definition.withoutEffect === true ? ' No effect in this version.' : '';
    const doc = `${definition.doc}${effect} ${describeDefault(definition)}`;
    if (definition.hasFlag === false) notes.push(`$${toVariableName(key)} (no flag): ${doc}`);
    else flags.push({ ...toFlag(key, definition), doc, group: definition.group });
  }
  notes.push(`Exit codes: ${EXIT_CODES}`);
  return buildPage(program, [...flags, ...SWITCHES], notes.join('\n\n'));
}

function buildPage(program: Program, flags: readonly Flag[], notes: string): HelpPage {
  const { summary: description, examples = [] } = program;
  const usage = `${program.argument ? `[${program.argument.usage}] ` : ''}[file.toml] [options]`;
  return { description, usage, flags: [...flags, ...COMMON_FLAGS], examples, notes };
}

function describeDefault(definition: SettingDefinition): string {
  const unit = definition.type === 'int' && definition.unit ? ` ${definition.unit}` : '';
  return `(default: ${formatDefault(definition)}${unit})`;
}

/** Formats a setting's default, or the meaning of leaving it unset. Secrets are masked. */
export function formatDefault(definition: SettingDefinition): string {
  if (definition.default === null) return definition.unset ?? 'none';
  if (definition.secret === true) return 'not shown';
  if (typeof definition.default === 'object') return definition.default.join(',') || 'none';
  return definition.default === '' ? 'none' : String(definition.default);
}
