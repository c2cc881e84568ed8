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

/** Finds Kvrocks, which only the long and release tiers install. */
export const findKvrocks = (): string | null =>
  findFetched('UNDERMOON_KVROCKS', 'kvrocks', 'kvrocks');

/** Finds SeaweedFS, an S3 server that only the long and release tiers install. */
export const findSeaweedFs = (): string | null =>
  findFetched('UNDERMOON_SEAWEEDFS', 'weed', 'seaweedfs');

/** Finds actionlint, the checker for GitHub Actions workflows. */
export const findActionlint = (): string | null =>
  findFetched('UNDERMOON_ACTIONLINT', 'actionlint', 'actionlint');

/** Finds selene, the linter for Lua. */
export const findSelene = (): string | null => findFetched('UNDERMOON_SELENE', 'selene', 'selene');

/** Like `findFetched`, but without PATH, where a program of that name may be any version. */
function findPinned(variable: string, program: string, folder: string): string | null {
  const named = process.env[variable] ?? '';
  if (named !== '') return named;
  const fetched = path.join(FETCHED, folder, 'bin', program);
  return isExecutable(fetched) ? fetched : null;
}

/** Finds a Redis server, version 8.8 or later. */
export const findRedis8 = (): string | null =>
  findPinned('UNDERMOON_REDIS8', 'redis-server', 'redis8');

/** Finds a Python interpreter that has redis-py. */
export const findRedisPy = (): string | null =>
  findPinned('UNDERMOON_REDIS_PY', 'python', 'redis-py');

/** Finds Helm 4. Returns `null` if it is not installed. */
export const findHelm = (): string | null => findFetched('UNDERMOON_HELM', 'helm', 'helm');

/** Finds the Prometheus server, which has promtool next to it. Only `pnpm e2e monitoring` installs it. */
export const findPrometheus = (): string | null =>
  findFetched('UNDERMOON_PROMETHEUS', 'prometheus', 'prometheus/usr');

export function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
