#!/usr/bin/env node
import { AdminError } from '@undermoon/admin';
import { EXIT_CODES, packageVersion, printHelp } from '@undermoon/settings/cli';

import { parseCommandLine } from './command-line.ts';
import { COMMANDS } from './commands/all-commands.ts';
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
    const request = parseCommandLine(argv, COMMANDS, process.env);
    switch (request.kind) {
      case 'help':
        printHelp(
          'undermoon',
          packageVersion(import.meta.url),
          buildHelp(COMMANDS, request.topic, request.isFull),
        );
        return EXIT_CODES.ok;
      case 'version':
        process.stdout.write(`undermoon/${packageVersion(import.meta.url)}\n`);
        return EXIT_CODES.ok;
      case 'run':
        return await request.command.run(request.invocation);
    }
  } catch (error) {
    const isExpected = error instanceof CommandError || error instanceof AdminError;
    if (!isExpected) throw error;
    printError(error.message);
    const isUsage = error.code === 'USAGE' || error.code === 'INVALID_ARGUMENT';
    return isUsage ? EXIT_CODES.usage : EXIT_CODES.failure;
  }
}

function printError(text: string): void {
  const [first = '', ...rest] = text.split('\n');
  process.stderr.write(`undermoon: ${first}\n${rest.map((line) => `${line}\n`).join('')}`);
}
