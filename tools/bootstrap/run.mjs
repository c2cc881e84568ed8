#!/usr/bin/env node
// Runs `npm start`, the test tiers, `image` and `tarballs` on a machine with only Node.js and npm. Fetches pnpm (and, for
// UNDERMOON_NODE=24.21.0, that Node.js) from the npm registry into .tools/, installs from the lockfile, makes
// sure that there is a Redis server, and then builds and runs. Later runs reuse these downloads.
//
// Uses only Node.js built-ins, because it runs before anything is installed.
import { execFile, spawnSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { installNetworkTools } from './apt.mjs';
import { fetchFromConda, findFetchedServer } from './conda.mjs';
import { fetchDebianServer } from './debian-servers.mjs';
import { ensureRedisServer } from './redis-server.mjs';
import { runInPlace } from './run-child.mjs';
import { FULL_STEPS, LONG_STEPS, QUICK_STEPS, SKIPPED_EXIT_CODE, STATIC_CHECKS } from './tiers.mjs';
import { fetchTool } from './tools.mjs';

const root = path.dirname(path.dirname(path.dirname(fileURLToPath(import.meta.url))));
const startedAt = Date.now();

/** @param {string} text */
function note(text) {
  const seconds = ((Date.now() - startedAt) / 1000).toFixed(1).padStart(5);
  // On stderr, so that `npm start --silent -- --json` has only the program's own output on stdout.
  console.error(`[${seconds} s] ${text}`);
}

/** @param {string} text @returns {never} */
function fail(text) {
  console.error(`\n${text}`);
  process.exit(1);
}

/** @param {NodeJS.ProcessEnv} env */
function installDependencies(env) {
  note('installing dependencies');
  const args = [
    'install',
    '--frozen-lockfile',
    '--prefer-offline',
    '--config.confirmModulesPurge=false',
  ];
  runQuietly(
    'pnpm',
    [...args, '--reporter=append-only'],
    env,
    'pnpm could not install the dependencies',
  );
}

/**
 * Runs a command and shows its output only if it fails.
 * @param {string} command @param {string[]} args @param {NodeJS.ProcessEnv} env @param {string} failure
 */
function runQuietly(command, args, env, failure) {
  const result = spawnSync(command, args, { cwd: root, env, encoding: 'utf8', maxBuffer: 1 << 28 });
  if (result.error) fail(`${failure}: ${result.error.message}`);
  if (result.status !== 0) fail(`${result.stdout}${result.stderr}\n${failure}`);
}

/** @param {NodeJS.ProcessEnv} env */
function buildCommands(env) {
  note('building the commands');
  const args = ['exec', 'nx', 'run-many', '-t', 'build', '-p', 'tag:type:app'];
  runQuietly('pnpm', args, env, 'the build failed');
}

/** @typedef {import('./tiers.mjs').Step} Step */

/**
 * Runs the steps of a test tier. A failed step does not stop the rest, so one run reports every problem.
 * @param {readonly Step[]} steps @param {NodeJS.ProcessEnv} env
 * @param {readonly Step[]} checks Steps to run first, one per core.
 */
async function runSteps(steps, env, checks = []) {
  /** @type {string[]} */
  const summary = [];
  /** @param {Step} step @param {number} status */
  const record = ({ title, args, tier, server }, status) => {
    if (status === SKIPPED_EXIT_CODE) summary.push(`skipped: ${title}`);
    else if (status !== 0) {
      const variable = tier === undefined ? '' : `UNDERMOON_TEST_TIERS=${tier} `;
      const engine =
        server === undefined ? '' : `UNDERMOON_ENGINE=${findFetchedServer(server, root, env)} `;
      summary.push(`FAILED: ${title} (to rerun: ${engine}${variable}pnpm ${args.join(' ')})`);
      process.exitCode = 1;
    }
  };
  const queue = checks.values();
  const runChecks = async () => {
    for (const check of queue) {
      note(check.title);
      record(check, await runBuffered('pnpm', ['--silent', ...check.args], env));
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, runChecks));
  for (const step of steps) {
    note(step.title);
    const stepEnv = { ...env, UNDERMOON_TEST_BUILT: '1', UNDERMOON_TEST_TIERS: step.tier };
    const engine = step.server ? findFetchedServer(step.server, root, env) : env.UNDERMOON_ENGINE;
    if (engine === null) record(step, SKIPPED_EXIT_CODE);
    else
      record(
        step,
        run('pnpm', ['--silent', ...step.args], { ...stepEnv, UNDERMOON_ENGINE: engine }),
      );
  }
  for (const line of summary) note(line);
  note(process.exitCode === 1 ? 'failed' : 'passed');
}

/**
 * Runs a command and prints its output when it exits, so that the output of concurrent commands does not interleave.
 * @param {string} command @param {string[]} args @param {NodeJS.ProcessEnv} env @returns {Promise<number>} exit code
 */
function runBuffered(command, args, env) {
  return new Promise((resolve) => {
    const child = execFile(
      command,
      args,
      { cwd: root, env, maxBuffer: 1 << 28 },
      (error, stdout, stderr) => {
        process.stdout.write(stdout);
        process.stderr.write(stderr);
        resolve(error === null ? 0 : child.exitCode || 1);
      },
    );
  });
}

/** Installs the optional servers and tools of the full and long tiers. @param {NodeJS.ProcessEnv} env */
function installTestTools(env) {
  const setting = { root, env, note, isRoot: process.getuid?.() === 0 };
  fetchDebianServer('etcd', setting);
  installNetworkTools(setting);
  for (const name of ['valkey', 'redis8', 'redis-py', 'helm', 'actionlint'])
    fetchFromConda(name, setting);
}

/** @param {readonly string[]} names Steps to run; all if empty. */
function selectLongSteps(names) {
  const known = Object.keys(LONG_STEPS);
  return (names.length === 0 ? known : names).flatMap(
    (name) => LONG_STEPS[name] ?? fail(`Unknown step "${name}". Use ${known.join(', ')}.`),
  );
}

/** @param {string} command @param {string[]} args @param {NodeJS.ProcessEnv} env @returns {number} exit code */
function run(command, args, env) {
  const result = spawnSync(command, args, { cwd: root, env, stdio: 'inherit' });
  if (result.error) fail(`${command} could not be run: ${result.error.message}`);
  return result.status ?? 1;
}

/** @param {NodeJS.ProcessEnv} env @param {string[]} args */
function start(env, args) {
  buildCommands(env);
  note(`undermoon up ${args.join(' ')}`.trimEnd());
  runInPlace('node', [path.join(root, 'apps/undermoon/dist/cli.js'), 'up', ...args], env);
}

/** @param {NodeJS.ProcessEnv} env */
function image(env) {
  const flags = ['--conditions=@undermoon/source', '--import', 'tsx'];
  note('building the container image');
  process.exitCode = run('node', [...flags, 'tools/e2e/src/image/cli.ts'], env);
}

/** Packs the published packages, so that another project can install them. @param {NodeJS.ProcessEnv} env */
function packTarballs(env) {
  note('building');
  runQuietly('pnpm', ['run', 'build'], env, 'the build failed');
  const output = path.join(root, '.release/npm');
  rmSync(output, { recursive: true, force: true });
  const filters = ['--filter=./packages/*', '--filter=./apps/*'];
  runQuietly('pnpm', [...filters, 'pack', '--pack-destination', output], env, 'packing failed');
  note(`in your project, run: npm install ${output}/*.tgz`);
}

/** @returns {NodeJS.ProcessEnv} */
function prepare() {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
  if (major < 20 || (major === 20 && minor < 19)) {
    fail(`undermoon needs Node.js 20.19 or later; this is ${process.versions.node}`);
  }
  const env = { ...process.env };
  const manifest = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8'));
  const pnpmVersion = String(manifest.packageManager).replace(/^pnpm@/, '');
  try {
    if (env.UNDERMOON_NODE) {
      fetchTool({
        root,
        name: `node-${process.platform}-${process.arch}`,
        version: env.UNDERMOON_NODE,
        env,
        note,
      });
    }
    fetchTool({ root, name: 'pnpm', version: pnpmVersion, env, note });
    installDependencies(env);
  } catch (error) {
    fail(error instanceof Error ? error.message : String(error));
  }
  return env;
}

/** @returns {NodeJS.ProcessEnv} */
function prepareWithRedis() {
  const env = prepare();
  try {
    ensureRedisServer({ root, env, note, isRoot: process.getuid?.() === 0 });
  } catch (error) {
    fail(error instanceof Error ? error.message : String(error));
  }
  return env;
}

/**
 * Node.js 20 parses NODE_EXTRA_CA_CERTS at every start, which can take longer than the start itself. Builds and tests
 * start thousands of processes, and only `installWithNpm` in the testkit needs the certificates.
 * @param {NodeJS.ProcessEnv} env @returns {NodeJS.ProcessEnv}
 */
function hideExtraCertificates({ NODE_EXTRA_CA_CERTS, ...env }) {
  return { ...env, UNDERMOON_TEST_CA_CERTS: NODE_EXTRA_CA_CERTS };
}

const [script, ...rest] = process.argv.slice(2);
if (script === 'start') start(prepareWithRedis(), rest);
else if (script === 'image') image(prepare());
else if (script === 'tarballs') packTarballs(prepare());
else if (script === 'test') {
  const env = hideExtraCertificates(prepareWithRedis());
  buildCommands(env);
  await runSteps(QUICK_STEPS, env);
} else if (script === 'test:full' || script === 'test:long') {
  const steps = script === 'test:full' ? FULL_STEPS : selectLongSteps(rest);
  const env = prepareWithRedis();
  installTestTools(env);
  if (script === 'test:long') {
    for (const name of ['kvrocks', 'seaweedfs']) fetchFromConda(name, { root, env, note });
  }
  note('building');
  runQuietly('pnpm', ['run', 'build'], hideExtraCertificates(env), 'the build failed');
  // Several steps of the long tier download their own tools.
  if (script === 'test:long') await runSteps(steps, env);
  else await runSteps(steps, hideExtraCertificates(env), STATIC_CHECKS);
} else fail('usage: node tools/bootstrap/run.mjs start|test|test:full|test:long|image|tarballs');
