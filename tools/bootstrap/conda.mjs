import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import path from 'node:path';
import { isInPath } from './apt.mjs';

/**
 * Programs that some tests need, keyed by their folder in .tools. The environment variable `variable`, if any, overrides the
 * path. A `program` found in PATH is used instead; it is `null` where the name does not identify the version.
 * @type {Readonly<Record<string, { program: string | null, package: string, variable: string }>>}
 */
export const TOOLS = {
  valkey: { program: 'valkey-server', package: 'valkey-server=9.1', variable: 'UNDERMOON_VALKEY' },
  redis8: { program: null, package: 'redis-server=8.8', variable: 'UNDERMOON_REDIS8' },
  kvrocks: { program: 'kvrocks', package: 'kvrocks=2.14', variable: 'UNDERMOON_KVROCKS' },
  seaweedfs: { program: 'weed', package: 'seaweedfs=4.18', variable: 'UNDERMOON_SEAWEEDFS' },
  'redis-py': { program: null, package: 'redis-py=6', variable: 'UNDERMOON_REDIS_PY' },
  actionlint: { program: 'actionlint', package: 'actionlint', variable: 'UNDERMOON_ACTIONLINT' },
  selene: { program: 'selene', package: 'selene=0.29', variable: 'UNDERMOON_SELENE' },
  helm: { program: 'helm', package: 'kubernetes-helm=4', variable: 'UNDERMOON_HELM' },
  go: { program: 'go', package: 'go-nocgo>=1.22', variable: '' },
  compose: { program: null, package: 'docker-compose=2', variable: '' },
  kubernetes: {
    program: null,
    package: 'kubernetes-server>=1.34 kubernetes-node>=1.34 kubernetes-client>=1.34 coredns etcd',
    variable: '',
  },
};

/**
 * Installs a missing program from conda-forge into .tools. Its tests are skipped if that fails.
 *
 * @param {keyof typeof TOOLS} name @param {Omit<import('./apt.mjs').Setting, 'isRoot'>} setting
 */
export function fetchFromConda(name, setting) {
  const { env, note } = setting;
  const tool = getTool(name);
  const isInstalled = tool.program !== null && isInPath(tool.program, env);
  if (env[tool.variable] || isInstalled || installFromConda(name, setting)) return;
  const fix = tool.variable === '' ? 'install micromamba' : `set ${tool.variable} to its path`;
  note(`${tool.package} not found: its tests are skipped (${fix})`);
}

/**
 * Installs a program into .tools/<name>, unless that exists, and returns whether it exists now.
 *
 * @param {keyof typeof TOOLS} name @param {Omit<import('./apt.mjs').Setting, 'isRoot'>} setting
 */
export function installFromConda(name, { root, env, note }) {
  const directory = path.join(root, '.tools', name);
  if (existsSync(directory)) return true;
  const client = ['micromamba', 'mamba', 'conda'].find((each) => isInPath(each, env));
  if (client === undefined) return false;
  const packages = getTool(name).package;
  note(`fetching ${packages} into .tools/ with ${client}`);
  mkdirSync(path.dirname(directory), { recursive: true });
  const partial = mkdtempSync(`${directory}.partial-`);
  try {
    const prefix = path.join(partial, 'whole');
    const args = ['create', '--yes', '--prefix', prefix, '--override-channels'];
    const channel = ['--channel', 'conda-forge', ...packages.split(' ')];
    const options = {
      maxBuffer: Infinity,
      env: keepStateIn(path.join(root, '.tools/cache/conda'), env),
    };
    const { status, stderr } = spawnSync(client, [...args, ...channel], options);
    // Rename last, so that an interrupted download is never mistaken for a complete one.
    if (status === 0) renameSync(prefix, directory);
    else note(`${client} failed: ${String(stderr).trim().slice(-500)}`);
    return status === 0;
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}

/**
 * The clients write caches and a list of environments to the home directory. This gives them another, but keeps the
 * user's mirrors and proxies. @param {string} home @param {NodeJS.ProcessEnv} env @returns {NodeJS.ProcessEnv}
 */
function keepStateIn(home, env) {
  // micromamba fails if a file that is named does not exist.
  const files = Object.entries({
    CONDARC: path.join(homedir(), '.condarc'),
    MAMBARC: path.join(homedir(), '.mambarc'),
  }).filter(([, file]) => existsSync(file));
  return {
    ...Object.fromEntries(files),
    ...env,
    HOME: home,
    XDG_CACHE_HOME: home,
    MAMBA_ROOT_PREFIX: path.join(home, 'root'),
    CONDA_PKGS_DIRS: path.join(home, 'packages'),
  };
}

/** @param {string} name */
function getTool(name) {
  const tool = TOOLS[name];
  if (tool === undefined) throw new Error(`unknown tool: ${name}`);
  return tool;
}
