// Builds the previous release from our own history, with its own scripts and lockfile.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';

/** The root of this checkout. */
export const CURRENT: string = path.resolve(import.meta.dirname, '../../../..');

/** A built checkout to use instead of the commit in the file `commit`. */
const OVERRIDE = process.env['UNDERMOON_PREVIOUS'];

/** Returns the root of a built checkout of the previous release. It is kept in .tools. */
export function buildPreviousRelease(): string {
  if (OVERRIDE) return path.resolve(OVERRIDE);
  const commit = readFileSync(path.join(import.meta.dirname, 'commit'), 'utf8').trim();
  const root = path.join(CURRENT, '.tools', `release-${commit.slice(0, 9)}`);
  const marker = path.join(root, '.git/built');
  if (existsSync(marker)) return root;
  console.info(`building the previous release, ${commit.slice(0, 9)}`);
  rmSync(root, { recursive: true, force: true });
  runIn(CURRENT, 'git', 'clone', '--quiet', '--no-checkout', '.', root);
  runIn(root, 'git', 'checkout', '--quiet', '--detach', commit);
  runIn(root, 'npm', 'run', 'build');
  writeFileSync(marker, '');
  return root;
}

/** Runs a command in a checkout, apart from the nx and npm that run this suite, and returns its output. */
export function runIn(root: string, file: string, ...args: readonly string[]): string {
  const variables = Object.entries(process.env).filter(
    ([name]) => !/^(?:NX_|npm_config_user_agent$|NODE_OPTIONS$)/.test(name),
  );
  return execFileSync(file, args, {
    cwd: root,
    env: Object.fromEntries(variables),
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
}

/** Returns the version of a checkout's packages. */
export function readVersion(root: string): string {
  const text = readFileSync(path.join(root, 'apps/undermoon/package.json'), 'utf8');
  return (JSON.parse(text) as { version: string }).version;
}
