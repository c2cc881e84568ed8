import { describeType } from './coerce.ts';
import { getAllSettings } from './common-settings.ts';
import type { Program, SettingDefinition } from './definition.ts';
import { toVariableName } from './environment.ts';
import { toFlagName, SWITCHES } from './flags.ts';
import { formatHelp, type HelpEntry, type HelpSection } from './format-help.ts';

const SOURCES =
  'Precedence, highest first: flags, UNDERMOON_<KEY> variables, the configuration file, defaults.';
const EXIT_CODES = '0 clean shutdown; 1 startup or runtime failure; 2 invalid flags or settings';

/** Formats the page for `--help`: the program's examples and its common settings. */
export function formatShortHelp(program: Program): string {
  const briefs = new Map(Object.entries(program.commonSettings ?? {}));
  const common = [...briefs].flatMap(([key, brief]): HelpEntry[] => {
    const definition = program.settings[key];
    if (definition === undefined || brief === undefined) return [];
    const value = formatDefault(definition);
    const isShown = definition.default !== null && definition.type !== 'bool' && value !== 'none';
    return [
      [formatFlag(key, definition), isShown ? `${brief} ${describeDefault(definition)}` : brief],
    ];
  });
  return formatHelp([
    ...describeProgram(program),
    { title: 'Common flags', entries: [...common, ...describeSwitches(true)] },
    { entries: [SOURCES] },
  ]);
}

/** Formats the page for `--help-all`: every setting with its default, by group. */
export function formatFullHelp(program: Program): string {
  const groups = new Map<string, HelpEntry[]>();
  for (const [key, definition] of getAllSettings(program)) {
    const effect = definition.withoutEffect === true ? ' No effect in this version.' : '';
    const description = `${definition.doc}${effect} ${describeDefault(definition)}`;
    const entries = groups.get(definition.group) ?? [];
    groups.set(definition.group, [...entries, [formatFlag(key, definition), description]]);
  }
  return formatHelp([
    ...describeProgram(program),
    ...[...groups].map(([title, entries]) => ({ title, entries })),
    { title: 'General', entries: describeSwitches(false) },
    { title: 'Sources', entries: [SOURCES] },
    { title: 'Exit codes', entries: [EXIT_CODES] },
  ]);
}

function describeProgram({ name, summary, examples = [] }: Program): HelpSection[] {
  return [
    { entries: [summary] },
    { title: 'Usage', entries: [`$ ${name} [file.toml] [flags]`] },
    { title: 'Examples', entries: examples.map((example) => `$ ${example}`) },
  ];
}

function describeSwitches(onlyCommon: boolean): HelpEntry[] {
  return SWITCHES.filter(({ isCommon = false }) => isCommon || !onlyCommon).map(
    ({ flag, short, doc }) => [short === undefined ? flag : `${short}, ${flag}`, doc],
  );
}

function formatFlag(key: string, definition: SettingDefinition): string {
  if (definition.hasFlag === false) return `$${toVariableName(key)}`;
  const { value } = describeType(definition);
  return value === null ? toFlagName(key) : `${toFlagName(key)} <${value}>`;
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
