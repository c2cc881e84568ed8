#!/usr/bin/env node
// Runs the scripts of package.json on a machine with only Node.js and npm. It fetches a Redis server if there is none,
// pnpm and, for UNDERMOON_NODE=26.0.0, that Node.js into .tools/. Then it installs from the lockfile, builds and runs.
// Later runs reuse these downloads.
//
// Uses only Node.js built-ins, because it runs before anything is installed.
import { spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { installNetworkTools } from './apt.mjs';
import { fetchFromConda } from './conda.mjs';
import { fetchDebianServer } from './debian-servers.mjs';
import { listPublicFilters } from './public-packages.mjs';
import { ensureRedisServer } from './redis-server.mjs';
import { runInPlace } from './run-child.mjs';
import { formatResults, runSteps, runTarget } from './run-steps.mjs';
import { selectServer } from './select-server.mjs';
import { writeToTerminal } from './terminal.mjs';
import { listCoverageSteps, TIERS } from './tiers.mjs';
import { fetchTool } from './tools.mjs';

const root = path.dirname(path.dirname(path.dirname(fileURLToPath(import.meta.url))));
const manifest = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8'));
const PNPM_VERSION = String(manifest.packageManager).replace(/^pnpm@/, '');
/** The nx projects that build the commands and install the bundled Valkey. */
const WITH_BUNDLED_SERVER = 'tag:type:app,@undermoon/release';
const startedAt = Date.now();
/** True while npm builds this clone for an installation from git, and hides the output. */
let isOutputHidden = false;

/** @param {string} text */
function note(text) {
  const seconds = ((Date.now() - startedAt) / 1000).toFixed(1).padStart(5);
  if (isOutputHidden && writeToTerminal(`undermoon [${seconds} s] ${text}`)) return;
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

/** @param {NodeJS.ProcessEnv} env @param {string} [projects] */
function buildCommands(env, projects = 'tag:type:app') {
  note('building the commands');
  const args = ['exec', 'nx', 'run-many', '-t', 'build', '-p', projects];
  runQuietly('pnpm', args, env, 'the build failed');
}

/** Prints the results of a tier and sets the exit code. @param {import('./run-steps.mjs').StepResult[]} results */
function report(results) {
  const hasFailed = results.some(({ outcome }) => outcome === 'failed');
  console.error(`\n${formatResults(results)}\n`);
  note(hasFailed ? 'failed' : 'passed');
  process.exitCode = hasFailed ? 1 : 0;
}

/** Installs the optional servers and tools of the tiers beyond `npm test`. @param {NodeJS.ProcessEnv} env */
function installTestTools(env) {
  const setting = { root, env, note, isRoot: process.getuid?.() === 0 };
  fetchDebianServer('etcd', setting);
  installNetworkTools(setting);
  for (const name of ['valkey', 'redis8', 'redis-py', 'helm', 'actionlint', 'selene'])
    fetchFromConda(name, setting);
}

/**
 * Installs and builds everything that the tests beyond `npm test` need.
 * @param {NodeJS.ProcessEnv} [variables] Added to the environment. @returns {NodeJS.ProcessEnv}
 */
function prepareAllTests(variables) {
  const env = { ...prepare({ needsServer: true }), ...variables };
  installTestTools(env);
  buildAll(env);
  return env;
}

/** @param {string} tier @returns {NodeJS.ProcessEnv} */
function prepareTier(tier) {
  if (tier === 'full') return prepareAllTests();
  if (tier === 'quick') {
    const env = prepare({ needsServer: true });
    buildCommands(env, WITH_BUNDLED_SERVER);
    return env;
  }
  const env = prepareAllTests();
  for (const name of ['kvrocks', 'seaweedfs']) fetchFromConda(name, { root, env, note });
  return env;
}

/** @param {string} tier @param {string[]} args Flags, and the names of the targets to run. Without names, all run. */
async function runTier(tier, args) {
  const known = Object.keys(TIERS[tier] ?? {});
  const names = args.filter((arg) => arg !== '--campaign' && arg !== '--no-cache');
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    fail(
      `Unknown argument "${unknown}". Use --no-cache, --campaign, or any of: ${known.join(' ')}`,
    );
  const env = {
    ...prepareTier(tier),
    ...(args.includes('--campaign') && { UNDERMOON_TEST_CAMPAIGN: '1' }),
    ...(args.includes('--no-cache') && { NX_SKIP_NX_CACHE: 'true' }),
  };
  const server = selectServer(root, env);
  note(`testing on ${server ?? 'the server in PATH, because the bundled Valkey is not installed'}`);
  const runs = [];
  for (const name of names.length === 0 ? known : names)
    runs.push(await runTarget(tier, name, { root, env, note }));
  report(runs.flatMap(({ results }) => results));
  const { UNDERMOON_TEST_TALLY } = process.env;
  if (UNDERMOON_TEST_TALLY)
    appendFileSync(UNDERMOON_TEST_TALLY, runs.map(({ tally }) => tally).join(''));
}

/** @param {string[]} filters Arguments for vitest, such as the files to run. */
async function measureCoverage(filters) {
  const directory = path.join(root, 'coverage/processes');
  // With this variable, the build adds source maps.
  const env = prepareAllTests({ UNDERMOON_COVERAGE_DIR: directory });
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  report(await runSteps(listCoverageSteps(filters), { root, env, note }));
}

/** Runs a command, and takes over its exit code. @param {NodeJS.ProcessEnv} env @param {string[]} argv */
function exec(env, [command = '', ...args]) {
  const result = spawnSync(command, args, { cwd: root, env, stdio: 'inherit' });
  if (result.error) fail(`${command} could not be run: ${result.error.message}`);
  process.exitCode = result.status ?? 1;
}

/** Runs a TypeScript file with the packages' sources. @param {NodeJS.ProcessEnv} env @param {string[]} argv */
function execSource(env, argv) {
  exec(env, ['node', '--conditions=@undermoon/source', ...argv]);
}

/** @param {NodeJS.ProcessEnv} env @param {string[]} args */
function start(env, args) {
  // Without a server of their own, users get the bundled one, as from npm. The fetched Redis is only the fallback.
  const isFetched = env.PATH?.includes(path.join(root, '.tools/bin'));
  buildCommands(env, isFetched ? WITH_BUNDLED_SERVER : undefined);
  if (isFetched) selectServer(root, env);
  note(`undermoon up ${args.join(' ')}`.trimEnd());
  runInPlace('node', [path.join(root, 'apps/undermoon/dist/cli.js'), 'up', ...args], env);
}

/** @param {NodeJS.ProcessEnv} env @param {string[]} args */
function startProxy(env, args) {
  buildCommands(env, 'undermoon-proxy');
  runInPlace('node', [path.join(root, 'apps/undermoon-proxy/dist/cli.js'), ...args], env);
}

/** @param {NodeJS.ProcessEnv} env */
function image(env) {
  note('building the container image');
  execSource(env, ['tools/release/src/image/cli.ts']);
}

/** @param {NodeJS.ProcessEnv} env @param {string[]} args */
function packArchives(env, args) {
  buildCommands(env);
  note('packing the archives');
  execSource(env, ['tools/release/src/archives/cli.ts', ...args]);
}

/**
 * Packs the published packages, so that another project can install them. Each refers to the files of the others.
 * @param {string[]} args
 */
function packTarballs(args) {
  if (args.some((arg) => arg !== '--absolute')) fail('usage: npm run tarballs [-- --absolute]');
  const env = prepare();
  buildAll(env);
  const output = path.join(root, '.release/npm');
  rmSync(output, { recursive: true, force: true });
  // Only npm resolves a relative path from the folder of the tarball.
  const isAbsolute = args.length > 0;
  env.UNDERMOON_TARBALL_FOLDER = isAbsolute ? output : '.';
  const server = `@undermoon/valkey-${process.platform}-${process.arch}`;
  const valkey = path.join(root, 'node_modules', server);
  if (existsSync(path.join(valkey, 'package.json'))) env.UNDERMOON_TARBALL_SERVER = server;
  else note('the packages include no server: see docs/installation.md#the-bundled-server');
  const destination = ['--pack-destination', output];
  runQuietly('pnpm', [...listPublicFilters(), 'pack', ...destination], env, 'packing failed');
  if (env.UNDERMOON_TARBALL_SERVER)
    runQuietly('npm', ['pack', valkey, ...destination], env, 'packing failed');
  const install = isAbsolute ? 'pnpm add (or yarn add, or npm install)' : 'npm install';
  note(`for a library, run in your project: ${install} ${output}/undermoon-proxy-core-*.tgz`);
  note(`for the commands, run: npm install --global ${output}/*.tgz`);
  if (!isAbsolute) note('for pnpm or Yarn, first run: npm run tarballs -- --absolute');
}

/** Completes an `npm install`: in a clone it installs with pnpm, and for a git URL it also builds what npm then packs. */
async function finishNpmInstall() {
  const { npm_package_resolved: source, npm_config_global, _PACOTE_NO_PREPARE_ } = process.env;
  const isFromGit = source !== undefined && existsSync(source) && realpathSync(source) === root;
  // npm would only link to a folder, and to its temporary clone in a global installation.
  if (npm_config_global === 'true' || (source !== undefined && !isFromGit))
    await import('./refuse-install.mjs');
  // For a git URL, npm runs this script twice, and packs after the second run.
  if (_PACOTE_NO_PREPARE_ !== undefined && !isFromGit) return;
  isOutputHidden = isFromGit;
  if (isFromGit) note('building from source, which takes a few minutes');
  // They describe npm's installation. Only those about the network also apply to this one.
  for (const name of Object.keys(process.env))
    if (/^npm_(?!config_.*(?:registry|proxy|ca(?:file)?$|ssl|userconfig))/i.test(name))
      delete process.env[name];
  // pnpm reads .npmrc, but not npm's variables.
  const { npm_config_registry: registry } = process.env;
  if (registry) process.env.pnpm_config_registry ??= registry;
  // npm has only created links that lead nowhere.
  rmSync(path.join(root, 'node_modules'), { recursive: true, force: true });
  const env = prepare();
  if (!isFromGit) return;
  buildAll(env);
  note('packing');
  execSource(env, ['tools/release/src/git-package/cli.ts']);
}

/** @returns {NodeJS.ProcessEnv} */
function prepare({ needsServer = false } = {}) {
  if (Number.parseInt(process.versions.node, 10) < 26)
    fail(`undermoon needs Node.js 26 or later; this is ${process.versions.node}`);
  const env = { ...process.env };
  try {
    // First, so that a machine that cannot get one downloads nothing else.
    if (needsServer) ensureRedisServer({ root, env, note });
    if (env.UNDERMOON_NODE) {
      fetchTool({
        root,
        name: `node-${process.platform}-${process.arch}`,
        version: env.UNDERMOON_NODE,
        env,
        note,
      });
    }
    fetchTool({ root, name: 'pnpm', version: PNPM_VERSION, env, note });
    installDependencies(env);
  } catch (error) {
    fail(error instanceof Error ? error.message : String(error));
  }
  return env;
}

/** Prepares the clone, unless pnpm runs the script: it installs the dependencies itself. @returns {NodeJS.ProcessEnv} */
function prepareScript({ needsBuild = false } = {}) {
  if (process.env.npm_config_user_agent?.startsWith('pnpm/')) return process.env;
  const env = prepare();
  if (needsBuild) buildAll(env);
  return env;
}

/** @param {NodeJS.ProcessEnv} env */
function buildAll(env) {
  note('building');
  runQuietly('pnpm', ['run', 'build'], env, 'the build failed');
}

const [script, ...rest] = process.argv.slice(2);
if (script === 'start') start(prepare({ needsServer: true }), rest);
else if (script === 'proxy') startProxy(prepare(), rest);
else if (script === 'install') prepareScript();
else if (script === 'exec') exec(prepareScript(), rest);
else if (script === 'exec-built') exec(prepareScript({ needsBuild: true }), rest);
else if (script === 'bench')
  execSource(prepare({ needsServer: true }), ['tools/bench/src/cli.ts', ...rest]);
else if (script === 'image') image(prepare());
else if (script === 'archives') packArchives(prepare(), rest);
else if (script === 'tarballs') packTarballs(rest);
else if (script === 'prepare') await finishNpmInstall();
else if (script === 'test') await runTier('quick', rest);
else if (script === 'test:full') await runTier('full', rest);
else if (script === 'test:long') await runTier('long', rest);
else if (script === 'test:release') await runTier('release', rest);
else if (script === 'coverage') await measureCoverage(rest);
else
  fail(
    'usage: node tools/bootstrap/run.mjs start|proxy|install|exec|exec-built|bench|test|test:full|test:long|test:release|coverage|image|archives|tarballs|prepare',
  );
