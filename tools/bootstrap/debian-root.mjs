import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { isInPath } from './apt.mjs';
import { installMissingPackages } from './debian-packages.mjs';

/** The packages of each root, keyed by its folder in .tools. */
const PACKAGES = {
  debian: 'systemd,dbus,redis-server,etcd-server,etcd-client,libatomic1,openssl,procps,iproute2',
  'stand-in': 'libstdc++6,libatomic1,etcd-server,etcd-client',
};

/**
 * Installs a minimal Debian 13 into .tools, for tests that run it in containers.
 * They are skipped without root or debootstrap.
 *
 * @param {import('./apt.mjs').Setting} setting
 * @param {keyof typeof PACKAGES} name
 * @throws If debootstrap fails.
 */
export function fetchDebianRoot(setting, name) {
  const { root, env, note, isRoot } = setting;
  const directory = path.join(root, '.tools', name);
  if (existsSync(directory) || !isRoot) return;
  installMissingPackages(setting, ['debootstrap', 'debian-archive-keyring']);
  if (!isInPath('debootstrap', env)) return;
  note(`installing Debian into .tools/${name}`);
  const partial = `${directory}.partial-${process.pid}`;
  mkdirSync(partial, { recursive: true });
  try {
    const args = ['--variant=minbase', `--include=${PACKAGES[name]}`, 'trixie', partial];
    // The namespace keeps debootstrap's mounts off the host, even if it is interrupted.
    const result = spawnSync('unshare', ['--mount', 'debootstrap', ...args], {
      env,
      encoding: 'utf8',
    });
    if (result.status !== 0)
      throw new Error(`debootstrap failed:\n${result.stdout}${result.stderr}`);
    // Each machine generates its own ID when it boots.
    writeFileSync(path.join(partial, 'etc/machine-id'), '');
    rmSync(path.join(partial, 'var/lib/dbus/machine-id'), { force: true });
    // The machines have no mirror, so they follow the guide's `apt install` from the cache.
    const caches = name === 'debian' ? [] : ['var/cache/apt', 'var/lib/apt/lists'];
    for (const unused of [...caches, 'usr/share/doc', 'usr/share/locale'])
      rmSync(path.join(partial, unused), { recursive: true, force: true });
    // Rename last, so that an interrupted installation is never mistaken for a complete one.
    renameSync(partial, directory);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}
