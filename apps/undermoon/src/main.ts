import { setFlagsFromString } from 'node:v8';

import { AdminError } from '@undermoon/admin';
import { EXIT_CODES, printHelp } from '@undermoon/settings/cli';

import { parseCommandLine, type Request } from './command-line.ts';
import { loadCommands } from './commands/all-commands.ts';
import { CommandError } from './errors.ts';
import { checkFlags } from './flag-requirements.ts';
import { buildHelp } from './help.ts';
import { readMachineDefaults } from './machine/defaults.ts';

/** Runs a command line and returns the exit code. On a joined machine, it adds that machine's defaults to `env`. */
export async function main(
  argv: readonly string[],
  version: string,
  env: NodeJS.ProcessEnv,
): Promise<number> {
  let hasChanged = false;
  const onChange = (): void => void (hasChanged = true);
  try {
    const request = await readRequest(argv, env);
    switch (request.kind) {
      case 'help':
        printHelp(
          'undermoon',
          version,
          buildHelp(await loadCommands(), request.topic, request.isFull),
        );
        return EXIT_CODES.ok;
      case 'version':
        process.stdout.write(`undermoon/${version}\n`);
        return EXIT_CODES.ok;
      case 'run':
        if (request.command.flags.some(({ name }) => name === 'broker' || name === 'key-file')) {
          Object.assign(env, readMachineDefaults(request.invocation));
        }
        for (const warning of checkFlags(request.invocation)) printError(`warning: ${warning}`);
        disableWasmOptimizer();
        return await request.command.run({ ...request.invocation, onChange });
    }
  } catch (error) {
    const isExpected = error instanceof CommandError || error instanceof AdminError;
    if (!isExpected) throw error;
    printError(error.message);
    // Operations time out only while they wait for the effect of a change.
    if (hasChanged || error.code === 'TIMEOUT') return EXIT_CODES.partial;
    const isUsage = error.code === 'USAGE' || error.code === 'INVALID_ARGUMENT';
    return isUsage ? EXIT_CODES.usage : EXIT_CODES.failure;
  }
}

async function readRequest(argv: readonly string[], env: NodeJS.ProcessEnv): Promise<Request> {
  const commands = await loadCommands(argv[0]);
  try {
    return parseCommandLine(argv, commands, env);
  } catch {
    // Fails again, with suggestions from all commands.
    return parseCommandLine(argv, await loadCommands(), env);
  }
}

/**
 * V8 would optimize the HTTP parser of undici after the first response, which takes 0.1 s of CPU time and delays the
 * exit. Call it after loading the command, because changing a flag invalidates the code cache of Node.js's own modules.
 */
function disableWasmOptimizer(): void {
  setFlagsFromString('--no-wasm-dynamic-tiering');
  setFlagsFromString('--no-wasm-tier-up');
}

function printError(text: string): void {
  const [first = '', ...rest] = text.split('\n');
  process.stderr.write(`undermoon: ${first}\n${rest.map((line) => `${line}\n`).join('')}`);
}
