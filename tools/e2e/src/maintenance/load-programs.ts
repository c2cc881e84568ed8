import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import path from 'node:path';
import { installOnce } from '@undermoon/testkit';
import type { LoadProgram } from './load-process.ts';

const CLIENTS = fileURLToPath(new URL('clients', import.meta.url));
const REDIS_PY_VERSION = '8.2.1';

/** Returns the command of each library's load program. The functions throw if the library cannot be installed. */
export const LOAD_PROGRAMS: Readonly<Record<string, () => LoadProgram['argv']>> = {
  'go-redis': () => {
    const file = path.join(
      installOnce('go-redis', () => undefined),
      'load',
    );
    execFileSync('go', ['build', '-o', file, '.'], { cwd: CLIENTS, stdio: 'inherit' });
    return [file];
  },
  'redis-py': () => {
    const environment = installOnce(`redis-py-${REDIS_PY_VERSION}`, (directory) => {
      const pip = ['-m', 'pip', 'install', '-q', `redis==${REDIS_PY_VERSION}`];
      execFileSync('python3', ['-m', 'venv', directory], { stdio: 'inherit' });
      execFileSync(path.join(directory, 'bin', 'python'), pip, { stdio: 'inherit' });
    });
    return [path.join(environment, 'bin', 'python'), path.join(CLIENTS, 'load.py')];
  },
  'node-redis': () => {
    const file = fileURLToPath(new URL('node-redis-load.ts', import.meta.url));
    return [process.execPath, ...process.execArgv, file];
  },
};
