import { existsSync } from 'node:fs';
import path from 'node:path';

import { quoteForShell } from '@undermoon/runtime';
import { listShellPath } from '@undermoon/runtime/node';

/** A program of undermoon, or the Redis server, at the start of an indented command line. */
const PROGRAM = /(?<=^ +)(?:undermoon[\w-]*|redis-server)/gm;

/**
 * Rewrites the suggested commands in `text` so that they can be pasted. With `npx`, in a project's `node_modules` and
 * in a clone, the programs are not in the shell's `PATH`.
 * @param entryFile The `dist/cli.js` of this program.
 */
export function locatePrograms(text: string, entryFile: string, env: NodeJS.ProcessEnv): string {
  const folders = listShellPath(env['PATH']);
  const isInPath = (name: string): boolean =>
    folders.some((folder) => existsSync(path.join(folder, name)));
  const packages = path.join(entryFile, '../../..');
  return text.replaceAll(PROGRAM, (name) => {
    if (isInPath(name)) return name;
    if (name === 'redis-server')
      return isInPath('valkey-server') ? 'valkey-server' : (findIncludedServer(packages) ?? name);
    const sibling = path.join(packages, name, 'dist/cli.js');
    if (existsSync(sibling)) return `node ${quoteForShell(sibling)}`;
    return env['npm_command'] === 'exec' ? `npx --yes ${name}` : name;
  });
}

/** Finds the Valkey of a local or global installation, or the server that a clone has fetched. */
function findIncludedServer(packages: string): string | undefined {
  const bundled = `@undermoon/valkey-${process.platform}-${process.arch}/bin/valkey-server`;
  const file = [
    bundled,
    `undermoon/node_modules/${bundled}`,
    `../node_modules/${bundled}`,
    '../.tools/bin/redis-server',
  ]
    .map((each) => path.join(packages, each))
    .find((each) => existsSync(each));
  return file && quoteForShell(file);
}
