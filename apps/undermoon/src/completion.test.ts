import { execFileSync } from 'node:child_process';

import { expect, it } from 'vitest';

import { loadCommands } from './commands/all-commands.ts';
import { formatCompletion } from './completion.ts';

const COMMANDS = await loadCommands();

/** Has bash complete the last word of a command line. */
function complete(line: string): string[] {
  const script = `${formatCompletion('bash', COMMANDS)}
    COMP_WORDS=(undermoon "$@"); COMP_CWORD=$#
    _undermoon; echo "\${COMPREPLY[*]}"`;
  const output = execFileSync('bash', ['-s', '--', ...line.split(' ')], { input: script });
  return output.toString().split(/\s/).filter(Boolean);
}

it.each([
  ['do', ['doctor']],
  ['help clu', ['cluster']],
  ['token ', ['create', 'list', 'revoke']],
  ['cluster config ', ['get', 'set', 'unset']],
  ['cluster config set ', []],
  ['cluster scale demo --sh', ['--shards']],
  ['top --count 1 --int', ['--interval']],
  ['top --count ', []],
  ['upgrade demo --ru', ['--run']],
  ['--ver', ['--version']],
])('bash completes "undermoon %s"', (line, words) => {
  expect(complete(line)).toEqual(words);
});
