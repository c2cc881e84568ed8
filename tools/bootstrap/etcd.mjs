import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import { isInPath } from './apt.mjs';

/**
 * Unpacks Debian's etcd package into .tools/etcd if etcd is missing. Unlike installing it, this starts no service.
 * The broker's etcd tests are skipped if it is unavailable.
 *
 * @param {import('./apt.mjs').Setting} setting
 */
export function fetchEtcd({ root, env, note, isRoot }) {
  const directory = path.join(root, '.tools', 'etcd');
  if (env.UNDERMOON_ETCD || isInPath('etcd', env) || existsSync(directory)) return;
  if (!isRoot || !isInPath('apt-get', env) || !isInPath('dpkg-deb', env)) {
    note('etcd not found: its tests are skipped (set UNDERMOON_ETCD to its path)');
    return;
  }
  note('fetching etcd (apt-get download etcd-server)');
  mkdirSync(path.join(root, '.tools'), { recursive: true });
  const partial = mkdtempSync(path.join(root, '.tools', 'etcd.partial-'));
  try {
    if (!download(partial, env)) {
      note('apt-get could not fetch etcd-server: its tests are skipped');
      return;
    }
    // Rename last, so that an interrupted download is never mistaken for a complete one.
    renameSync(path.join(partial, 'unpacked'), directory);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}

/** @param {string} directory @param {NodeJS.ProcessEnv} env */
function download(directory, env) {
  const run = (/** @type {string} */ command, /** @type {string[]} */ ...args) =>
    spawnSync(command, args, { cwd: directory, env, encoding: 'utf8' }).status === 0;
  const fetch = () => run('apt-get', '-o', 'Acquire::Retries=3', 'download', 'etcd-server');
  if (!fetch() && !(run('apt-get', 'update', '-qq') && fetch())) return false;
  const [file] = readdirSync(directory).filter((name) => name.endsWith('.deb'));
  return file !== undefined && run('dpkg-deb', '-x', file, 'unpacked');
}
