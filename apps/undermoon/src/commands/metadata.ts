import { writeFile } from 'node:fs/promises';

import { getErrorMessage } from '@undermoon/runtime';
import { readTextFile } from '@undermoon/runtime/node';

import type { Command } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { printJson, printText } from '../output/print.ts';
import { runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { requireConfirmation, YES_FLAG } from './confirm.ts';

/** The most that a broker accepts. */
const DUMP_BYTES_MAX = 256 * 2 ** 20;

/** `undermoon metadata …`. */
export const METADATA_COMMANDS: readonly Command[] = [
  {
    name: 'metadata dump',
    args: ['file'],
    summary: "Back up the broker's metadata to a new file.",
    details: 'Only you can read the file, because it has the hashes of tokens and passwords.',
    flags: BROKER_FLAGS,
    examples: ['undermoon metadata dump metadata-$(date +%F).json'],
    run: (invocation) => runWithBroker(invocation, dump),
  },
  {
    name: 'metadata restore',
    args: ['file'],
    summary: "Replace the broker's metadata with a dump.",
    details: 'The broker rejects a dump whose epoch is lower than its own.',
    flags: [
      { name: 'tokens', doc: 'Also restore the tokens, even those that were revoked since' },
      YES_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon metadata restore metadata.json'],
    run: (invocation) => runWithBroker(invocation, restore),
  },
];

/**
 * Writes a file with the mode 0600. It never overwrites one, because a failed write would destroy the previous contents.
 * @throws CommandError FAILED
 */
export async function createPrivateFile(file: string, data: string | Uint8Array): Promise<void> {
  await writeFile(file, data, { flag: 'wx', mode: 0o600, flush: true }).catch((error: Error) => {
    throw new CommandError('FAILED', `cannot create ${file}: ${error.message}`);
  });
}

async function dump({ broker, invocation }: Call): Promise<void> {
  const [file = ''] = invocation.args;
  await createPrivateFile(file, JSON.stringify(await broker.metadata()));
  if (invocation.has('json')) printJson({ dumped: file });
  else printText(`metadata saved to ${file}`);
}

function readDump(file: string): unknown {
  try {
    return JSON.parse(readTextFile(file, DUMP_BYTES_MAX));
  } catch (error) {
    const where = error instanceof SyntaxError ? `${file} is not a metadata dump: ` : '';
    throw new CommandError('FAILED', where + getErrorMessage(error));
  }
}

async function restore({ broker, brokerUrl, invocation }: Call): Promise<void> {
  const [file = ''] = invocation.args;
  const metadata = readDump(file);
  await requireConfirmation(invocation, `Replace all metadata of the broker at ${brokerUrl}?`);
  await broker.restoreMetadata(metadata, { withTokens: invocation.has('tokens') });
  if (invocation.has('json')) printJson({ restored: file });
  else printText(`metadata restored from ${file}; check the clusters with "undermoon status"`);
}
