import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { isExecutable } from './find-program.ts';

// Debian's redis-tools ships the server as redis-check-rdb. It is the same binary, and argv[0] selects the mode.
const ENGINE_NAMES = ['redis-server', 'valkey-server', 'redis-check-rdb', 'valkey-check-rdb'];

/** A binary that runs as a Redis server when it is started with `argv0`. */
export interface Engine {
  readonly path: string;
  readonly argv0: string;
}

/** Finds the server to test with: $UNDERMOON_ENGINE, or the first known binary in $PATH. Throws if there is none. */
export function findEngine(env: NodeJS.ProcessEnv = process.env): Engine {
  if (env['UNDERMOON_ENGINE']) return engineAt(env['UNDERMOON_ENGINE']);
  const [engine] = listInstalled(env);
  if (engine !== undefined) return engine;
  throw new Error(
    `no Redis server found: set UNDERMOON_ENGINE to one, or put one of ${ENGINE_NAMES.join(', ')} in PATH`,
  );
}

/** Finds Redis 7 in $PATH, for tests that need an older server than the default. Returns `null` if there is none. */
export function findRedis7(): string | null {
  return listInstalled(process.env).find((each) => detectKind(each) === 'redis7')?.path ?? null;
}

function listInstalled(env: NodeJS.ProcessEnv): Engine[] {
  const directories = (env['PATH'] ?? '').split(path.delimiter).filter(Boolean);
  return ENGINE_NAMES.flatMap((name) => directories.map((each) => path.join(each, name)))
    .filter(isExecutable)
    .map(engineAt);
}

/** The servers that tests tell apart. */
export type EngineKind = 'redis7' | 'redis8' | 'valkey';

let engineKind: EngineKind | undefined;

/** Returns the kind of the server that `findEngine` finds at the first call. Throws if it cannot be run. */
export function getEngineKind(): EngineKind {
  engineKind ??= detectKind(findEngine());
  return engineKind;
}

function detectKind({ path: file, argv0 }: Engine): EngineKind {
  const { stdout } = spawnSync(file, ['--version'], { argv0, encoding: 'utf8' });
  if (stdout.startsWith('Valkey')) return 'valkey';
  return / v=[67]\./.test(stdout) ? 'redis7' : 'redis8';
}

/** Describes the binary at `enginePath`, with the `argv0` that runs it as a server. */
export function engineAt(enginePath: string): Engine {
  const isChecker = /-check-(rdb|aof)$/.test(path.basename(enginePath));
  return { path: enginePath, argv0: isChecker ? 'redis-server' : enginePath };
}
