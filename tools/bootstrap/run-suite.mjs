// Runs `pnpm e2e <name>`, `pnpm conformance <name>` and `pnpm release <name>`: installs what the suite needs,
// then loads it into this process.
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { installNetworkTools } from './apt.mjs';
import { fetchFromConda } from './conda.mjs';
import { hasUsableDocker, installContainerLab } from './containers.mjs';
import { installMissingPackages } from './debian-packages.mjs';
import { fetchDebianRoot } from './debian-root.mjs';
import { fetchDebianServer } from './debian-servers.mjs';
import { ensureRedisServer } from './redis-server.mjs';
import { selectServer } from './select-server.mjs';
import { fetchTool } from './tools.mjs';

/**
 * @typedef {object} Suite
 * @property {string} summary
 * @property {string} [file] The entry point in the tool's `src`. Default: `<name>/cli.ts`.
 * @property {boolean} [needsRedis] Whether it runs on the server in PATH instead of the bundled Valkey.
 * @property {boolean} [hasOwnRoot] Whether its programs run in another file system, where they cannot load the epoch guard.
 * @property {(setting: import('./apt.mjs').Setting) => unknown} [install]
 */

const FRAMEWORK_PACKAGES = [
  'php-cli',
  'php-redis',
  'php-illuminate-queue',
  'php-illuminate-redis',
  'ruby-sidekiq',
];

/** @type {Record<string, Record<string, Suite>>} */
const SUITES = {
  e2e: {
    chaos: { summary: 'host failures and network partitions' },
    linearizability: {
      summary: 'histories of stock clients, checked by Porcupine',
      install: (setting) => fetchFromConda('go', setting),
    },
    mutants: { summary: 'faults that the tests of the proxy must notice' },
    drill: {
      summary: 'what status says about random faults',
      install: (setting) => installMissingPackages(setting, ['gcc', 'libc6-dev']),
    },
    faults: { summary: 'faults of one broker or proxy', file: 'fault-test.ts' },
    maintenance: { summary: 'stock clients during planned maintenance' },
    upgrade: { summary: 'the upgrade from undermoon 0.6.2, and its rollback' },
    'previous-release': { summary: 'the previous release next to this one' },
    record: {
      summary: 'fixtures of what a build stores',
      file: 'previous-release/record.ts',
      needsRedis: true,
    },
    console: {
      summary: 'the web console in Chromium',
      install: (setting) => installMissingPackages(setting, ['chromium', 'fonts-inter']),
    },
    monitoring: {
      summary: 'alerts and dashboard in Prometheus',
      install: (setting) => fetchDebianServer('prometheus', setting),
    },
    compose: {
      summary: 'compose.yaml in real containers',
      install: (setting) =>
        setting.env.UNDERMOON_IMAGE || hasUsableDocker() || installContainerLab(setting),
    },
    machines: {
      summary: 'init, join and the machine commands on systemd',
      hasOwnRoot: true,
      install: (setting) => {
        installNetworkTools(setting);
        fetchDebianRoot(setting, 'debian');
        fetchDebianServer('haproxy', setting);
        for (const each of ['redis8', 'redis-py']) fetchFromConda(each, setting);
      },
    },
    kubernetes: {
      summary: 'the Kubernetes operator, with real pods',
      install: (setting) => {
        if (args.includes('--stub')) return;
        fetchFromConda('helm', setting);
        if (!setting.env.KUBECONFIG_TEST) installContainerLab(setting);
      },
    },
  },
  conformance: {
    diff: { summary: 'random commands, compared with Redis' },
    'redis-suite': { summary: "Redis' own test suite", needsRedis: true },
    frameworks: {
      summary: 'job queues, caches and other frameworks',
      install: (setting) => installMissingPackages(setting, FRAMEWORK_PACKAGES),
    },
    sentinel: {
      summary: 'stock clients that know only Sentinel addresses',
      install: (setting) => installMissingPackages(setting, ['ruby-sidekiq']),
    },
  },
  release: {
    pin: { summary: 'pin the sources of the Valkey packages', file: 'valkey/pin-cli.ts' },
    pack: {
      summary: 'build the npm tarballs and Helm charts',
      install: (setting) => fetchFromConda('helm', setting),
    },
    rehearse: {
      summary: 'publish to a local registry and try every package',
      install: (setting) => {
        ensureRedisServer(setting);
        fetchTool({ ...setting, name: 'verdaccio', version: '6.10.4' });
      },
    },
    publish: { summary: 'publish the tarballs, in the release workflow' },
  },
};

const root = path.join(import.meta.dirname, '../..');
const [tool = '', name = '', ...args] = process.argv.slice(2);
const suites = new Map(Object.entries(SUITES[tool] ?? {}));
const suite = suites.get(name);
const isHelp = [name, ...args].some((arg) => arg === '--help' || arg === '-h');

if (suite === undefined) {
  const list = [...suites].map(([key, { summary }]) => `  ${key.padEnd(18)}${summary}`);
  const usage = [`usage: pnpm ${tool} <name> [--help]`, '', ...list].join('\n');
  console[isHelp ? 'info' : 'error'](usage);
  process.exitCode = isHelp ? 0 : 2;
} else {
  const isRoot = process.getuid?.() === 0;
  const setting = { root, env: process.env, note: console.error, isRoot };
  if (!isHelp && tool !== 'release') ensureRedisServer(setting);
  if (!isHelp && !suite.needsRedis) selectServer(root, process.env);
  if (!isHelp) suite.install?.(setting);
  if (tool !== 'release' && !suite.hasOwnRoot) {
    // Loaded by its path like the suite, because the bootstrap depends on no package.
    const guard = await import(new URL('../testkit/src/epoch-guard.ts', import.meta.url).href);
    guard.guardEpochsUntilExit();
  }
  const file = path.join(root, 'tools', tool, 'src', suite.file ?? `${name}/cli.ts`);
  // The suite parses `argv`, and may run it again in a namespace.
  process.argv = [process.execPath, file, ...args];
  await import(pathToFileURL(file).href);
}
