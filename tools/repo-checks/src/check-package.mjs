// Checks the package in the current directory as it would be published. See check-package.ts.
import { register } from 'tsx/esm/api';

register();
const { checkPackage } = await import('./check-package.ts');
process.exitCode = checkPackage(process.cwd(), process.argv.includes('--skip-types'));
