import { spawnSync } from 'node:child_process';
import { accessSync, constants, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';

const APT_ATTEMPTS_MAX = 3;
/** Commands that tests need to simulate hosts and to capture packets, mapped to their Debian packages. */
const NETWORK_TOOLS = { ip: 'iproute2', nft: 'nftables', tcpdump: 'tcpdump' };

/**
 * @typedef {object} Setting
 * @property {string} root
 * @property {NodeJS.ProcessEnv} env
 * @property {(text: string) => void} note
 * @property {boolean} isRoot
 */

/**
 * Installs Debian packages as root. Returns an error message, or `null` on success.
 *
 * @param {Setting} setting @param {readonly string[]} packages @returns {string | null}
 */
export function installWithApt({ root, env, note }, packages) {
  const options = {
    env: { ...env, DEBIAN_FRONTEND: 'noninteractive' },
    encoding: /** @type {const} */ ('utf8'),
  };
  const install = ['install', '-y', '-qq', '--no-install-recommends', ...packages];
  let log = '';
  for (let attempt = 1; attempt <= APT_ATTEMPTS_MAX; attempt += 1) {
    if (attempt > 1) note(`apt-get failed, trying again (${attempt} of ${APT_ATTEMPTS_MAX})`);
    for (const args of [['update', '-qq'], install]) {
      const result = spawnSync('apt-get', ['-o', 'Acquire::Retries=3', ...args], options);
      log += `$ apt-get ${args.join(' ')}\n${result.stdout ?? ''}${result.stderr ?? ''}\n`;
      if (result.error || result.status !== 0) break;
      if (args === install) return null;
    }
  }
  const logPath = path.join(root, '.tools', 'apt.log');
  mkdirSync(path.dirname(logPath), { recursive: true });
  writeFileSync(logPath, log);
  return `${log.slice(-2000)}\napt-get could not install ${packages.join(' ')} (full log: ${logPath})`;
}

/**
 * Installs the tools for network namespaces and packet captures when running as root on a system with apt.
 * Tests that need them are skipped if they are unavailable.
 *
 * @param {Setting} setting
 */
export function installNetworkTools(setting) {
  const { env, note, isRoot } = setting;
  const missing = Object.entries(NETWORK_TOOLS).filter(([command]) => !isInPath(command, env));
  if (process.platform !== 'linux' || missing.length === 0) return;
  const packages = missing.map(([, name]) => name);
  const canInstall = isRoot && isInPath('apt-get', env);
  if (canInstall) note(`installing ${packages.join(' and ')} with apt-get`);
  if (canInstall && installWithApt(setting, packages) === null) return;
  note(`${packages.join(' and ')} not found: tests that need them are skipped`);
}

/**
 * Returns `true` if an executable with this name is in PATH.
 *
 * @param {string} name @param {NodeJS.ProcessEnv} env
 */
export function isInPath(name, env) {
  return (env.PATH ?? '')
    .split(path.delimiter)
    .some((directory) => directory !== '' && isExecutable(path.join(directory, name)));
}

/** @param {string} file */
export function isExecutable(file) {
  try {
    accessSync(file, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
