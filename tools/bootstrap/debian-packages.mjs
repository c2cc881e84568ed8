import { spawnSync } from 'node:child_process';
import { installWithApt, isInPath } from './apt.mjs';

/**
 * Installs Debian packages, when running as root on a system with apt. Checks that need a package which is still
 * missing afterwards are skipped.
 * @param {import('./apt.mjs').Setting} setting @param {readonly string[]} packages
 */
export function installMissingPackages(setting, packages) {
  if (!setting.isRoot || !isInPath('apt-get', setting.env)) return;
  const missing = packages.filter((name) => {
    const { stdout } = spawnSync('dpkg', ['--status', name], { encoding: 'utf8' });
    return !/^Status: install ok installed$/m.test(stdout ?? '');
  });
  if (missing.length === 0) return;
  setting.note(`installing ${missing.join(', ')} with apt-get`);
  const error = installWithApt(setting, missing);
  if (error !== null) setting.note(error);
}
