// Chooses the Redis or Valkey server for the tests and for `npm start`.
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { isExecutable } from './apt.mjs';
import { SERVER_NAMES } from './redis-server.mjs';

/**
 * Sets `env.UNDERMOON_ENGINE` to the Valkey that the npm packages bundle, unless it is set. The build installs that
 * server if it can, and the tiers beyond `npm test` also fetch the same version from conda-forge.
 *
 * @param {string} root @param {NodeJS.ProcessEnv} env Modified in place.
 * @returns {string | undefined} The server, or `undefined` if the first one in PATH will be used.
 */
export function selectServer(root, env) {
  const bundled = `node_modules/@undermoon/valkey-${process.platform}-${process.arch}`;
  const server =
    env.UNDERMOON_ENGINE ||
    [bundled, '.tools/valkey']
      .map((folder) => path.join(root, folder, 'bin/valkey-server'))
      .find((file) => readVersion(file) !== '');
  if (server) env.UNDERMOON_ENGINE = server;
  return server;
}

/**
 * Returns the path of another supported server, or `null` if it is not installed. Redis 7 is the one in PATH.
 * @param {'redis7' | 'redis8'} name @param {string} root @param {NodeJS.ProcessEnv} env
 */
export function findOtherServer(name, root, env) {
  if (name === 'redis8') {
    const fetched = path.join(root, '.tools/redis8/bin/redis-server');
    return env.UNDERMOON_REDIS8 || (isExecutable(fetched) ? fetched : null);
  }
  const installed = (env.PATH ?? '')
    .split(path.delimiter)
    .flatMap((folder) => SERVER_NAMES.map((each) => path.join(folder, each)));
  return installed.find((file) => readVersion(file).startsWith('Redis server v=7.')) ?? null;
}

/** Returns the output of `--version`, which is empty if the server does not run here. @param {string} file */
function readVersion(file) {
  if (!isExecutable(file)) return '';
  return spawnSync(file, ['--version'], { argv0: 'redis-server', encoding: 'utf8' }).stdout ?? '';
}
