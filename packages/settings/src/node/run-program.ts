import { hostname } from 'node:os';
import { fileURLToPath } from 'node:url';

import { isInstance, type Logger, unreachable } from '@undermoon/runtime';
import { readTextFile } from '@undermoon/runtime/node';
import { cac } from 'cac';
import { destination, pino, stdTimeFunctions } from 'pino';

import { EXIT_CODES, packageVersion, printHelp } from '../cli/index.ts';
import type {
  Program,
  ProgramWithRules,
  SettingDefinitions,
  SettingSource,
} from '../definition.ts';
import { SettingsError } from '../errors.ts';
import { buildFullHelp, buildShortHelp } from '../help.ts';
import { printConfig } from '../print-config.ts';
import { readSettings, type Settings } from '../read-settings.ts';
import { locatePrograms } from './locate-programs.ts';
import { type RunnableServer, runServer } from './run-server.ts';
import { startWatchdog } from './watchdog.ts';

const CONFIG_BYTES_MAX = 2 ** 20;

/** A server that is ready to listen. */
export interface StartedServer {
  readonly server: RunnableServer;
  /** Resolves with a reason when the server requests its own shutdown. Rejects on a fatal error. */
  readonly stopRequested?: Promise<string>;
  /** Replaces the program's `describeNextStep`, whichever settings are set. */
  readonly describeNextStep?: (address: string) => string;
}

/** Options of `runProgram`. */
export interface ProgramParts<D extends SettingDefinitions> {
  readonly program: ProgramWithRules<D>;
  /** The `import.meta.url` of the entry file, which must be one directory below its package.json. */
  readonly moduleUrl: string;
  /** Creates the server. A thrown error that has a `code` is reported as invalid settings. */
  readonly createServer: (
    settings: Settings<D>,
    logger: Logger,
    version: string,
  ) => StartedServer | Promise<StartedServer>;
}

/**
 * Runs a program from argument parsing to process exit. Startup errors go to stderr as plain text prefixed with the
 * program name. Logs go to stderr as JSON lines.
 */
export async function runProgram<D extends SettingDefinitions>(
  parts: ProgramParts<D>,
): Promise<never> {
  // Exit explicitly, so that leaked handles cannot keep the process alive.
  process.exit(await main(parts));
}

async function main<D extends SettingDefinitions>(parts: ProgramParts<D>): Promise<number> {
  const { program, moduleUrl } = parts;
  const printError = (text: string): void => {
    for (const line of text.split('\n')) process.stderr.write(`${program.name}: ${line}\n`);
  };
  let settings: Settings<D>;
  try {
    const { argv, env } = process;
    const readFile = (path: string): string => readTextFile(path, CONFIG_BYTES_MAX);
    settings = readSettings(program, { argv: argv.slice(2), env, readFile });
  } catch (error) {
    if (!(error instanceof SettingsError)) throw error;
    printError(error.message);
    return EXIT_CODES.usage;
  }
  const version = packageVersion(moduleUrl);
  switch (settings.action) {
    case 'help':
      printHelp(program.name, version, buildShortHelp(program));
      return flushStdout();
    case 'help-all':
      printHelp(program.name, version, buildFullHelp(program));
      return flushStdout();
    case 'version':
      cac(program.name).version(version).outputVersion();
      return flushStdout();
    case 'print-config':
      for (const { text } of settings.warnings) printError(text);
      process.stdout.write(printConfig(program, settings));
      return flushStdout();
    case 'run':
      return run(parts, settings, version, printError);
    default:
      return unreachable(settings.action);
  }
}

/** Resolves with exit code 0 once all output is written, because `process.exit` would cut off a pipe. */
function flushStdout(): Promise<number> {
  // A reader such as `head` may close the pipe early.
  process.stdout.on('error', () => undefined);
  return new Promise((resolve) => {
    process.stdout.write('', () => resolve(EXIT_CODES.ok));
  });
}

/** Checks that nothing but the address is set, as when someone tries the program for the first time. */
function isUnconfigured(program: Program, sources: ReadonlyMap<string, SettingSource>): boolean {
  return Object.keys(program.settings).every(
    (key) => key === 'address' || sources.get(key)?.kind === 'default',
  );
}

async function run<D extends SettingDefinitions>(
  { program, moduleUrl, createServer }: ProgramParts<D>,
  settings: Settings<D>,
  version: string,
  printError: (text: string) => void,
): Promise<number> {
  const { name, describeNextStep } = program;
  const { env } = process;
  const logger = pino(
    {
      // Not pino's `name`, because many events have a field of that name.
      base: { pid: process.pid, hostname: hostname(), program: name },
      level: settings.values.log_level,
      timestamp: stdTimeFunctions.isoTime,
      // An Error has no enumerable message, and its other properties can hold a request with credentials.
      serializers: {
        error: (error: unknown) => (isInstance(error, Error) ? error.message : error),
      },
      formatters: { level: (label) => ({ level: label }) },
    },
    destination({ fd: 2, sync: true }),
  );
  for (const { code, text } of settings.warnings) logger.warn({ code }, text);
  const { watchdog_timeout_ms: watchdogMs } = settings.values;
  if (watchdogMs > 0) startWatchdog(name, watchdogMs, logger);
  let started: StartedServer;
  try {
    started = await createServer(settings, logger, version);
  } catch (error) {
    // Libraries reject invalid options with errors that have a code. Any other error is a bug.
    if (!isInstance(error, Error) || !('code' in error)) throw error;
    printError(error.message);
    return EXIT_CODES.usage;
  }
  return runServer({
    name,
    logger,
    shutdownTimeoutMs: settings.values.shutdown_timeout_ms,
    switches: settings.switches,
    describeNextStep:
      describeNextStep && isUnconfigured(program, settings.sources)
        ? (address) => locatePrograms(describeNextStep(address), fileURLToPath(moduleUrl), env)
        : undefined,
    ...started,
  });
}
