// Checks the built packages as they would be published. See check-packages.ts.
import { register } from 'tsx/esm/api';

register();
const { checkPackages } = await import('./check-packages.ts');
const { renderProblem } = await import('./problem.ts');

const problems = await checkPackages(process.argv.includes('--skip-types'));
for (const problem of problems) console.error(renderProblem(problem));
process.exitCode = problems.length === 0 ? 0 : 1;
