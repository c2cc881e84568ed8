import { problem, type Problem } from './problem.ts';

const PINNED = /uses: (?:\.\/\S+|\S+@[\da-f]{40} # v\d\S*)$/;

/** Finds actions that a workflow names by a tag or branch, which their owner could move. */
export function checkActionPins(path: string, source: string): Problem[] {
  return source
    .split('\n')
    .flatMap((line, index) =>
      /^[^#]*\buses:/.test(line) && !PINNED.test(line)
        ? [problem(path, 'pin the action to a commit: OWNER/NAME@SHA # vVERSION', index + 1)]
        : [],
    );
}
