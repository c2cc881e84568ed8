import { existsSync } from 'node:fs';
import path from 'node:path';

import { quoteForShell } from '@undermoon/runtime';

/** A program of undermoon at the start of an indented command line. */
const PROGRAM = /(?<=^ +(?:until )?)undermoon[\w-]*/gm;

/**
 * Rewrites the suggested commands in `text` so that they can be pasted. With `npx`, in a project's `node_modules` and
 * in a clone, the programs are not in the shell's `PATH`.
 * @param entryFile The `dist/cli.js` of this program.
 */
export function locatePrograms(text: string, entryFile: string, env: NodeJS.ProcessEnv): string {
  // npm adds such folders for this process only.
  const folders = (env['PATH'] ?? '')
    .split(path.delimiter)
    .filter((each) => !each.endsWith('.bin'));
  return text.replaceAll(PROGRAM, (name) => {
    if (folders.some((folder) => existsSync(path.join(folder, name)))) return name;
    const sibling = path.join(entryFile, '../../..', name, 'dist/cli.js');
    if (existsSync(sibling)) return `node ${quoteForShell(sibling)}`;
    return env['npm_command'] === 'exec' ? `npx --yes ${name}` : name;
  });
}
