import { type Logger, unreachable } from '@undermoon/runtime';
import { destination, pino, stdTimeFunctions } from 'pino';

import type { Program, SettingDefinitions } from '../definition.ts';
import { SettingsError } from '../errors.ts';
import { printConfig } from '../print-config.ts';
import { readSettings, type Settings } from '../read-settings.ts';
import { packageVersion } from './package-version.ts';
import { printHelp, printVersion } from './print-help.ts';
import { readTextFile } from './read-text-file.ts';
import { EXIT_CODES, type RunnableServer, runServer } from './run-server.ts';

/** A server that is ready to listen. */
export interface StartedServer {
  readonly server: RunnableServer;
  /** Settles when the server asks for its own end; the value is the reason. Rejects when it cannot go on. */
  readonly stopRequested?: Promise<string>;
}

/** What a command adds to its table. */
export interface ProgramParts<D extends SettingDefinitions> {
  readonly program: Program<D>;
  /** `import.meta.url` of the command's file, one folder below its package.json. */
  readonly moduleUrl: string;
  /** Makes the server. An error with a code is reported as a refusal of the settings. */
  readonly createServer: (settings: Settings<D>, logger: Logger, version: string) => StartedServer;
}

/**
 * Runs a command from its arguments to its exit. Errors go to stderr as plain lines that begin with the command's name;
 * everything else that happens goes there as lines of JSON.
 */
export async function runProgram<D extends SettingDefinitions>(
  parts: ProgramParts<D>,
): Promise<never> {
  // Whatever a library left behind must not keep a stopped program alive.
  process.exit(await exitCodeOf(parts));
}

async function exitCodeOf<D extends SettingDefinitions>(parts: ProgramParts<D>): Promise<number> {
  const { program, moduleUrl } = parts;
  const complain = (text: string): void => {
    for (const line of text.split('\n')) process.stderr.write(`${program.name}: ${line}\n`);
  };
  let settings: Settings<D>;
  try {
    const { argv, env } = process;
    settings = readSettings(program, { argv: argv.slice(2), env, readFile: readTextFile });
  } catch (error) {
    if (!(error instanceof SettingsError)) throw error;
    complain(error.message);
    return EXIT_CODES.usage;
  }
  const version = packageVersion(moduleUrl);
  switch (settings.action) {
    case 'help':
      printHelp(program, version);
      return EXIT_CODES.ok;
    case 'version':
      printVersion(program, version);
      return EXIT_CODES.ok;
    case 'print-config':
      for (const { text } of settings.warnings) complain(text);
      process.stdout.write(printConfig(program, settings));
      return EXIT_CODES.ok;
    case 'run':
      return run(parts, settings, version, complain);
    default:
      return unreachable(settings.action);
  }
}

async function run<D extends SettingDefinitions>(
  { program: { name }, createServer }: ProgramParts<D>,
  settings: Settings<D>,
  version: string,
  complain: (text: string) => void,
): Promise<number> {
  const logger = pino(
    {
      name,
      level: settings.values.log_level,
      timestamp: stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    destination({ fd: 2, sync: true }),
  );
  for (const { code, text } of settings.warnings) logger.warn({ code }, text);
  let started: StartedServer;
  try {
    started = createServer(settings, logger, version);
  } catch (error) {
    // The libraries refuse options by errors with a code; anything else is a fault of the program.
    if (!(error instanceof Error) || !('code' in error)) throw error;
    complain(error.message);
    return EXIT_CODES.usage;
  }
  return runServer({
    name,
    logger,
    shutdownTimeoutMs: settings.values.shutdown_timeout,
    switches: settings.switches,
    ...started,
  });
}
