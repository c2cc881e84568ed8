// Installs the Debian packages that `pnpm <name>-test` needs, when running as root on a system with apt. Checks that
// need a package which is still missing afterwards are skipped.
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { installWithApt, isInPath } from './apt.mjs';

/** @type {Record<string, string[]>} */
const PACKAGES = {
  framework: [
    'php-cli',
    'php-redis',
    'php-illuminate-queue',
    'php-illuminate-redis',
    'ruby-sidekiq',
  ],
  console: ['chromium', 'fonts-inter'],
};

const packages = PACKAGES[process.argv[2] ?? ''];
if (packages === undefined) throw new Error(`expected one of ${Object.keys(PACKAGES).join(', ')}`);

const root = path.dirname(path.dirname(path.dirname(fileURLToPath(import.meta.url))));
const { env } = process;
/** @param {string} text */
const note = (text) => console.error(text);

if (process.getuid?.() === 0 && isInPath('apt-get', env)) {
  const missing = packages.filter((name) => {
    const { stdout } = spawnSync('dpkg', ['--status', name], { encoding: 'utf8' });
    return !/^Status: install ok installed$/m.test(stdout ?? '');
  });
  if (missing.length > 0) {
    note(`installing ${missing.join(', ')} with apt-get`);
    const error = installWithApt({ root, env, note, isRoot: true }, missing);
    if (error !== null) note(error);
  }
}
