import { describe, expect, it } from 'vitest';

import { parseCommandLine, readInteger, type Command, type Request } from './command-line.ts';
import { CommandError } from './errors.ts';

const COMMANDS: readonly Command[] = [
  command('up', [], ['nodes', 'dir']),
  command('cluster list', [], []),
  command('cluster info', ['name'], []),
];

function command(name: string, args: string[], values: string[]): Command {
  const flags = [
    ...values.map((flag) => ({ name: flag, value: 'x', doc: '' })),
    { name: 'json', doc: '' },
    { name: 'yes', short: 'y', doc: '' },
  ];
  return { name, args, flags, summary: 'Does it.', examples: [], run: () => Promise.resolve(0) };
}

function parse(line: string): Request {
  return parseCommandLine(line === '' ? [] : line.split(' '), COMMANDS, {});
}

function getUsageError(line: string): string {
  try {
    parse(line);
  } catch (error) {
    if (error instanceof CommandError && error.code === 'USAGE') return error.message;
    throw error;
  }
  return 'no refusal';
}

describe('parseCommandLine', () => {
  it('parses commands and subcommands, with flags in both forms', () => {
    const up = parse('up --nodes 8 --dir=/tmp/x=y --json');
    expect(up).toMatchObject({ kind: 'run', command: { name: 'up' } });
    if (up.kind !== 'run') throw new Error('not a run');
    expect(up.invocation.text('nodes')).toBe('8');
    expect(up.invocation.text('dir')).toBe('/tmp/x=y');
    expect(up.invocation.has('json')).toBe(true);
    expect(up.invocation.has('yes')).toBe(false);
    const info = parse('cluster info -y 007');
    if (info.kind !== 'run') throw new Error('not a run');
    expect(info.command.name).toBe('cluster info');
    expect(info.invocation.args).toEqual(['007']);
    expect(info.invocation.has('yes')).toBe(true);
  });

  it.each([
    ['--dir cluster --json up', 'up', [], 'cluster'],
    ['--json --dir=x up', 'up', [], 'x'],
    ['-y cluster --json info help', 'cluster info', ['help'], null],
  ])('accepts the flags before the command in "%s"', (line, name, args, dir) => {
    const request = parse(line);
    if (request.kind !== 'run') throw new Error('not a run');
    expect(request.invocation).toMatchObject({ command: { name }, args });
    expect(request.invocation.text('dir')).toBe(dir);
    expect(request.invocation.has('json')).toBe(true);
  });

  it('shows help and version, with and without a command or a group', () => {
    for (const line of ['', '-h', '--help', 'help', 'help help', 'help --help']) {
      expect(parse(line)).toEqual({ kind: 'help', topic: null, isFull: false });
    }
    for (const line of ['cluster -h', 'cluster --help', 'help cluster']) {
      expect(parse(line)).toEqual({ kind: 'help', topic: 'cluster', isFull: false });
    }
    expect(parse('cluster --help-all')).toEqual({ kind: 'help', topic: 'cluster', isFull: true });
    expect(parse('up --help')).toMatchObject({ kind: 'help', topic: { name: 'up' } });
    expect(parse('help up')).toMatchObject({ kind: 'help', topic: { name: 'up' } });
    expect(parse('cluster info --help')).toMatchObject({ topic: { name: 'cluster info' } });
    expect(parse('help cluster info')).toMatchObject({ topic: { name: 'cluster info' } });
    expect(parse('--version')).toEqual({ kind: 'version' });
  });

  it.each([
    ['pu', 'unknown command pu, did you mean:\n  undermoon up  # Does it.'],
    ['frobnicate', 'unknown command frobnicate; see "undermoon --help"'],
    ['clustr list', 'unknown command clustr, did you mean:\n  undermoon cluster list  # Does it.'],
    ['cluster', 'cluster requires a subcommand: list, info'],
    [
      'cluster lists',
      'unknown command cluster lists, did you mean:\n  undermoon cluster list  # Does it.',
    ],
    [
      'cluster frobnicate',
      'unknown command cluster frobnicate; cluster requires a subcommand: list, info',
    ],
    ['cluster info', 'cluster info requires <name>. Usage: undermoon cluster info <name>'],
    ['cluster info a b', 'unexpected argument "b". Usage: undermoon cluster info <name>'],
    ['up now', 'unexpected argument "now". Usage: undermoon up'],
    ['up --nods 4', 'unknown option --nods, did you mean --nodes?'],
    ['up --no-json', 'unknown option --no-json; see "undermoon up --help"'],
    ['up -x', 'unknown option -x; see "undermoon up --help"'],
    ['-aSECRET', 'unknown option -a...; see "undermoon --help"'],
    ['up -aSEC=RET', 'unknown option -a...; see "undermoon up --help"'],
    ['up --auth:SECRET', 'unknown option --auth...; see "undermoon up --help"'],
    ['--frob', 'unknown option --frob; see "undermoon --help"'],
    ['help pu', 'unknown command pu, did you mean:\n  undermoon up  # Does it.'],
    ['-a SECRET up', 'unknown option -a; see "undermoon up --help"'],
    ['--json', 'the options require a command, such as "up" or "status"; see "undermoon --help"'],
    ['up --nodes', '--nodes requires a value: --nodes <x>'],
    ['up --nodes --json', '--nodes requires a value: --nodes <x>'],
    ['up --nodes=', '--nodes requires a value: --nodes <x>'],
    ['up --json=yes', '--json does not take a value'],
    ['up --nodes 4 --nodes 8', '--nodes was specified more than once'],
  ])('rejects "%s"', (line, message) => {
    expect(getUsageError(line)).toBe(message);
  });
});

describe('readInteger', () => {
  const bounds = { min: 4, max: 400, otherwise: 4 };

  it('accepts integers in range and falls back to the default', () => {
    for (const [line, value] of [
      ['up --nodes 8', 8],
      ['up', 4],
    ] as const) {
      const request = parse(line);
      if (request.kind !== 'run') throw new Error('not a run');
      expect(readInteger(request.invocation, 'nodes', bounds)).toBe(value);
    }
  });

  it.each(['3', '401', '4.5', '1e2', '0x10', 'four', '-4', '9999999999999'])(
    'rejects %s',
    (text) => {
      const request = parse(`up --nodes=${text}`);
      if (request.kind !== 'run') throw new Error('not a run');
      expect(() => readInteger(request.invocation, 'nodes', bounds)).toThrow(
        `--nodes: expected an integer from 4 to 400, got "${text}"`,
      );
    },
  );
});
