import { installWithApt, isExecutable, isInPath } from './apt.mjs';

// Debian's redis-tools has no redis-server, but its RDB checker is the same binary and selects its mode by argv[0].
// Unlike the redis-server package, it starts no system service.
export const SERVER_NAMES = [
  'redis-server',
  'valkey-server',
  'redis-check-rdb',
  'valkey-check-rdb',
];

/**
 * Ensures that a Redis server is available in UNDERMOON_ENGINE or PATH. As root on a system with apt, installs one
 * if necessary. Otherwise throws with installation instructions.
 *
 * @param {import('./apt.mjs').Setting} setting
 */
export function ensureRedisServer(setting) {
  const { env, note, isRoot } = setting;
  if (env.UNDERMOON_ENGINE) {
    if (isExecutable(env.UNDERMOON_ENGINE)) return;
    throw new Error(`UNDERMOON_ENGINE is ${env.UNDERMOON_ENGINE}, which is not an executable`);
  }
  if (SERVER_NAMES.some((name) => isInPath(name, env))) return;
  if (!isRoot || !isInPath('apt-get', env)) throw new Error(INSTALL_HINT);
  note('installing a Redis server (apt-get install redis-tools)');
  const failure = installWithApt(setting, ['redis-tools']);
  if (failure !== null) throw new Error(`${failure}\n\n${INSTALL_HINT}`);
  if (!SERVER_NAMES.some((name) => isInPath(name, env))) {
    throw new Error(
      'redis-tools is installed, but redis-check-rdb is not in PATH\n' + INSTALL_HINT,
    );
  }
}

const INSTALL_HINT = `\
undermoon needs a Redis or Valkey server, and none is in PATH. Install one and run this again:

  Debian, Ubuntu   sudo apt-get install redis-tools     (starts no service)
  Fedora           sudo dnf install valkey
  macOS            brew install redis

Or set the path to an existing server: UNDERMOON_ENGINE=/path/to/redis-server`;
