import { accessSync, constants } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

// Where tools/bootstrap puts what some tests need.
const FETCHED = fileURLToPath(new URL('../../../.tools/', import.meta.url));

/** Where a program is in PATH; null when it is nowhere there. */
export function findProgram(name: string): string | null {
  const directories = (process.env['PATH'] ?? '').split(path.delimiter).filter(Boolean);
  const candidates = directories.map((directory) => path.join(directory, name));
  return candidates.find(isExecutable) ?? null;
}

/** A program that a variable names, one in PATH, or the one that `npm test` fetched into a folder of .tools; else null. */
function findFetched(variable: string, program: string, folder: string): string | null {
  const named = process.env[variable] ?? '';
  if (named !== '') return named;
  const fetched = path.join(FETCHED, folder, 'bin', program);
  return findProgram(program) ?? (isExecutable(fetched) ? fetched : null);
}

/** A Valkey server of version 9 or later. */
export const findValkey = (): string | null =>
  findFetched('UNDERMOON_VALKEY', 'valkey-server', 'valkey');

/** Finds actionlint, the checker for GitHub Actions workflows. */
export const findActionlint = (): string | null =>
  findFetched('UNDERMOON_ACTIONLINT', 'actionlint', 'actionlint');

/** A Redis server of version 8.8 or later. PATH is not searched, because its `redis-server` may be of any version. */
export function findRedis8(): string | null {
  const named = process.env['UNDERMOON_REDIS8'] ?? '';
  if (named !== '') return named;
  const fetched = path.join(FETCHED, 'redis8', 'bin', 'redis-server');
  return isExecutable(fetched) ? fetched : null;
}

/** Helm, of version 4. */
export const findHelm = (): string | null => findFetched('UNDERMOON_HELM', 'helm', 'helm');

/** Whether a file can be run. */
export function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
