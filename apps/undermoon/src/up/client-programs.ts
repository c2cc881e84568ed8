import { existsSync } from 'node:fs';
import path from 'node:path';

import { quoteForShell } from '@undermoon/runtime';
import { listShellPath } from '@undermoon/runtime/node';

/**
 * Returns the command that runs `redis-<tool>` or `valkey-<tool>` in the user's shell: its name if it is in `PATH`,
 * otherwise the path of the one that came with the server, otherwise `null`.
 */
export function findClientProgram(
  tool: 'cli' | 'benchmark',
  engineFile: string,
  searchPath: string = process.env['PATH'] ?? '',
): string | null {
  const findIn = (directories: readonly string[]): string | undefined =>
    [`redis-${tool}`, `valkey-${tool}`]
      .flatMap((name) => directories.map((directory) => path.join(directory, name)))
      .find((file) => existsSync(file));
  const installed = findIn(listShellPath(searchPath));
  if (installed !== undefined) return path.basename(installed);
  const sibling = findIn([path.dirname(engineFile)]);
  return sibling === undefined ? null : quoteForShell(sibling);
}
