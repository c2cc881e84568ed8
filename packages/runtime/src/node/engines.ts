import { spawn } from 'node:child_process';
import { accessSync, constants, statSync } from 'node:fs';
import path from 'node:path';

import { getErrorCode } from '../error-details.ts';

/** A Redis or Valkey server binary. It must be started with `argv0` as its program name. */
export interface Engine {
  readonly file: string;
  readonly argv0: string;
  /** Such as `Redis 7.0.15`. */
  readonly version: string;
}

// Debian's redis-tools has no redis-server, but redis-check-rdb is the same binary and selects its mode from
// argv[0].
const CANDIDATES: readonly string[] = [
  'redis-server',
  'valkey-server',
  'redis-check-rdb',
  'valkey-check-rdb',
];

const VERSION_TIMEOUT_MS = 5000;
const VERSION_CHARS_MAX = 10_000;

/** Yields the servers in the directories of a `PATH` value, Redis before Valkey. */
export async function* listEngines(searchPath = ''): AsyncGenerator<Engine> {
  for (const name of CANDIDATES) {
    for (const directory of searchPath.split(path.delimiter)) {
      if (directory === '') continue;
      const engine = await probeEngine(path.join(directory, name));
      if (engine !== null) yield engine;
    }
  }
}

/** Runs a file with `--version`. Returns `null` if it is not a Redis or Valkey server. */
export async function probeEngine(file: string): Promise<Engine | null> {
  if (!isExecutable(file)) return null;
  // Valkey also selects its mode from argv[0].
  const argv0 = path.basename(file).startsWith('valkey') ? 'valkey-server' : 'redis-server';
  const version = parseVersion(await readVersionOutput(file, argv0));
  return version === null ? null : { file, argv0, version };
}

function parseVersion(text: string): string | null {
  const found = /^(?<name>Redis|Valkey) server v=(?<version>\S+)/m.exec(text)?.groups;
  return found === undefined ? null : `${found['name']} ${found['version']}`;
}

// The file may be any program, so limit its run time and output, and treat failures as "not a server".
function readVersionOutput(file: string, argv0: string): Promise<string> {
  return new Promise((resolve) => {
    const child = spawn(file, ['--version'], {
      argv0,
      stdio: ['ignore', 'pipe', 'ignore'],
      timeout: VERSION_TIMEOUT_MS,
      killSignal: 'SIGKILL',
    });
    let text = '';
    child.stdout.on('data', (bytes: Buffer) => {
      if (text.length < VERSION_CHARS_MAX) text += bytes.toString();
    });
    child.on('error', () => resolve(''));
    child.on('close', () => resolve(text));
  });
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK);
    return statSync(file).isFile();
  } catch (error) {
    if (getErrorCode(error) === '') throw error;
    return false;
  }
}
