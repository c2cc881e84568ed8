// The adapter between the tables of commands and cac. See docs/design/control-plane.md#packages-and-settings.
import { cac, type Command } from 'cac';

import type { SettingsErrorCode } from '../errors.ts';
import { suggestFlag } from './suggest-flag.ts';

/** A command-line flag. If `value` is set, it takes the next argument or the text after `=`. */
export interface Flag {
  /** The name without leading dashes. */
  readonly name: string;
  readonly short?: string;
  /** The placeholder for its value in the help text, such as `port`. */
  readonly value?: string | undefined;
  readonly doc: string;
  /** Its heading in the help text. Default: `Options`. */
  readonly group?: string;
  /** Lists it only in `--help-all`. */
  readonly isAdvanced?: boolean;
  /** Allows it more than once. The values are joined with commas. */
  readonly isRepeatable?: boolean;
  /** Keeps it out of suggestions, because it is refused or has no effect. */
  readonly isDiscouraged?: boolean;
}

/** The arguments and flags that a command accepts. */
export interface CommandSyntax {
  /** One or more words, such as `cluster list`. Empty for a program without commands. */
  readonly name: string;
  /** The names of the positional arguments. They are required, except for one in brackets, as in `[cluster]`. */
  readonly args: readonly string[];
  /** The name of one further argument that may be omitted. */
  readonly optional?: string;
  /** The name of any number of further arguments. After a required one, they may start with a dash, as in `-@admin`. */
  readonly rest?: string;
  readonly flags: readonly Flag[];
}

/** The result of `parseCommand`. All values are exactly as they were typed. */
export interface ParsedCommand {
  readonly args: readonly string[];
  /** The flags that were given, by name. One that takes no value has an empty string. */
  readonly flags: ReadonlyMap<string, string>;
}

/** Creates the errors that `parseCommand` throws. */
export interface SyntaxErrors {
  /** `hint` is `, did you mean --x?`, or empty if no flag is similar. */
  readonly unknownFlag: (flag: string, hint: string) => Error;
  /** Creates the error for any other mistake, which `text` describes. */
  readonly invalid: (text: string, code: SettingsErrorCode) => Error;
}

/** Flags that every command accepts, by precedence. With any of them, its arguments are not checked. */
export const COMMON_FLAGS: readonly Flag[] = [
  { name: 'help-all', doc: 'Show the full help.' },
  { name: 'help', short: 'h', doc: 'Show the common options.' },
  { name: 'version', short: 'v', doc: 'Show the version.' },
];

/** Precedes each value, so that cac takes neither `0123` for a number nor `-1` for a flag. No argument can contain it. */
const ESCAPE = '\0';

/** Formats a command and its arguments in the syntax of cac: `user set <cluster> <user> [...rules]`. */
export function formatUsage({ name, args, optional, rest }: CommandSyntax): string {
  const last = rest ? `...${rest}` : optional;
  const first = args.map((arg) => (arg.startsWith('[') ? arg : `<${arg}>`));
  return [name, ...first, ...(last ? [`[${last}]`] : [])].join(' ');
}

/** Formats a flag in the syntax of cac: `-n, --count <number>`. */
export function formatFlag({ name, short, value }: Flag): string {
  return `${short ? `-${short}, ` : ''}--${name}${value ? ` <${value}>` : ''}`;
}

/**
 * Registers a command with cac, which parses and checks `argv`, the arguments after the name of the command.
 * @throws One of `errors` if a flag is unknown, repeated or lacks its value, or if an argument is missing or unexpected
 */
export function parseCommand(
  program: string,
  syntax: CommandSyntax,
  argv: readonly string[],
  errors: SyntaxErrors,
): ParsedCommand {
  const known = [...syntax.flags, ...COMMON_FLAGS];
  const cli = cac(program);
  // cac gives a flag such as `--no-color` a default, with which it would always count as given.
  const command = cli.command(formatUsage(syntax)).ignoreOptionDefaultValue();
  for (const flag of known) command.option(formatFlag(flag), flag.doc);
  const suggested = known.filter(({ isDiscouraged }) => !isDiscouraged);
  const escaped = escapeValues(argv, command, suggested, errors);
  // cac matches a single argument, so a name of several words is passed as one.
  const parsed = cli.parse(['node', program, syntax.name, ...escaped]);
  // cac sets the arguments after `--` aside, but they count as positional ones.
  const literals = [parsed.options['--']].flat().map(String);
  const args = [...parsed.args.map((arg) => arg.slice(ESCAPE.length)), ...literals];
  cli.args = args;
  const flags = new Map<string, string>();
  for (const [index, { name, value, isRepeatable }] of known.entries()) {
    const given: unknown[] = [parsed.options[command.options[index]?.name ?? name] ?? []].flat();
    if (given.length > 1 && !isRepeatable)
      throw errors.invalid(`--${name} was specified more than once`, 'REPEATED_FLAG');
    if (value !== undefined && given.includes(true)) {
      const text = `--${name} requires a value: --${name} <${value}>`;
      throw errors.invalid(text, 'MISSING_FLAG_VALUE');
    }
    const texts = given.map((each) => (typeof each === 'string' ? each.slice(ESCAPE.length) : ''));
    if (given.length > 0) flags.set(name, texts.join(','));
  }
  if (COMMON_FLAGS.some(({ name }) => flags.has(name))) return { args, flags };
  try {
    command.checkRequiredArgs();
    command.checkUnusedArgs();
  } catch {
    // The message of cac does not name the missing argument.
    const missing = syntax.args.filter((arg) => !arg.startsWith('['))[args.length];
    const text = missing
      ? `${syntax.name} requires <${missing}>`
      : `unexpected argument ${JSON.stringify(args[command.args.length])}`;
    throw errors.invalid(`${text}. Usage: ${program} ${command.rawName}`, 'UNEXPECTED_ARGUMENT');
  }
  return { args, flags };
}

/** Also rejects unknown flags, because cac would report them in camel case and without a suggestion. */
function escapeValues(
  argv: readonly string[],
  command: Command,
  suggested: readonly Flag[],
  errors: SyntaxErrors,
): string[] {
  const options = new Map(
    command.options.flatMap((option) =>
      (option.rawName.match(/(?<=^| )-[\w-]+/g) ?? []).map((flag) => [flag, option] as const),
    ),
  );
  const allowsDashes = command.args.slice(1).some(({ variadic }) => variadic);
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length;
  const escaped = argv.slice(0, end).map((arg, index) => {
    const followsFlag = options.get(argv[index - 1] ?? '')?.required === true;
    const flagPattern = followsFlag ? /^--/ : allowsDashes ? /^-(?:-|\D$)/ : /^-./;
    if (!flagPattern.test(arg)) return ESCAPE + arg;
    // A value can be attached, as in `--count=5` and `-n5`.
    const [, flag = arg, value] = /^(-\w(?=\d)|[^=]+(?==))=?(.*)/s.exec(arg) ?? [];
    const option = options.get(flag);
    if (option === undefined) {
      // Whatever follows the name may be a password, as in `-aSECRET`.
      const name = /^(?:--[\w-]*|-.)/s.exec(flag)?.[0] ?? flag;
      throw errors.unknownFlag(name === flag ? flag : `${name}...`, suggestFlag(flag, suggested));
    }
    // Unless it is spelled `--dryRun`, cac lets `--dry-run` consume the next argument.
    if (value === undefined) return `--${option.name}`;
    if (option.required) return `--${option.name}=${ESCAPE}${value}`;
    throw errors.invalid(`${flag} does not take a value`, 'UNEXPECTED_ARGUMENT');
  });
  return [...escaped, ...argv.slice(end)];
}
