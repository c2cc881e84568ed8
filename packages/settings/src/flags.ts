import { parseBoolean } from './coerce.ts';
import type { SettingDefinition } from './definition.ts';
import { toVariableName } from './environment.ts';
import { SettingsError } from './errors.ts';
import { findNearest } from '@undermoon/runtime';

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

/** A flag that is not a setting, and its help text. */
export interface SwitchDefinition {
  readonly flag: string;
  readonly short?: string;
  readonly doc: string;
  /** Lists it in `--help`, and not only in `--help-all`. */
  readonly isCommon?: boolean;
}

/** Flags that every program accepts in addition to its settings. */
export const SWITCHES: readonly SwitchDefinition[] = [
  { flag: '--help', short: '-h', doc: 'Show the common flags.', isCommon: true },
  { flag: '--help-all', doc: 'Show all flags and their defaults.', isCommon: true },
  { flag: '--version', short: '-v', doc: 'Show the version.', isCommon: true },
  {
    flag: '--print-config',
    doc: 'Print the effective settings and their sources as TOML.',
    isCommon: true,
  },
  { flag: '--json', doc: 'Print the ready line as one JSON object.' },
  { flag: '--exit-with-parent', doc: 'Exit when stdin closes, as it does when the parent dies.' },
];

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
): CommandLine {
  const reader = new CommandLineReader(settings);
  const end = argv.indexOf('--');
  const args = end === -1 ? argv : argv.slice(0, end);
  for (let index = 0; index < args.length; index++) {
    index += reader.read(args[index] ?? '', args[index + 1]);
  }
  if (end !== -1) for (const arg of argv.slice(end + 1)) reader.readFile(arg);
  return reader.finish();
}

class CommandLineReader {
  readonly #settings: ReadonlyMap<string, SettingDefinition>;
  readonly #keysByFlag: ReadonlyMap<string, string>;
  readonly #values = new Map<string, string>();
  readonly #switches = new Set<string>();
  #file: string | null = null;

  constructor(settings: ReadonlyMap<string, SettingDefinition>) {
    this.#settings = settings;
    this.#keysByFlag = new Map([...settings.keys()].map((key) => [toFlagName(key), key]));
  }

  /** Parses one argument and returns how many following arguments it consumed. */
  read(arg: string, next: string | undefined): number {
    if (!arg.startsWith('-') || arg === '-') {
      this.readFile(arg);
      return 0;
    }
    const equals = arg.indexOf('=');
    const flag = (equals === -1 ? arg : arg.slice(0, equals)).replaceAll('_', '-');
    const inline = equals === -1 ? undefined : arg.slice(equals + 1);
    if (inline === undefined && this.#readSwitch(flag)) return 0;
    const key = this.#keysByFlag.get(flag);
    if (key !== undefined) return this.#readValue(key, inline, next);
    const negated = this.#keysByFlag.get(flag.replace(/^--no-/, '--'));
    if (inline === undefined && negated !== undefined && this.#isBool(negated)) {
      this.#put(negated, 'false');
      return 0;
    }
    throw this.#unknown(flag);
  }

  readFile(arg: string): void {
    if (this.#file !== null || arg === '') {
      const text = `unexpected argument ${JSON.stringify(arg)}: expected at most one configuration file`;
      throw new SettingsError({ code: 'UNEXPECTED_ARGUMENT', text });
    }
    this.#file = arg;
  }

  finish(): CommandLine {
    const has = (flag: string): boolean => this.#switches.has(flag);
    return {
      action: ACTIONS.find((action) => has(`--${action}`)) ?? 'run',
      switches: { json: has('--json'), exitWithParent: has('--exit-with-parent') },
      file: this.#file,
      values: this.#values,
    };
  }

  #readSwitch(flag: string): boolean {
    const found = SWITCHES.find((entry) => entry.flag === flag || entry.short === flag);
    if (found !== undefined) this.#switches.add(found.flag);
    return found !== undefined;
  }

  #readValue(key: string, inline: string | undefined, next: string | undefined): number {
    if (this.#settings.get(key)?.hasFlag === false) {
      const text = `${toFlagName(key)} is not accepted, because other users can read command lines; set ${toVariableName(key)} or ${toFlagName(key)}-file`;
      throw new SettingsError({ code: 'UNKNOWN_FLAG', text });
    }
    if (inline !== undefined) {
      this.#put(key, inline);
      return 0;
    }
    if (this.#isBool(key)) {
      const hasValue = next !== undefined && parseBoolean(next) !== undefined;
      this.#put(key, hasValue ? next : 'true');
      return hasValue ? 1 : 0;
    }
    // Allow a single leading dash for negative numbers. Use `=` for values that start with two.
    if (next === undefined || next.startsWith('--')) {
      const text = `${toFlagName(key)} requires a value`;
      throw new SettingsError({ code: 'MISSING_FLAG_VALUE', text });
    }
    this.#put(key, next);
    return 1;
  }

  #put(key: string, value: string): void {
    const before = this.#values.get(key);
    const definition = this.#settings.get(key);
    if (before !== undefined && definition?.type === 'list' && definition.item !== undefined) {
      this.#values.set(key, `${before},${value}`);
      return;
    }
    if (before !== undefined) {
      const text = `${toFlagName(key)} was specified more than once`;
      throw new SettingsError({ code: 'REPEATED_FLAG', text });
    }
    this.#values.set(key, value);
  }

  #isBool(key: string): boolean {
    return this.#settings.get(key)?.type === 'bool';
  }

  #unknown(flag: string): SettingsError {
    const validFlags = [...SWITCHES.map((entry) => entry.flag), ...this.#keysByFlag.keys()];
    const near = findNearest(flag, validFlags);
    const hint = near === null ? '; see --help-all' : `, did you mean ${near}?`;
    return new SettingsError({ code: 'UNKNOWN_FLAG', text: `unknown flag ${flag}${hint}` });
  }
}
