import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { installOnce } from '../install-once.ts';
import { startPlainPort, startPlainRedis, type Target } from '../targets.ts';

const CHECKS = fileURLToPath(new URL('checks', import.meta.url));
const CHECK_MS_MAX = 300_000;

/** Each file of checks, with what runs it. */
const FRAMEWORKS = [
  { name: 'Celery', file: 'celery_tasks.py', findRuntime: findPython },
  { name: 'RQ', file: 'rq_jobs.py', findRuntime: findPython },
  { name: "Django's cache", file: 'django_cache.py', findRuntime: findPython },
  { name: 'Sidekiq', file: 'sidekiq_jobs.rb', findRuntime: findRuby },
] as const;

/** Where the checks run. What fails at Redis says nothing about the plain port. */
const PLACES = [
  { place: 'Redis', database: 1, start: startPlainRedis },
  { place: 'the plain port', database: 0, start: startPlainPort },
  {
    place: 'the plain port, in a database in one slot',
    database: 1,
    start: () => startPlainPort({ databases: 2, databasesInOneSlot: '1' }),
  },
] as const;

const named = process.argv.slice(2).filter((word) => word !== '--');
for (const { name, file, findRuntime } of FRAMEWORKS) {
  if (named.length > 0 && !named.some((word) => file.startsWith(word))) continue;
  const runtime = findRuntime();
  if ('missing' in runtime) {
    console.info(`${name}: skipped, ${runtime.missing}`);
    continue;
  }
  for (const { place, database, start } of PLACES) {
    const isPassed = await runChecks(runtime.command, file, database, await start());
    console.info(`${name} at ${place}: ${isPassed ? 'passed' : 'FAILED'}`);
    if (!isPassed) process.exitCode = 1;
  }
}

async function runChecks(
  command: string,
  file: string,
  database: number,
  target: Target,
): Promise<boolean> {
  const env = {
    ...process.env,
    REDIS_URL: `redis://${target.address}/${database}`,
    PYTHONDONTWRITEBYTECODE: '1',
  };
  const child = spawn(command, [file], {
    cwd: CHECKS,
    env,
    stdio: 'inherit',
    timeout: CHECK_MS_MAX,
  });
  await once(child, 'close');
  await target.stop();
  return child.exitCode === 0;
}

type Runtime = { readonly command: string } | { readonly missing: string };

/** Python with the frameworks of requirements.txt, which the first call installs into .tools. */
function findPython(): Runtime {
  if (!isDone('python3', ['--version'])) return { missing: 'there is no python3' };
  try {
    return { command: path.join(installOnce('frameworks', createVirtualEnv), 'bin', 'python') };
  } catch {
    return { missing: 'pip could not install them' };
  }
}

function createVirtualEnv(directory: string): void {
  console.info('installing frameworks for Python (pip install)');
  const pip = ['-m', 'pip', 'install', '-q', '-r', path.join(CHECKS, 'requirements.txt')];
  execFileSync('python3', ['-m', 'venv', directory], { stdio: 'inherit' });
  execFileSync(path.join(directory, 'bin', 'python'), pip, { stdio: 'inherit' });
}

function findRuby(): Runtime {
  if (isDone('ruby', ['-e', 'require "sidekiq"'])) return { command: 'ruby' };
  return { missing: 'there is no Ruby with Sidekiq (apt-get install ruby-sidekiq)' };
}

function isDone(file: string, argv: readonly string[]): boolean {
  return spawnSync(file, argv, { stdio: ['ignore', 'ignore', 'inherit'] }).status === 0;
}
