import { parseCommand, type Flag, type SyntaxErrors } from './cli/parse-command.ts';
import { describeType, parseBoolean } from './coerce.ts';
import type { Program, SettingDefinition } from './definition.ts';
import { toVariableName } from './environment.ts';
import { SettingsError } from './errors.ts';

/** The action that the command line requests. */
export type ProgramAction = 'run' | 'help' | 'help-all' | 'version' | 'print-config';

/** The actions that have a flag of the same name, by precedence. */
const ACTIONS: readonly ProgramAction[] = ['help-all', 'help', 'version', 'print-config'];

/** Common flags that control a single run and cannot be set in the configuration file. */
export interface RunSwitches {
  /** Prints the ready line as JSON. */
  readonly json: boolean;
  /** Stops the program when stdin closes, which happens when the parent process exits. */
  readonly exitWithParent: boolean;
}

/** A parsed command line. Setting values are still unvalidated strings. */
export interface CommandLine {
  readonly action: ProgramAction;
  readonly switches: RunSwitches;
  readonly file: string | null;
  /** Raw values by setting key. */
  readonly values: ReadonlyMap<string, string>;
}

/** Flags that every server accepts in addition to its settings. */
export const SWITCHES: readonly Flag[] = [
  { name: 'print-config', doc: 'Print the effective settings and their sources as TOML.' },
  { name: 'json', doc: 'Print the ready line as one JSON object.', isAdvanced: true },
  {
    name: 'exit-with-parent',
    doc: 'Exit when stdin closes, as it does when the parent dies.',
    isAdvanced: true,
  },
];

const ERRORS: SyntaxErrors = {
  invalid: (text, code) => new SettingsError({ code, text }),
  unknownFlag: (flag, hint) => {
    const advice = /^-(?:c|-conf|-config|-config-file)$/.test(flag)
      ? '; pass the configuration file as an argument, without a flag'
      : hint || '; see --help-all';
    return ERRORS.invalid(`unknown flag ${flag}${advice}`, 'UNKNOWN_FLAG');
  },
};

/** Describes the flag of a setting. */
export function toFlag(key: string, definition: SettingDefinition): Flag {
  return {
    name: key.replaceAll('_', '-'),
    value: describeType(definition).value ?? undefined,
    doc: definition.doc,
    isRepeatable: definition.type === 'list' && definition.item !== undefined,
    isDiscouraged: definition.hasFlag === false || definition.withoutEffect === true,
  };
}

/** Converts a key such as `backend_conn_num` to `--backend-conn-num`. */
export function toFlagName(key: string): string {
  return `--${key.replaceAll('_', '-')}`;
}

/**
 * Parses a command line. A value is the next argument or follows `=`. Boolean flags need no value, and `--no-<key>`
 * disables them.
 * @throws SettingsError if a flag is unknown, repeated or lacks its value, or if more than one file is given
 */
export function parseCommandLine(
  argv: readonly string[],
  settings: ReadonlyMap<string, SettingDefinition>,
  argument?: Program['argument'],
): CommandLine {
  // `normalizeFlag` gives every boolean a value.
  const known = [...settings].map(([key, definition]) => {
    const flag = toFlag(key, definition);
    return { ...flag, value: flag.value ?? 'boolean' };
  });
  const syntax = { name: '', args: [], rest: 'file', flags: [...known, ...SWITCHES] };
  const normalized = argv.map((arg, index) =>
    argv.slice(0, index).includes('--') ? arg : normalizeFlag(arg, argv[index + 1], settings),
  );
  const { args, flags } = parseCommand('', syntax, normalized, ERRORS);
  const files = args.filter((arg) => argument?.pattern.test(arg) !== true);
  const extra = files.find((arg, index) => index > 0 || arg === '');
  if (extra !== undefined) {
    const text = `unexpected argument ${JSON.stringify(extra)}: expected at most one configuration file`;
    throw new SettingsError({ code: 'UNEXPECTED_ARGUMENT', text });
  }
  const values = [...flags].map(([name, value]) => [name.replaceAll('-', '_'), value] as const);
  if (argument !== undefined) {
    for (const arg of args.filter((each) => !files.includes(each))) {
      // The value is not quoted, because it may contain a password.
      const text = `${argument.key} is given twice: pass it once, and other settings with their flags, such as --address`;
      if (values.some(([key]) => key === argument.key))
        throw new SettingsError({ code: 'UNEXPECTED_ARGUMENT', text });
      values.push([argument.key, arg]);
    }
  }
  return {
    action: ACTIONS.find((action) => flags.has(action)) ?? 'run',
    switches: { json: flags.has('json'), exitWithParent: flags.has('exit-with-parent') },
    file: files[0] ?? null,
    values: new Map(values.filter(([key]) => settings.has(key))),
  };
}

/** Replaces the underscores in the name of a flag, and spells out the value of `--key` and `--no-key` for booleans. */
function normalizeFlag(
  arg: string,
  next: string | undefined,
  settings: ReadonlyMap<string, SettingDefinition>,
): string {
  const [, name, inline = ''] = /^--([^=]+)(.*)/s.exec(arg) ?? [];
  if (name === undefined) return arg;
  const key = name.replaceAll('-', '_');
  const flag = toFlagName(key);
  if (settings.get(key)?.hasFlag === false) {
    const text = `${flag} is not accepted, because other users can read command lines; set ${toVariableName(key)} or ${flag}-file`;
    throw new SettingsError({ code: 'UNKNOWN_FLAG', text });
  }
  const positive = settings.has(key) ? key : key.replace(/^no_/, '');
  if (inline !== '' || settings.get(positive)?.type !== 'bool') return flag + inline;
  if (positive !== key) return `${toFlagName(positive)}=false`;
  return parseBoolean(next ?? '') === undefined ? `${flag}=true` : flag;
}
