// Checks the built packages as they would be published. See check-packages.ts.
import { checkPackages } from './check-packages.ts';
import { renderProblem } from './problem.ts';

const problems = await checkPackages(process.argv.includes('--skip-types'));
for (const problem of problems) console.error(renderProblem(problem));
process.exitCode = problems.length === 0 ? 0 : 1;
