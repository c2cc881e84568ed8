import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { isExecutable, isInPath } from './apt.mjs';
import { installFromConda } from './conda.mjs';
import { unpackFromApt } from './debian-servers.mjs';

// Debian's redis-tools has no redis-server, but its RDB checker is the same binary and selects its mode by argv[0].
// Unlike the redis-server package, it starts no system service.
export const SERVER_NAMES = [
  'redis-server',
  'valkey-server',
  'redis-check-rdb',
  'valkey-check-rdb',
];

const PROGRAMS = ['redis-server', 'redis-cli', 'redis-benchmark', 'redis-check-aof'];
/** The tests need this version of Redis. `undermoon up` also runs on older ones. */
const TESTED_MAJOR = 7;
/** The command that installs a server, by package manager. */
const INSTALL_COMMANDS = {
  brew: 'brew install redis',
  'apt-get': 'sudo apt-get install redis-tools',
  dnf: 'sudo dnf install valkey',
  pacman: 'sudo pacman -S valkey',
  zypper: 'sudo zypper install valkey',
  apk: 'sudo apk add redis',
};

/** @typedef {Omit<import('./apt.mjs').Setting, 'isRoot'>} Setting */

/**
 * Ensures that there is a Redis server in UNDERMOON_ENGINE or PATH. If there is none, it fetches one into .tools/ and
 * appends .tools/bin to `env.PATH`. If it cannot, it throws with the command that installs one.
 *
 * @param {Setting} setting
 */
export function ensureRedisServer(setting) {
  const { root, env } = setting;
  if (env.UNDERMOON_ENGINE) {
    if (isExecutable(env.UNDERMOON_ENGINE)) return;
    throw new Error(`UNDERMOON_ENGINE is ${env.UNDERMOON_ENGINE}, which is not an executable`);
  }
  if (SERVER_NAMES.some((name) => isInPath(name, env))) return;
  const bin = path.join(root, '.tools/bin');
  const isComplete = PROGRAMS.every((name) => existsSync(path.join(bin, name)));
  // Running it also finds launchers that broke when the clone was moved.
  if (!isComplete || readMajorVersion(bin) === 0) fetchServer(bin, setting);
  env.PATH = `${env.PATH ?? ''}${path.delimiter}${bin}`;
}

/** @param {string} bin @param {Setting} setting */
function fetchServer(bin, setting) {
  const { root, env } = setting;
  if (unpackFromApt('redis', setting)) {
    const prefix = path.join(root, '.tools/redis/usr');
    const checker = path.join(prefix, 'bin/redis-check-rdb');
    if (existsSync(checker)) renameSync(checker, path.join(prefix, 'bin/redis-server'));
    const lib = path.join(prefix, 'lib');
    const libraries = existsSync(lib) ? readdirSync(lib).map((name) => path.join(lib, name)) : [];
    writeLaunchers(bin, prefix, libraries);
  }
  if (readMajorVersion(bin) < TESTED_MAJOR && installFromConda('redis8', setting))
    writeLaunchers(bin, path.join(root, '.tools/redis8'), []);
  const major = readMajorVersion(bin);
  if (major > 0 && major < TESTED_MAJOR)
    setting.note(
      `this is Redis ${major}; for the tests, install Redis ${TESTED_MAJOR} or later, or Valkey`,
    );
  if (major > 0) return;
  rmSync(bin, { recursive: true, force: true });
  const [, command = INSTALL_COMMANDS[process.platform === 'darwin' ? 'brew' : 'apt-get']] =
    Object.entries(INSTALL_COMMANDS).find(([manager]) => isInPath(manager, env)) ?? [];
  throw new Error(`\
undermoon needs a Redis or Valkey server. There is none in PATH, and none could be fetched with apt-get, micromamba or conda.
Install one, and then try again:

  ${command}

If you have a server elsewhere, set UNDERMOON_ENGINE to its path.`);
}

/** Writes scripts that run the programs in `prefix`/bin. @param {string} bin @param {string} prefix @param {string[]} libraries */
function writeLaunchers(bin, prefix, libraries) {
  mkdirSync(bin, { recursive: true });
  const variable =
    libraries.length === 0 ? '' : `export LD_LIBRARY_PATH=${quote(libraries.join(':'))}\n`;
  for (const name of PROGRAMS) {
    const script = `#!/bin/sh\n${variable}exec ${quote(path.join(prefix, 'bin', name))} "$@"\n`;
    writeFileSync(path.join(bin, name), script, { mode: 0o755 });
  }
}

/** Returns 0 if the server does not run. @param {string} bin */
function readMajorVersion(bin) {
  const { stdout } = spawnSync(path.join(bin, 'redis-server'), ['--version'], { encoding: 'utf8' });
  return Number(/ v=(\d+)/.exec(stdout ?? '')?.[1] ?? 0);
}

/** @param {string} text */
const quote = (text) => `'${text.replaceAll("'", String.raw`'\''`)}'`;
