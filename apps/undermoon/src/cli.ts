#!/usr/bin/env node
// Commands are loaded on demand. Keep the static imports of this file small.
import type { AdminError } from '@undermoon/admin';
import { EXIT_CODES, packageVersion, printHelp } from '@undermoon/settings/cli';

import { parseCommandLine } from './command-line.ts';
import { loadCommands } from './commands/all-commands.ts';
import { CommandError } from './errors.ts';
import { buildHelp } from './help.ts';

// A closed stdout or stderr must not crash the process, which would stop a running cluster.
for (const stream of [process.stdout, process.stderr]) {
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE' && error.code !== 'EIO') throw error;
  });
}

process.exitCode = await main(process.argv.slice(2));

async function main(argv: readonly string[]): Promise<number> {
  try {
    const isVersion = argv.length === 1 && (argv[0] === '--version' || argv[0] === '-v');
    const commands = isVersion ? [] : await loadCommands(argv[0]);
    const request = parseCommandLine(argv, commands, process.env);
    switch (request.kind) {
      case 'help':
        printHelp(
          'undermoon',
          packageVersion(import.meta.url),
          buildHelp(commands, request.topic, request.isFull),
        );
        return EXIT_CODES.ok;
      case 'version':
        process.stdout.write(`undermoon/${packageVersion(import.meta.url)}\n`);
        return EXIT_CODES.ok;
      case 'run':
        return await request.command.run(request.invocation);
    }
  } catch (error) {
    if (!isExpected(error)) throw error;
    printError(error.message);
    const isUsage = error.code === 'USAGE' || error.code === 'INVALID_ARGUMENT';
    return isUsage ? EXIT_CODES.usage : EXIT_CODES.failure;
  }
}

function isExpected(error: unknown): error is CommandError | AdminError {
  return error instanceof CommandError || (error instanceof Error && error.name === 'AdminError');
}

function printError(text: string): void {
  const [first = '', ...rest] = text.split('\n');
  process.stderr.write(`undermoon: ${first}\n${rest.map((line) => `${line}\n`).join('')}`);
}
