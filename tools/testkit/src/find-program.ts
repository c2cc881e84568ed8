import { accessSync, constants } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

// tools/bootstrap installs optional test dependencies here.
const FETCHED = fileURLToPath(new URL('../../../.tools/', import.meta.url));

/** Returns the path of a program, or `null` if it is not in PATH. */
export function findProgram(name: string): string | null {
  const directories = (process.env['PATH'] ?? '').split(path.delimiter).filter(Boolean);
  const candidates = directories.map((directory) => path.join(directory, name));
  return candidates.find(isExecutable) ?? null;
}

/**
 * Finds a program through an environment variable, PATH or .tools, in that order. Returns `null` if it is not
 * installed.
 */
function findFetched(variable: string, program: string, folder: string): string | null {
  const named = process.env[variable] ?? '';
  if (named !== '') return named;
  const fetched = path.join(FETCHED, folder, 'bin', program);
  return findProgram(program) ?? (isExecutable(fetched) ? fetched : null);
}

/** Finds a Valkey server, version 9 or later. Returns `null` if it is not installed. */
export const findValkey = (): string | null =>
  findFetched('UNDERMOON_VALKEY', 'valkey-server', 'valkey');

/** Finds actionlint, the checker for GitHub Actions workflows. */
export const findActionlint = (): string | null =>
  findFetched('UNDERMOON_ACTIONLINT', 'actionlint', 'actionlint');

/** Finds a Redis server, version 8.8 or later. PATH is not searched, because its `redis-server` may be any version. */
export function findRedis8(): string | null {
  const named = process.env['UNDERMOON_REDIS8'] ?? '';
  if (named !== '') return named;
  const fetched = path.join(FETCHED, 'redis8', 'bin', 'redis-server');
  return isExecutable(fetched) ? fetched : null;
}

/** Finds Helm 4. Returns `null` if it is not installed. */
export const findHelm = (): string | null => findFetched('UNDERMOON_HELM', 'helm', 'helm');

export function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
