import path from 'node:path';

import { parseQuantity, quoteForShell } from '@undermoon/runtime';
import {
  COMMON_FLAGS,
  formatUsage,
  parseCommand,
  type CommandSyntax,
  type Flag,
} from '@undermoon/settings/cli';

import { CommandError } from './errors.ts';
import { findAdvice, suggestCommands } from './suggest-command.ts';

export type { Flag } from '@undermoon/settings/cli';

/** The parsed arguments and the environment of one command run. */
export interface Invocation {
  readonly command: Command;
  /** The positional arguments. `runWithBroker` fills in an omitted `[cluster]`. */
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  has(flag: string): boolean;
  text(flag: string): string | null;
  /** Call it once the command has changed something. A failure then exits with code 4, because 1 means unchanged. */
  readonly onChange?: () => void;
}

/** A CLI command and its help text. */
export interface Command extends CommandSyntax {
  /** A one-line description for the command list. */
  readonly summary: string;
  /** Additional text for the command's own help page. */
  readonly details?: string;
  readonly examples: readonly string[];
  /** A service runs it, so only `--help-all` lists it. */
  readonly isAdvanced?: boolean;
  /** Checks whether ambiguous arguments start after `[cluster]`. Required with `rest`; otherwise their number decides. */
  readonly omitsCluster?: (args: readonly string[]) => boolean;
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
  const { words, rest } = splitCommandLine(argv, commands, env);
  const name = words.join(' ');
  const command = commands.find((each) => each.name === name);
  const syntax = command ?? { name, args: [], flags: [] };
  const { args, flags } = parseCommand('undermoon', syntax, rest, {
    invalid: (text, code) =>
      usage(code === 'UNEXPECTED_ARGUMENT' ? `${text}${formatExamples(command)}` : text),
    unknownFlag: (flag, hint) =>
      usage(`unknown option ${flag}${adviseOnFlag(flag, hint, syntax, commands)}`),
  });
  const isFull = flags.has('help-all');
  const isHelp = isFull || flags.has('help');
  if (flags.has('version') && !isHelp) return { kind: 'version' };
  if (isHelp || !command) return { kind: 'help', topic: command ?? (name || null), isFull };
  const empty = command.flags.find((flag) => flag.value && flags.get(flag.name) === '');
  if (empty) throw usage(`--${empty.name} requires a value: --${empty.name} <${empty.value}>`);
  const has = (flag: string): boolean => flags.has(flag);
  const text = (flag: string): string | null => flags.get(flag) ?? null;
  return { kind: 'run', command, invocation: { command, args, env, has, text } };
}

/** Separates the words of a command, or of a group whose help is requested, from the arguments around them. */
function splitCommandLine(
  argv: readonly string[],
  commands: readonly Command[],
  env: Invocation['env'],
): { words: string[]; rest: string[] } {
  const [words, flags, queue]: [string[], string[], string[]] = [[], [], [...argv]];
  const common = new Set<string>();
  let choices = listSubcommands(commands, '');
  while (choices.length > 0 && queue.length > 0) {
    const arg = queue.shift() ?? '';
    const request = COMMON_FLAGS.find((flag) => arg === flag.name || isFlag(arg, flag));
    if (request) common.add(`--${request.name}`);
    else if (choices.includes(arg)) words.push(arg);
    // Before the command, it was meant for npx.
    else if (arg === '--') continue;
    else if (argv[0] === '-h' && /^localhost$|\./.test(arg))
      throw usage('-h shows the help. To choose a host, pass --broker <url>');
    else if (arg.startsWith('-'))
      flags.push(arg, ...queue.splice(0, Number(isValue(arg, queue[0], choices, commands))));
    else throw usage(explainUnknownCommand(words, [arg, ...queue], commands, env));
    choices = listSubcommands(commands, words.join(' '));
  }
  if (choices.length === 0)
    return { words, rest: [...common, ...flags, ...queue.filter((arg) => !common.has(arg))] };
  if (common.size > 0 || argv.length === 0) return { words, rest: [...common] };
  if (words.length > 0) throw usage(describeGroup(words, commands));
  // Leaves an unknown flag to the parser, which names it.
  if (findFlags(flags[0]?.split('=')[0] ?? '', commands).length === 0)
    return { words, rest: flags };
  throw usage('the options require a command, such as "up" or "status"; see "undermoon --help"');
}

function isFlag(arg: string, { name, short }: Flag): boolean {
  return arg === `--${name}` || (short !== undefined && arg === `-${short}`);
}

function findFlags(arg: string, commands: readonly Command[]): Flag[] {
  return commands.flatMap(({ flags }) => flags.filter((flag) => isFlag(arg, flag)));
}

/** Checks whether `next` is the value of a flag that precedes the command. */
function isValue(
  flag: string,
  next: string | undefined,
  choices: readonly string[],
  commands: readonly Command[],
): boolean {
  if (next === undefined || next.startsWith('--') || flag.includes('=')) return false;
  const kinds = new Set(findFlags(flag, commands).map(({ value }) => value !== undefined));
  return kinds.size === 1 ? kinds.has(true) : !choices.includes(next);
}

function describeGroup(words: readonly string[], commands: readonly Command[]): string {
  const group = words.join(' ');
  const text = `${group} requires a subcommand: ${listSubcommands(commands, group).join(', ')}`;
  return [text, findAdvice(group) ?? []].flat().join('\n');
}

function explainUnknownCommand(
  words: readonly string[],
  typed: readonly string[],
  commands: readonly Command[],
  env: Invocation['env'],
): string {
  const [word = ''] = typed;
  // The rest may be a URL with a password.
  const title = `unknown command ${[...words, word.replace(/:\/\/.*/s, '://...')].join(' ')}`;
  const names = suggestCommands(
    commands.map(({ name }) => name),
    words,
    typed,
  );
  const matches = commands.filter(({ name }) => names.includes(name));
  const advice = findAdvice(words.find((each) => each !== 'cluster') ?? word);
  if (matches.length === 0) {
    if (advice !== undefined && words[0] !== 'proxy') return `${title}. ${advice}`;
    return `${title}; ${words.length > 0 ? describeGroup(words, commands) : 'see "undermoon --help"'}`;
  }
  const self = isRunByNpx(env) ? 'npx undermoon' : 'undermoon';
  const width = Math.max(...matches.map((command) => formatUsage(command).length));
  const lines = matches.map(
    (each) => `  ${self} ${formatUsage(each).padEnd(width)}  # ${each.summary}`,
  );
  return [`${title}, did you mean:`, ...lines, advice ?? []].flat().join('\n');
}

/** Continues the message about an unknown flag. `hint` names a similar flag, or is empty. */
function adviseOnFlag(
  flag: string,
  hint: string,
  syntax: CommandSyntax,
  commands: readonly Command[],
): string {
  const form = formatUsage(syntax);
  const argument = ['--cluster', '--name'].includes(flag)
    ? 'cluster|name'
    : /^--(\w+)$/.exec(flag)?.[1];
  if (argument !== undefined && new RegExp(`[<[](?:${argument})[>\\]]`).test(form))
    return `; pass the value as an argument: undermoon ${form}`;
  if (hint !== '') return hint;
  const owners = commands.filter((command) => findFlags(flag, [command]).length > 0);
  const list = owners.map(({ name }) => `"${name}"`).join(', ');
  const where = owners.length > 0 && owners.length <= 4 ? ` (an option of ${list})` : '';
  return `${where}; see "${`undermoon ${syntax.name}`.trim()} --help"`;
}

/** Formats the lines that end an error about the arguments of a command. */
export function formatExamples(command: Command | undefined): string {
  const lines = command?.examples.slice(0, 3) ?? [];
  return lines.length === 0 ? '' : ['\nExamples:', ...lines].join('\n  ');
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
  // With `seconds`, a duration such as `1m30s` is accepted too.
  const unit = invocation.command.flags.find(({ name }) => name === flag)?.value ?? '';
  const value = /^\d{1,9}$/.test(text) ? Number(text) : parseQuantity(text, unit);
  if (value !== null && value >= bounds.min && value <= bounds.max) return value;
  const also = bounds.also === undefined ? '' : `, ${bounds.also}`;
  throw usage(
    `--${flag}: expected ${unit === 'seconds' ? 'whole seconds' : 'an integer'} from ${bounds.min} to ${bounds.max}${also}, got ${JSON.stringify(text)}`,
  );
}

/** Checks whether npx finds this program by its name. It would look up one that it has fetched from a URL in the registry. */
function isRunByNpx(env: Invocation['env']): boolean {
  return env['npm_command'] === 'exec' && !isInNpxCache();
}

function isInNpxCache(): boolean {
  return process.argv[1]?.includes('/_npx/') === true;
}

/** Returns the prefix of suggested commands. With `npx` or `npm start`, `undermoon` is not in PATH. */
export function getOwnCommand({ env }: Invocation): string {
  if (isRunByNpx(env)) return 'npx undermoon';
  const file = process.argv[1] ?? '';
  // The launcher of the release archive runs the script next to its Node.js.
  const isRelease = file.startsWith(path.join(path.dirname(process.execPath), 'node_modules'));
  return isRelease || (path.basename(file) === 'undermoon' && !isInNpxCache())
    ? 'undermoon'
    : `node ${quoteForShell(file)}`;
}

/** Creates a usage error (exit code 2). */
export function usage(message: string): CommandError {
  return new CommandError('USAGE', message);
}
