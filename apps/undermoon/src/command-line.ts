import path from 'node:path';

import { suggestion } from '@undermoon/runtime';
import { parseCommand, type CommandSyntax } from '@undermoon/settings/cli';

import { CommandError } from './errors.ts';

export type { Flag } from '@undermoon/settings/cli';

/** The parsed arguments and the environment of one command run. */
export interface Invocation {
  /** The positional arguments, one for each entry of `Command.args`, followed by those of `Command.rest`. */
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  has(flag: string): boolean;
  text(flag: string): string | null;
}

/** A CLI command and its help text. */
export interface Command extends CommandSyntax {
  /** A one-line description for the command list. */
  readonly summary: string;
  /** Additional text for the command's own help page. */
  readonly details?: string;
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

/**
 * Parses a command line.
 * @throws CommandError USAGE, with a suggestion if the input looks like a typo
 */
export function parseCommandLine(
  argv: readonly string[],
  commands: readonly Command[],
  env: Invocation['env'],
): Request {
  if (argv[0] === 'help') {
    const topic = argv.filter((arg) => !['help', '--help', '-h'].includes(arg));
    return parseCommandLine([...topic, '--help'], commands, env);
  }
  const words = readCommandWords(argv, commands);
  const name = words.join(' ');
  const command = commands.find((each) => each.name === name);
  const help = `; see "${['undermoon', ...words].join(' ')} --help"`;
  const syntax = command ?? { name, args: [], flags: [] };
  const { args, flags } = parseCommand('undermoon', syntax, argv.slice(words.length), {
    invalid: usage,
    unknownFlag: (flag, hint) => usage(`unknown option ${flag}${hint || help}`),
  });
  const isFull = flags.has('help-all');
  const isHelp = isFull || flags.has('help');
  if (flags.has('version') && !isHelp) return { kind: 'version' };
  if (isHelp || !command) return { kind: 'help', topic: command ?? (name || null), isFull };
  const empty = command.flags.find((flag) => flag.value && flags.get(flag.name) === '');
  if (empty) throw usage(`--${empty.name} requires a value: --${empty.name} <${empty.value}>`);
  const has = (flag: string): boolean => flags.has(flag);
  const text = (flag: string): string | null => flags.get(flag) ?? null;
  return { kind: 'run', command, invocation: { args, env, has, text } };
}

/** Returns the leading arguments that name a command, or a group whose help is requested. */
function readCommandWords(argv: readonly string[], commands: readonly Command[]): string[] {
  for (let count = 0; ; count++) {
    const words = argv.slice(0, count);
    const group = words.join(' ');
    const choices = listSubcommands(commands, group);
    const word = argv[count] ?? '';
    if (choices.includes(word)) continue;
    if (choices.length === 0 || ['--help', '-h', '--help-all'].includes(word)) return words;
    const advice = group
      ? `${group} requires a subcommand: ${choices.join(', ')}`
      : 'see "undermoon --help"';
    if (word !== '' && !word.startsWith('-')) {
      const hint = suggestion(word, choices, '') || `; ${advice}`;
      throw usage(`unknown command ${[...words, word].join(' ')}${hint}`);
    }
    if (group === '') return words;
    throw usage(advice);
  }
}

/** Lists the words that can follow a group such as `cluster`, or the first words if `group` is empty. */
export function listSubcommands(commands: readonly Command[], group: string): string[] {
  const prefix = group && `${group} `;
  const members = commands.filter(({ name }) => name.startsWith(prefix));
  return [...new Set(members.flatMap(({ name }) => name.slice(prefix.length).split(' ', 1)))];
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

/** Returns the prefix of suggested commands. With `npx` or `npm start`, `undermoon` is not in PATH. */
export function getOwnCommand({ env }: Invocation): string {
  if (env['npm_command'] === 'exec') return 'npx undermoon';
  const file = process.argv[1] ?? '';
  return path.basename(file) === 'undermoon' ? 'undermoon' : `node ${path.relative('.', file)}`;
}

/** Creates a usage error (exit code 2). */
export function usage(message: string): CommandError {
  return new CommandError('USAGE', message);
}
