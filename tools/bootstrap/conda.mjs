import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import { isExecutable, isInPath } from './apt.mjs';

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
  compose: { program: null, package: 'docker-compose=2', variable: '' },
  kubernetes: {
    program: null,
    package: 'kubernetes-server>=1.34 kubernetes-node>=1.34 kubernetes-client>=1.34 coredns etcd',
    variable: '',
  },
};

/**
 * Returns the path of the Redis 8 or Valkey server that `fetchFromConda` provides, or `null` if there is none.
 * @param {'redis8' | 'valkey'} name @param {string} root @param {NodeJS.ProcessEnv} env
 */
export function findFetchedServer(name, root, env) {
  const { program = null, variable = '' } = TOOLS[name] ?? {};
  const fetched = path.join(root, '.tools', name, 'bin', program ?? 'redis-server');
  const folders = program === null ? [] : (env.PATH ?? '').split(path.delimiter);
  const installed = folders.map((folder) => path.join(folder, program ?? ''));
  return env[variable] || ([...installed, fetched].find(isExecutable) ?? null);
}

/**
 * Installs a missing program from conda-forge into .tools. Its tests are skipped if that fails.
 *
 * @param {keyof typeof TOOLS} name
 * @param {object} setting
 * @param {string} setting.root
 * @param {NodeJS.ProcessEnv} setting.env
 * @param {(text: string) => void} setting.note
 */
export function fetchFromConda(name, { root, env, note }) {
  const tool = TOOLS[name];
  if (tool === undefined) throw new Error(`unknown tool: ${name}`);
  const directory = path.join(root, '.tools', name);
  const isInstalled = tool.program !== null && isInPath(tool.program, env);
  if (env[tool.variable] || isInstalled || existsSync(directory)) return;
  if (!isInPath('micromamba', env)) {
    const fix = tool.variable === '' ? 'install micromamba' : `set ${tool.variable} to its path`;
    note(`${tool.package} not found: its tests are skipped (${fix})`);
    return;
  }
  note(`fetching ${tool.package} from conda-forge`);
  mkdirSync(path.join(root, '.tools'), { recursive: true });
  const partial = mkdtempSync(path.join(root, '.tools', `${name}.partial-`));
  try {
    const prefix = path.join(partial, 'whole');
    const args = ['create', '--yes', '--quiet', '--prefix', prefix, '--override-channels'];
    const channel = ['--channel', 'conda-forge', ...tool.package.split(' ')];
    const { status } = spawnSync('micromamba', [...args, ...channel], { env, encoding: 'utf8' });
    if (status !== 0) {
      note(`micromamba could not fetch ${tool.package}: its tests are skipped`);
      return;
    }
    // Rename last, so that an interrupted download is never mistaken for a complete one.
    renameSync(prefix, directory);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}
