import path from 'node:path';

/** npm and a clone's scripts add these to `PATH` for this process only. */
const TEMPORARY_DIRECTORY = /\/(?:\.bin|\.tools\/bin)$/;

/** Returns the directories of this process's `PATH` that the user's shell also searches. */
export function listShellPath(searchPath = ''): string[] {
  return searchPath.split(path.delimiter).filter((each) => !TEMPORARY_DIRECTORY.test(each));
}
