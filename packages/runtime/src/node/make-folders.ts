import { existsSync, mkdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';

/**
 * Creates a directory and any missing parents, like `mkdir -p`. Throws the errors of `mkdirSync`. Its `recursive`
 * option is avoided because in Node.js 26.0 it loops forever on file systems such as `/proc`.
 * @param mode The permissions of new directories, before the umask is applied.
 */
export function makeFolders(folder: string, mode = 0o777): void {
  try {
    mkdirSync(folder, mode);
  } catch (error) {
    if (isFolder(folder)) return;
    const parent = dirname(folder);
    if (existsSync(parent)) throw error;
    makeFolders(parent, mode);
    makeFolders(folder, mode);
  }
}

function isFolder(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}
