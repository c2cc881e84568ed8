import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';

import { getErrorMessage, parseSecretLines, SECRETS_BYTES_MAX } from '@undermoon/runtime';
import { readTextStream } from '@undermoon/runtime/node';

import { usage } from '../command-line.ts';
import { CommandError } from '../errors.ts';

/**
 * Reads passwords or tokens from stdin, in the format of a secret file.
 * @throws CommandError USAGE if there is none, or a line is invalid
 */
export async function readSecretsFromStdin(): Promise<string[]> {
  try {
    return parseSecretLines(
      await readTextStream(process.stdin, 'stdin', SECRETS_BYTES_MAX),
      'stdin',
    );
  } catch (error) {
    throw usage(getErrorMessage(error));
  }
}

/**
 * Prompts for a password twice, without echoing it.
 * @throws CommandError USAGE if stdin is not a terminal, FAILED if the entries are empty or differ
 */
export async function promptForPassword(): Promise<string> {
  const { stdin, stderr } = process;
  if (!stdin.isTTY) {
    throw usage('cannot prompt for a password: stdin is not a terminal. Pass --password-stdin');
  }
  const output = new Writable({ write: (_chunk, _encoding, done) => done() });
  const terminal = createInterface({ input: stdin, output, terminal: true, historySize: 0 });
  const lines = terminal[Symbol.asyncIterator]();
  const prompt = async (label: string): Promise<string> => {
    stderr.write(label);
    const line = await lines.next();
    stderr.write('\n');
    if (line.done === true || line.value === '')
      throw new CommandError('FAILED', 'cancelled; nothing was changed');
    return line.value;
  };
  try {
    const password = await prompt('Password: ');
    if (password === (await prompt('Repeat the password: '))) return password;
    throw new CommandError('FAILED', 'the passwords differ; nothing was changed');
  } finally {
    terminal.close();
  }
}
