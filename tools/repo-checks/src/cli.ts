// Runs the repository checks on this checkout and prints any problems.
import { fileURLToPath } from 'node:url';
import { checkRepository } from './run-checks.ts';
import { openRepository } from './repository.ts';
import { renderProblem } from './problem.ts';

const problems = checkRepository(
  openRepository(fileURLToPath(new URL('../../..', import.meta.url))),
);
for (const problem of problems) console.error(renderProblem(problem));
console.error(
  problems.length === 0
    ? 'repository checks: clean'
    : `repository checks: ${problems.length} problems`,
);
process.exitCode = problems.length === 0 ? 0 : 1;
