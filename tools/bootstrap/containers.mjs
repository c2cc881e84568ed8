import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { isInPath } from './apt.mjs';
import { fetchFromConda, installFromConda } from './conda.mjs';
import { installMissingPackages } from './debian-packages.mjs';
import { fetchDebianRoot } from './debian-root.mjs';

/** Docker's own packages conflict with Debian's, so these are installed only if their program is missing. */
const ENGINE_PACKAGES = { dockerd: 'docker.io', containerd: 'containerd', runc: 'runc' };
const PACKAGES = ['podman', 'containernetworking-plugins', 'iptables', 'nftables', 'iproute2'];

/**
 * Installs the engines and Kubernetes that tools/e2e/src/containers runs in private namespaces, and a Debian root for base
 * images that cannot be pulled. Does nothing without root or cgroup v1, which the lab requires.
 * @param {import('./apt.mjs').Setting} setting
 */
export function installContainerLab(setting) {
  if (!setting.isRoot || !existsSync('/sys/fs/cgroup/memory')) return;
  const engines = Object.entries(ENGINE_PACKAGES).flatMap(([program, name]) =>
    isInPath(program, setting.env) ? [] : [name],
  );
  installMissingPackages(setting, [...engines, ...PACKAGES]);
  fetchFromConda('kubernetes', setting);
  fetchFromConda('compose', setting);
  installFromConda('valkey', setting);
  fetchDebianRoot(setting, 'stand-in');
}

/** Checks whether the machine's own Docker has Compose and can pull images. */
export function hasUsableDocker() {
  return [
    ['compose', 'version'],
    ['info'],
    ['pull', '--quiet', 'docker.io/valkey/valkey:9.1'],
  ].every((args) => spawnSync('docker', args).status === 0);
}
