import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { installOnce } from '@undermoon/testkit';

/** The directory of the check scripts and the lists of their libraries. */
export const CHECKS: string = fileURLToPath(new URL('checks', import.meta.url));
const NODE_PACKAGES = ['bullmq@6.9.14', 'ioredis@6.2.0', 'redis@6.4.0', 'redlock@4.2.0'];

/** The command that runs a source file with its libraries. */
export interface Interpreter {
  readonly command: string;
  /** The arguments that precede the file name. */
  readonly args?: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
}

/** An interpreter, or the reason why there is none. */
export type Runtime = Interpreter | { readonly missing: string };

/** Returns a Python with the libraries in a requirements file, installing them into .tools on first use. */
export function findPython(requirements = 'requirements.txt'): Runtime {
  if (!succeeds('python3', ['--version'])) return { missing: 'python3 not found' };
  const file = path.join(CHECKS, requirements);
  try {
    const name = `frameworks-python-${getDigest(readFileSync(file, 'utf8'))}`;
    const directory = installOnce(name, (target) => createVirtualEnv(target, file));
    return { command: path.join(directory, 'bin', 'python') };
  } catch {
    return { missing: 'pip install failed' };
  }
}

function createVirtualEnv(directory: string, requirements: string): void {
  console.info('installing frameworks for Python (pip install)');
  const pip = ['-m', 'pip', 'install', '-q', '-r', requirements];
  execFileSync('python3', ['-m', 'venv', directory], { stdio: 'inherit' });
  execFileSync(path.join(directory, 'bin', 'python'), pip, { stdio: 'inherit' });
}

/** Returns Node.js with `NODE_PACKAGES`, installing them into .tools on first use. */
export function findNode(): Runtime {
  try {
    const digest = getDigest(NODE_PACKAGES.join());
    const directory = installOnce(`frameworks-node-${digest}`, (prefix) => {
      const args = ['install', '--ignore-scripts', '--no-audit', '--prefix', prefix];
      execFileSync('npm', [...args, ...NODE_PACKAGES], { stdio: 'inherit' });
    });
    return { command: process.execPath, env: { NODE_PATH: path.join(directory, 'node_modules') } };
  } catch {
    return { missing: 'npm install failed' };
  }
}

/** Returns Java with the libraries from pom.xml, downloading them into .tools on first use. */
export function findJava(): Runtime {
  if (!succeeds('mvn', ['--version'])) return { missing: 'Maven not found' };
  try {
    const digest = getDigest(readFileSync(path.join(CHECKS, 'pom.xml'), 'utf8'));
    const directory = installOnce(`frameworks-java-${digest}`, (output) => {
      const args = ['-q', '-B', 'dependency:copy-dependencies', `-DoutputDirectory=${output}`];
      execFileSync('mvn', args, { cwd: CHECKS, stdio: 'inherit' });
    });
    return { command: 'java', args: ['-cp', path.join(directory, '*')] };
  } catch {
    return { missing: 'Maven could not download the libraries' };
  }
}

/** Names an installation after its list of libraries, so that a change installs them again. */
function getDigest(libraries: string): string {
  return createHash('sha256').update(libraries).digest('hex').slice(0, 8);
}

/** Returns Go, which downloads the modules of the go.mod next to the file. */
export function findGo(): Runtime {
  return succeeds('go', ['version'])
    ? { command: 'go', args: ['run'] }
    : { missing: 'Go not found' };
}

/** Returns Ruby with the Sidekiq of the system. */
export function findRuby(): Runtime {
  if (succeeds('ruby', ['-e', 'require "sidekiq"'])) return { command: 'ruby' };
  return { missing: 'Ruby with Sidekiq not found (apt-get install ruby-sidekiq)' };
}

/** Checks whether a command exits with code 0. */
export function succeeds(file: string, argv: readonly string[]): boolean {
  return spawnSync(file, argv, { stdio: ['ignore', 'ignore', 'inherit'] }).status === 0;
}
