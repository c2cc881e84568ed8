import { checkRequirements, type Requirement } from '@undermoon/settings/cli';

import { usage, type Invocation } from './command-line.ts';

interface FlagRequirement extends Requirement<Invocation> {
  /** The commands that it applies to. Default: every command that has the flags. */
  readonly commands?: readonly string[];
}

/** The flags that have an effect only in combination with others. */
const REQUIREMENTS: readonly FlagRequirement[] = [
  {
    commands: ['cluster rebalance'],
    names: ['threshold', 'sample'],
    isMet: (line) => !['slots', 'masters'].includes(line.text('by') ?? 'slots'),
    otherwise: 'without --by memory or --by traffic',
    isError: true,
  },
  { commands: ['doctor'], names: ['proxy'], ...requireFlag('bundle'), isError: true },
  { commands: ['events'], names: ['expand'], ...excludeFlag('raw') },
  { commands: ['events'], names: ['expand'], ...excludeFlag('json') },
  {
    commands: ['top', 'hotkeys', 'bigkeys', 'slowlog'],
    names: ['broker-token-file', 'backend-tls'],
    ...excludeFlag('proxy'),
  },
  { commands: ['cluster migrations'], names: ['limit', 'speed'], ...excludeFlag('dry-run') },
  { commands: ['backup restore'], names: ['yes'], ...excludeFlag('dry-run') },
  { commands: ['standby demote'], names: ['force'], ...requireFlag('undo'), isError: true },
  { commands: ['standby demote'], names: ['yes'], ...requireFlag('force') },
  { commands: ['standby promote'], names: ['unfenced', 'yes'], ...requireFlag('force') },
  { commands: ['backup verify'], names: ['temp-dir', 'backend-tls'], ...requireFlag('replay') },
  { commands: ['backup export', 'backup verify'], names: ['temp-dir'], ...excludeFlag('scratch') },
  {
    commands: ['import'],
    names: ['speed', 'force', 'on-extra', 'allow-clock-skew'],
    isMet: (line) => !line.has('verify') || line.has('cut-over'),
    otherwise: 'with --verify, which imports nothing without --cut-over',
  },
  { commands: ['import'], names: ['allow-writable-replicas'], ...requireFlag('cut-over') },
  { commands: ['import'], names: ['on-extra'], ...requireFlag('on-conflict') },
  {
    commands: ['import'],
    names: ['on-duplicate'],
    isMet: mayMergeKeys,
    otherwise: 'with one source and no --db. For keys that the cluster has, pass --on-conflict',
  },
  { names: ['detach', 'service'], ...excludeFlag('dry-run') },
  {
    names: ['tls-ca-file', 'tls-cert-file', 'tls-key-file', 'tls-server-name'],
    isMet: mayUseTls,
    otherwise: 'with --tls-mode disabled',
  },
];

/**
 * Returns a warning for each flag that has no effect.
 * @throws CommandError USAGE if the command must not run without that effect
 */
export function checkFlags(invocation: Invocation): readonly string[] {
  const { command } = invocation;
  const given = command.flags.filter(({ name }) => invocation.has(name));
  const { errors, warnings } = checkRequirements(
    REQUIREMENTS.filter(({ commands }) => commands?.includes(command.name) ?? true),
    invocation,
    new Map(given.map(({ name }) => [name, `--${name}`])),
  );
  if (errors.length > 0) throw usage(errors.join('\n'));
  return warnings;
}

function requireFlag(flag: string): Omit<FlagRequirement, 'names'> {
  return { isMet: (line) => line.has(flag), otherwise: `without --${flag}` };
}

function excludeFlag(flag: string): Omit<FlagRequirement, 'names'> {
  return { isMet: (line) => !line.has(flag), otherwise: `with --${flag}` };
}

/**
 * Checks whether an import can read the same key twice. A source that is neither a URL nor an RDB file can be a
 * directory of files.
 */
function mayMergeKeys(line: Invocation): boolean {
  const sources = line.args.slice(line.command.omitsCluster?.(line.args) === true ? 0 : 1);
  return line.has('db') || sources.length > 1 || !/:\/\/|\.rdb$/.test(sources.join());
}

/** Checks whether any connection may use TLS. `--backend-tls` and the scheme of a URL turn TLS on whatever the mode is. */
function mayUseTls(line: Invocation): boolean {
  const { args, command, env } = line;
  if (line.text('tls-mode')?.toLowerCase() !== 'disabled') return true;
  if (line.has('backend-tls') || env['UNDERMOON_BACKEND_TLS']) return true;
  const texts = [
    ...args,
    ...command.flags.map(({ name }) => line.text(name)),
    env['UNDERMOON_BROKER'],
  ];
  return /(?:http|redis|valkey)s:/i.test(texts.join());
}
