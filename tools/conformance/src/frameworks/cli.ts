import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { installOnce, parseToolArguments } from '@undermoon/testkit';
import { parseShape, SHAPE_FLAGS, SHAPE_USAGE, startShapedCluster } from '../shaped-cluster.ts';
import { startStandalonePort, startPlainRedis, type Target } from '../targets.ts';
import { type FailoverTarget, startSharded, startUnsharded } from './failover-target.ts';
import {
  CHECKS,
  findGo,
  findJava,
  findNode,
  findPython,
  findRuby,
  type Interpreter,
  type Runtime,
  succeeds,
} from './runtimes.ts';

const USAGE = `usage: pnpm conformance frameworks [NAME …] [--sharded] ${SHAPE_USAGE}`;
const SHARDED = 'three shards, through a failover and a scale-out';
const CHECK_MS_MAX = 300_000;
const ASYNQ_MODULE = 'github.com/hibiken/asynq@v0.26.0';

/**
 * The check script and runtime of each framework. One with a `key` also runs through the loss of that key's host and a
 * scale-out. One that `needsRules` cannot run on the proxies without a broker, which have no prefix rules.
 */
const FRAMEWORKS = [
  { name: 'Celery', file: 'celery_tasks.py', findRuntime: findPython },
  { name: 'RQ', file: 'rq_jobs.py', findRuntime: findPython, key: 'rq:', needsRules: true },
  { name: "Django's cache", file: 'django_cache.py', findRuntime: findPython },
  { name: 'Sidekiq', file: 'sidekiq_jobs.rb', findRuntime: findRuby },
  {
    name: 'BullMQ',
    file: 'bullmq-jobs.cjs',
    findRuntime: findNode,
    key: 'bull:',
    needsRules: true,
  },
  { name: 'Redlock', file: 'redlock-locks.cjs', findRuntime: findNode },
  {
    name: 'dramatiq',
    file: 'dramatiq_actors.py',
    findRuntime: findPython,
    key: 'dramatiq:',
    needsRules: true,
  },
  {
    name: 'Docket',
    file: 'docket_tasks.py',
    findRuntime: findPython,
    key: 'docket:',
    needsRules: true,
  },
  {
    name: "Laravel's queue",
    file: 'laravel_queue.php',
    findRuntime: findPhp,
    key: 'laravel_database_queues:',
    needsRules: true,
  },
  {
    name: 'Django Channels',
    file: 'django_channels.py',
    findRuntime: findPython,
    needsOneSlot: true,
  },
  {
    name: 'django-cacheops',
    file: 'django_cacheops.py',
    findRuntime: findPython,
    key: 'schemes:auth_group',
    needsRules: true,
  },
  {
    name: 'LiteLLM',
    file: 'litellm_limits.py',
    findRuntime: () => findPython('requirements-litellm.txt'),
    key: 'litellm',
    needsRules: true,
  },
  { name: 'Spring Session', file: 'spring_session.java', findRuntime: findJava },
  { name: 'rueidis', file: 'rueidis_cache.go', findRuntime: findGo },
  { name: 'asynq', file: 'asynq-suite.cjs', findRuntime: findAsynq, needsOneSlot: true },
] as const;

/** The checks that also run without sharding, through a failover. */
const WITH_FAILOVER = ['rq_jobs.py', 'bullmq-jobs.cjs', 'laravel_queue.php'];

/** The targets to check. Redis is the control: a check that fails there says nothing about the proxy. */
const TARGETS = [
  { place: 'Redis', database: 1, start: startPlainRedis },
  { place: 'the standalone port', database: 0, start: startPort },
  { place: 'the standalone port, database 1', database: 1, start: startPort },
  {
    place: 'one shard without sharding, through a failover',
    database: null,
    start: startUnsharded,
  },
] as const;

const { values, positionals: named } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    allowPositionals: true,
    options: { ...SHAPE_FLAGS, sharded: { type: 'boolean' } },
  }),
);
const shape = parseShape(USAGE, values);
for (const framework of FRAMEWORKS) {
  const { name, file, findRuntime } = framework;
  if (named.length > 0 && !named.some((arg) => file.startsWith(arg))) continue;
  const runtime = findRuntime();
  if ('missing' in runtime) {
    console.info(`${name}: skipped, ${runtime.missing}`);
    continue;
  }
  const sharded = 'key' in framework &&
    shape === undefined && {
      place: SHARDED,
      database: 0,
      start: () => startSharded(framework.key),
    };
  for (const { place, database, start } of sharded ? [...TARGETS, sharded] : TARGETS) {
    if (values.sharded === true && place !== SHARDED) continue;
    if (database === 0 && 'needsOneSlot' in framework && shape?.sharding !== false) continue;
    if (database === 0 && 'needsRules' in framework && !shape && place !== SHARDED) continue;
    if (database === null && !WITH_FAILOVER.includes(file)) continue;
    const isPassed = await runChecks(runtime, file, database, await start());
    console.info(`${name} on ${place}: ${isPassed ? 'passed' : 'FAILED'}`);
    if (!isPassed) process.exitCode = 1;
  }
}

function startPort(): Promise<Target> {
  return shape === undefined ? startStandalonePort() : startShapedCluster(shape, 'standalone');
}

async function runChecks(
  runtime: Interpreter,
  file: string,
  database: number | null,
  target: FailoverTarget,
): Promise<boolean> {
  const { failoverUrl: url } = target;
  const urls = url === undefined ? [] : [url, ...(database === 0 ? [`${url}scale`] : [])];
  const env = {
    ...process.env,
    ...runtime.env,
    REDIS_URL: `redis://${target.address}${database === null ? '' : `/${database}`}`,
    DISTURBANCE_URLS: urls.join(' '),
    PYTHONDONTWRITEBYTECODE: '1',
  };
  const child = spawn(runtime.command, [...(runtime.args ?? []), file], {
    cwd: CHECKS,
    env,
    stdio: 'inherit',
    timeout: CHECK_MS_MAX,
  });
  await once(child, 'close');
  await target.stop();
  return child.exitCode === 0;
}

/** Returns Node.js with the path of asynq's tests in ASYNQ_TESTS, compiling them into .tools on first use. */
function findAsynq(): Runtime {
  if (!succeeds('go', ['version'])) return { missing: 'Go not found' };
  const node = findNode();
  if ('missing' in node) return node;
  try {
    const tests = path.join(installOnce('frameworks-asynq', compileAsynqTests), 'rdb.test');
    return { ...node, env: { ...node.env, ASYNQ_TESTS: tests } };
  } catch (error) {
    return { missing: `its tests could not be compiled: ${String(error)}` };
  }
}

/** Compiles the tests of the package that has all of asynq's scripts, changed to take a user and a password as arguments. */
function compileAsynqTests(directory: string, scratch: string): void {
  const env = { ...process.env, GOMODCACHE: path.join(scratch, 'modules'), GOFLAGS: '-modcacherw' };
  const go = (cwd: string, ...args: string[]): string =>
    execFileSync('go', args, { cwd, env, encoding: 'utf8' });
  const { Dir } = JSON.parse(go(scratch, 'mod', 'download', '-json', ASYNQ_MODULE)) as {
    Dir: string;
  };
  const source = path.join(scratch, 'source');
  cpSync(Dir, source, { recursive: true });
  const file = path.join(source, 'internal', 'rdb', 'rdb_test.go');
  const text = readFileSync(file, 'utf8');
  chmodSync(file, 0o644);
  const login = 'Username: flag.Arg(0), Password: flag.Arg(1),';
  writeFileSync(file, text.replace(/DB: +redisDB,/, `$& ${login}`));
  go(source, 'test', '-c', '-vet=off', '-o', directory, './internal/rdb');
}

function findPhp(): Runtime {
  const probe =
    'require "Illuminate/Queue/autoload.php"; require "Illuminate/Redis/autoload.php"; new Redis();';
  if (succeeds('php', ['-r', probe])) return { command: 'php' };
  const packages = 'php-cli php-redis php-illuminate-queue php-illuminate-redis';
  return { missing: `PHP with Laravel not found (apt-get install ${packages})` };
}
