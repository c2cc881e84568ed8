import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import { isInPath } from './apt.mjs';

/** The Debian package of each server. Both are Go programs that need no other package. */
const PACKAGES = { etcd: 'etcd-server', prometheus: 'prometheus' };

/**
 * Unpacks a server's Debian package into .tools/<name> if the server is missing. Unlike installing it, this starts no
 * service. The tests that need it are skipped if it is unavailable.
 *
 * @param {keyof typeof PACKAGES} name @param {import('./apt.mjs').Setting} setting
 */
export function fetchDebianServer(name, { root, env, note, isRoot }) {
  const directory = path.join(root, '.tools', name);
  const variable = `UNDERMOON_${name.toUpperCase()}`;
  if (env[variable] || isInPath(name, env) || existsSync(directory)) return;
  if (!isRoot || !isInPath('apt-get', env) || !isInPath('dpkg-deb', env)) {
    note(`${name} not found: its tests are skipped (set ${variable} to its path)`);
    return;
  }
  note(`fetching ${name} (apt-get download ${PACKAGES[name]})`);
  mkdirSync(path.join(root, '.tools'), { recursive: true });
  const partial = mkdtempSync(path.join(root, '.tools', `${name}.partial-`));
  try {
    if (!download(PACKAGES[name], partial, env)) {
      note(`apt-get could not fetch ${PACKAGES[name]}: its tests are skipped`);
      return;
    }
    // Rename last, so that an interrupted download is never mistaken for a complete one.
    renameSync(path.join(partial, 'unpacked'), directory);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}

/** @param {string} name @param {string} directory @param {NodeJS.ProcessEnv} env */
function download(name, directory, env) {
  const run = (/** @type {string} */ command, /** @type {string[]} */ ...args) =>
    spawnSync(command, args, { cwd: directory, env, encoding: 'utf8' }).status === 0;
  const fetch = () => run('apt-get', '-o', 'Acquire::Retries=3', 'download', name);
  if (!fetch() && !(run('apt-get', 'update', '-qq') && fetch())) return false;
  const [file] = readdirSync(directory).filter((entry) => entry.endsWith('.deb'));
  return file !== undefined && run('dpkg-deb', '-x', file, 'unpacked');
}
