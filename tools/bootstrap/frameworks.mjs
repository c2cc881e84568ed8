// Installs the Debian packages that `pnpm framework-test` needs, when running as root on a system with apt. The checks
// of a framework that is still missing afterwards are skipped.
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { installWithApt, isInPath } from './apt.mjs';

const PACKAGES = [
  'php-cli',
  'php-redis',
  'php-illuminate-queue',
  'php-illuminate-redis',
  'ruby-sidekiq',
];

const root = path.dirname(path.dirname(path.dirname(fileURLToPath(import.meta.url))));
const { env } = process;
/** @param {string} text */
const note = (text) => console.error(text);

if (process.getuid?.() === 0 && isInPath('apt-get', env)) {
  const missing = PACKAGES.filter((name) => {
    const { stdout } = spawnSync('dpkg', ['--status', name], { encoding: 'utf8' });
    return !/^Status: install ok installed$/m.test(stdout ?? '');
  });
  if (missing.length > 0) {
    note(`installing ${missing.join(', ')} with apt-get`);
    const error = installWithApt({ root, env, note, isRoot: true }, missing);
    if (error !== null) note(error);
  }
}
