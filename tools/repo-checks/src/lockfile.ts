import { problem, type Problem } from './problem.ts';

/** Finds URLs in the lockfile, which must work with any registry. */
export function checkLockfile(path: string, source: string): Problem[] {
  return source
    .split('\n')
    .flatMap((line, index) =>
      line.includes('://')
        ? [problem(path, `names a host: ${line.trim().slice(0, 100)}`, index + 1)]
        : [],
    );
}
