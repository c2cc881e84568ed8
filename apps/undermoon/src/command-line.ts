import { parseArgs } from 'node:util';

import { suggestion } from '@undermoon/runtime';

import { CommandError } from './errors.ts';

/** A command-line flag. If `value` is set, it takes the next argument or the text after `=`. */
export interface Flag {
  /** The name without leading dashes. */
  readonly name: string;
  readonly short?: string;
  /** The placeholder for its value in the help text, such as `port`. */
  readonly value?: string;
  readonly doc: string;
  /** Lists it only in `--help-all`. */
  readonly isAdvanced?: boolean;
}

/** The parsed arguments and the environment of one command run. */
export interface Invocation {
  /** The positional arguments, one for each entry of `Command.args`, followed by those of `Command.rest`. */
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  has(flag: string): boolean;
  text(flag: string): string | null;
}

/** A CLI command and its help text. */
export interface Command {
  /** The command and its optional subcommand, such as `cluster list`. */
  readonly name: string;
  /** The names of the positional arguments. All are required. */
  readonly args: readonly string[];
  /** The name of any number of further arguments. They may start with a dash, as in `-@admin`. */
  readonly rest?: string;
  /** A one-line description for the command list. */
  readonly summary: string;
  /** Additional text for the command's own help page. */
  readonly details?: string;
  readonly flags: readonly Flag[];
  readonly examples: readonly string[];
  /** Returns the exit code. */
  run(invocation: Invocation): Promise<number>;
}

/** The subject of a help page: a command, a command group, or `null` for the whole program. */
export type Topic = Command | string | null;

/** The action that the command line requests. */
export type Request =
  | { readonly kind: 'help'; readonly topic: Topic; readonly isFull: boolean }
  | { readonly kind: 'version' }
  | { readonly kind: 'run'; readonly command: Command; readonly invocation: Invocation };

/** Flags that every command accepts. */
export const COMMON_FLAGS: readonly Flag[] = [
  { name: 'help', short: 'h', doc: 'Show the common options.' },
  { name: 'help-all', doc: 'Show all commands and options.' },
  { name: 'version', short: 'v', doc: 'Show the version.' },
];

/**
 * Parses a command line.
 * @throws CommandError USAGE, with a suggestion if the input looks like a typo
 */
export function parseCommandLine(
  argv: readonly string[],
  commands: readonly Command[],
  env: Invocation['env'],
): Request {
  const { command, group, rest } = findCommand(argv, commands);
  const { args: words, values } = parseFlags(rest, command);
  const isFull = values.has('help-all');
  if (isFull || values.has('help')) return { kind: 'help', topic: command ?? group, isFull };
  if (values.has('version')) return { kind: 'version' };
  if (command === null) return { kind: 'help', topic: null, isFull };
  checkArguments(words, command);
  return { kind: 'run', command, invocation: createInvocation(words, values, env) };
}

interface Found {
  readonly command: Command | null;
  /** The command group, if no subcommand was given. */
  readonly group: string | null;
  readonly rest: readonly string[];
}

function findCommand(argv: readonly string[], commands: readonly Command[]): Found {
  const [first = '', second = ''] = argv;
  if (first === '' || first.startsWith('-')) return { command: null, group: null, rest: argv };
  // Treat `help up` as `up --help`.
  if (first === 'help') return findCommand([...argv.slice(1), '--help'], commands);
  const single = commands.find(({ name }) => name === first);
  if (single !== undefined) return { command: single, group: null, rest: argv.slice(1) };
  const names = commands.map(({ name }) => name);
  const seconds = names
    .filter((name) => name.startsWith(`${first} `))
    .map((name) => name.slice(first.length + 1));
  if (seconds.length === 0) {
    const firsts = new Set(names.map((name) => name.split(' ')[0] ?? name));
    throw usage(
      `unknown command ${first}${suggestion(first, firsts, '') || '; see "undermoon --help"'}`,
    );
  }
  const pair = commands.find(({ name }) => name === `${first} ${second}`);
  if (pair !== undefined) return { command: pair, group: null, rest: argv.slice(2) };
  const isHelp = ['--help', '-h', '--help-all'].includes(second);
  if (isHelp) return { command: null, group: first, rest: argv.slice(1) };
  const choice = `${first} requires a subcommand: ${seconds.join(', ')}`;
  if (second === '' || second.startsWith('-')) throw usage(choice);
  throw usage(
    `unknown command ${first} ${second}${suggestion(second, seconds, '') || `; ${choice}`}`,
  );
}

interface Parsed {
  readonly args: readonly string[];
  /** Flag values by name. Boolean flags have an empty string. */
  readonly values: ReadonlyMap<string, string>;
}

function parseFlags(argv: readonly string[], command: Command | null): Parsed {
  const flags = [...(command?.flags ?? []), ...COMMON_FLAGS];
  const isDashedArgument = (arg: string): boolean =>
    command?.rest !== undefined && /^-(?:[^-].|\d)/.test(arg);
  const { tokens } = parseArgs({
    // Masked, because they would be split into short options.
    args: argv.map((arg) => (isDashedArgument(arg) ? ` ${arg}` : arg)),
    strict: false,
    tokens: true,
    allowPositionals: true,
    options: Object.fromEntries(flags.map((flag) => [flag.name, parserOption(flag)])),
  });
  const words: string[] = [];
  const values = new Map<string, string>();
  for (const token of tokens) {
    if (token.kind === 'positional') words.push(argv[token.index] ?? '');
    if (token.kind !== 'option') continue;
    const flag = flags.find(({ name }) => name === token.name);
    if (flag === undefined) throw unknownFlag(token.rawName, flags, command);
    if (values.has(flag.name)) throw usage(`--${flag.name} was specified more than once`);
    values.set(flag.name, readFlagValue(flag, token.value, token.inlineValue === true));
  }
  return { args: words, values };
}

function parserOption(flag: Flag): { type: 'string' | 'boolean'; short?: string } {
  const type = flag.value === undefined ? 'boolean' : 'string';
  return { type, ...(flag.short === undefined ? {} : { short: flag.short }) };
}

function readFlagValue(flag: Flag, value: string | undefined, isInline: boolean): string {
  if (flag.value === undefined) {
    if (value !== undefined) throw usage(`--${flag.name} does not take a value`);
    return '';
  }
  const isMissing = value === undefined || value === '' || (!isInline && value.startsWith('--'));
  if (isMissing) throw usage(`--${flag.name} requires a value: --${flag.name} <${flag.value}>`);
  return value;
}

function unknownFlag(
  rawName: string,
  flags: readonly Flag[],
  command: Command | null,
): CommandError {
  const known = flags.map(({ name }) => `--${name}`);
  const help = ['undermoon', ...(command === null ? [] : [command.name]), '--help'].join(' ');
  return usage(`unknown option ${rawName}${suggestion(rawName, known, '') || `; see "${help}"`}`);
}

function checkArguments(words: readonly string[], command: Command): void {
  const missing = command.args[words.length];
  if (missing !== undefined) {
    throw usage(`${command.name} requires <${missing}>. Usage: undermoon ${formatUsage(command)}`);
  }
  const extra = words[command.args.length];
  if (extra !== undefined && command.rest === undefined)
    throw usage(`unexpected argument ${JSON.stringify(extra)}`);
}

/** Formats a command and its arguments for a usage line. */
export function formatUsage(command: Command): string {
  const rest = command.rest === undefined ? [] : [`[...${command.rest}]`];
  return [command.name, ...command.args.map((arg) => `<${arg}>`), ...rest].join(' ');
}

function createInvocation(
  words: readonly string[],
  values: ReadonlyMap<string, string>,
  env: Invocation['env'],
): Invocation {
  return {
    args: words,
    env,
    has: (flag) => values.has(flag),
    text: (flag) => values.get(flag) ?? null,
  };
}

/** Reads an integer flag and checks its range. Returns `otherwise` if the flag is absent. */
export function readInteger(
  invocation: Invocation,
  flag: string,
  bounds: {
    readonly min: number;
    readonly max: number;
    readonly otherwise: number;
    /** An extra constraint for the error message, such as `a multiple of 4`. The caller enforces it. */
    readonly also?: string;
  },
): number {
  const text = invocation.text(flag);
  if (text === null) return bounds.otherwise;
  const value = /^\d{1,9}$/.test(text) ? Number(text) : Number.NaN;
  if (value >= bounds.min && value <= bounds.max) return value;
  const also = bounds.also === undefined ? '' : `, ${bounds.also}`;
  throw usage(
    `--${flag}: expected an integer from ${bounds.min} to ${bounds.max}${also}, got ${JSON.stringify(text)}`,
  );
}

/** Creates a usage error (exit code 2). */
export function usage(message: string): CommandError {
  return new CommandError('USAGE', message);
}
