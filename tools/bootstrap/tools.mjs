import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';

/**
 * Prepends an npm package's executables to env.PATH, installing it into .tools/<name>-<version> first if necessary.
 * Installs nothing if that version is already in PATH.
 *
 * @param {object} options
 * @param {string} options.root
 * @param {string} options.name
 * @param {string} options.version
 * @param {NodeJS.ProcessEnv} options.env Modified in place.
 * @param {(text: string) => void} options.note
 */
export function fetchTool({ root, name, version, env, note }) {
  const directory = path.join(root, '.tools', `${name}-${version}`);
  if (!existsSync(directory)) {
    if (spawnSync(name, ['--version'], { env, encoding: 'utf8' }).stdout?.trim() === version)
      return;
    note(`fetching ${name} ${version}`);
    install(directory, `${name}@${version}`, env);
  }
  env.PATH = path.join(directory, 'node_modules', '.bin') + path.delimiter + (env.PATH ?? '');
}

/** @param {string} directory @param {string} spec @param {NodeJS.ProcessEnv} env */
function install(directory, spec, env) {
  // Rename last, so that an interrupted download is never mistaken for a complete one.
  const partial = `${directory}.partial-${process.pid}`;
  mkdirSync(partial, { recursive: true });
  const flags = ['--no-save', '--no-package-lock', '--no-audit', '--no-fund', '--loglevel=error'];
  const result = spawnSync('npm', ['install', '--prefix', partial, ...flags, spec], {
    env: { ...env, npm_config_cache: path.join(directory, '../cache/npm') },
    encoding: 'utf8',
  });
  if (result.error || result.status !== 0) {
    rmSync(partial, { recursive: true });
    const reason = result.error?.message ?? `${result.stdout}${result.stderr}`;
    throw new Error(`${reason}\nnpm could not fetch ${spec}`);
  }
  if (existsSync(directory)) rmSync(partial, { recursive: true });
  else renameSync(partial, directory);
}
