import { spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { isInPath } from './apt.mjs';

/** Also fetches the libraries that the system lacks. */
const WITH_LIBRARIES = [
  'install',
  '--download-only',
  '--reinstall',
  '--yes',
  '--no-install-recommends',
];

/** The arguments for apt-get that fetch each server. The Go programs need no other package. */
const DOWNLOADS = {
  etcd: ['download', 'etcd-server'],
  nutcracker: ['download', 'nutcracker'],
  stunnel4: ['download', 'stunnel4', 'libwrap0'],
  prometheus: ['download', 'prometheus'],
  haproxy: [...WITH_LIBRARIES, 'haproxy'],
  redis: [...WITH_LIBRARIES, 'redis-tools'],
};

/**
 * Provides a server in .tools/<name> if it is missing. The tests that need it are skipped if it is unavailable.
 *
 * @param {'etcd' | 'haproxy' | 'prometheus'} name @param {import('./apt.mjs').Setting} setting
 */
export function fetchDebianServer(name, setting) {
  const { env, note } = setting;
  const variable = `UNDERMOON_${name.toUpperCase()}`;
  if (env[variable] || isInPath(name, env) || unpackFromApt(name, setting)) return;
  note(`${name} not found: its tests are skipped (set ${variable} to its path)`);
}

/**
 * Unpacks a server's Debian packages into .tools/<name>, unless that exists, and returns whether it exists now.
 * This needs no root, starts no service, and leaves apt's own state alone.
 *
 * @param {keyof typeof DOWNLOADS} name @param {Omit<import('./apt.mjs').Setting, 'isRoot'>} setting
 */
export function unpackFromApt(name, { root, env, note }) {
  const directory = path.join(root, '.tools', name);
  if (existsSync(directory)) return true;
  if (!isInPath('apt-get', env) || !isInPath('dpkg-deb', env)) return false;
  note(`fetching ${name} into .tools/ with apt-get`);
  mkdirSync(path.dirname(directory), { recursive: true });
  const partial = mkdtempSync(`${directory}.partial-`);
  const run = (/** @type {string} */ command, /** @type {string[]} */ ...args) => {
    const { status, stderr } = spawnSync(command, args, { cwd: partial, env, encoding: 'utf8' });
    if (status !== 0) note(`${command} failed: ${stderr?.trim().slice(-500)}`);
    return status === 0;
  };
  try {
    const flags = ['-qq', '--config-file', writePrivateConfig(partial)];
    // One broken repository fails the update, but rarely has the package.
    run('apt-get', ...flags, 'update');
    if (!run('apt-get', ...flags, ...DOWNLOADS[name])) return false;
    const files = readdirSync(partial).filter((file) => file.endsWith('.deb'));
    if (files.length === 0 || !files.every((file) => run('dpkg-deb', '-x', file, 'unpacked')))
      return false;
    // Rename last, so that an interrupted download is never mistaken for a complete one.
    renameSync(path.join(partial, 'unpacked'), directory);
    return true;
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}

/** Keeps apt's lists and downloads in `directory`, and turns off the system's hooks. @param {string} directory */
function writePrivateConfig(directory) {
  for (const folder of ['lists/partial', 'partial'])
    mkdirSync(path.join(directory, folder), { recursive: true });
  const file = path.join(directory, 'apt.conf');
  writeFileSync(
    file,
    `Dir::State::Lists "${directory}/lists";
Dir::State::extended_states "${directory}/extended_states";
Dir::Cache "${directory}";
Dir::Cache::Archives "${directory}";
Dir::Log "${directory}";
Debug::NoLocking "true";
Acquire::Languages "none";
Acquire::Retries "3";
#clear APT::Update;
#clear APT::Install;
`,
  );
  return file;
}
