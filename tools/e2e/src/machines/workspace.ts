import { execFileSync, spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { machine, tmpdir } from 'node:os';
import path from 'node:path';
import { findProgram, findRedisPy } from '@undermoon/testkit';
import { runIn } from '../previous-release/checkout.ts';

const ROOT = path.resolve(import.meta.dirname, '../../../..');
const DEBIAN = path.join(ROOT, '.tools/debian');
const REDIS8 = path.join(ROOT, '.tools/redis8');
const HAPROXY = path.join(ROOT, '.tools/haproxy');
const CGROUP_MOUNTS = ['/sys/fs/cgroup', '/sys/fs/cgroup/unified'];

/** Where the machines have the release archive. */
export const RELEASE_ARCHIVE: string = `/root/undermoon-current-linux-${process.arch}.tar.gz`;
/** Where they have the archive of the previous release, if a scenario needs it. */
export const PREVIOUS_ARCHIVE: string = `/root/undermoon-previous-linux-${process.arch}.tar.gz`;
/** An unpacked copy, which saves each machine that step. Its command is last in `PATH`, as /usr/bin/undermoon. */
export const UNPACKED_RELEASE = '/srv/release';
/** Where the machines have a newer Redis than Debian's. */
export const NEWER_ENGINE = '/opt/redis8/bin/redis-server';

/** What a run keeps outside the lab. */
export interface Workspace {
  /** Contains the machines' disks. */
  readonly directory: string;
  /** The directory that contains the machines' cgroups. */
  readonly cgroup: string;
  /** The read-only layers of every disk, from the top. */
  readonly layers: readonly string[];
}

interface WorkspaceOptions {
  /** An etcd binary to use instead of Debian's. */
  readonly etcd?: string | undefined;
  /** A release archive. Default: runs `npm run archives`. */
  readonly archive?: string | undefined;
  /** The checkout of the previous release. */
  readonly previous?: string | undefined;
}

/** Returns the reason why machines cannot be booted, or `null`. */
export function findWorkspaceBlocker(): string | null {
  if (findOwnCgroup() === null) return 'cgroup v2 is not mounted';
  if (findRedisPy() === null) return 'redis-py could not be installed';
  if (!existsSync(findHaproxy().file)) return 'HAProxy could not be installed';
  const missing = [DEBIAN, REDIS8].find((directory) => !existsSync(directory));
  return missing === undefined ? null : `${missing} could not be installed`;
}

/** Returns HAProxy, and the environment in which an unpacked one finds its libraries. */
export function findHaproxy(): { file: string; env: NodeJS.ProcessEnv } {
  const file =
    process.env['UNDERMOON_HAPROXY'] ?? findProgram('haproxy') ?? `${HAPROXY}/usr/sbin/haproxy`;
  return { file, env: { LD_LIBRARY_PATH: `${HAPROXY}/usr/lib/${machine()}-linux-gnu` } };
}

/** Puts the archive in a layer above Debian, which has no Node.js. Everything is deleted when this process exits. */
export function createWorkspace({
  etcd,
  archive = packArchive(ROOT),
  previous,
}: WorkspaceOptions): Workspace {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-machines-'));
  const cgroup = `${findOwnCgroup()}/${path.basename(directory)}`;
  process.on('exit', () => {
    rmSync(directory, { recursive: true, maxRetries: 10 });
    spawnSync('find', [cgroup, '-type', 'd', '-delete']);
  });
  const layer = path.join(directory, 'packages');
  const unpacked = path.join(layer, UNPACKED_RELEASE);
  for (const each of [unpacked, path.join(layer, 'usr/bin')]) mkdirSync(each, { recursive: true });
  cpSync(archive, path.join(layer, RELEASE_ARCHIVE), { dereference: true });
  if (previous !== undefined) cpSync(packArchive(previous), path.join(layer, PREVIOUS_ARCHIVE));
  execFileSync('tar', ['-xf', archive, '-C', unpacked, '--strip-components=1']);
  symlinkSync(`${UNPACKED_RELEASE}/bin/undermoon`, path.join(layer, 'usr/bin/undermoon'));
  cpSync(REDIS8, path.join(layer, 'opt/redis8'), { recursive: true, verbatimSymlinks: true });
  if (etcd !== undefined) cpSync(etcd, path.join(layer, 'usr/bin/etcd'), { dereference: true });
  return { directory, cgroup, layers: [layer, DEBIAN] };
}

function packArchive(root: string): string {
  const args = ['run', '--silent', 'archives', '--', '--arch', process.arch];
  return path.join(root, runIn(root, 'npm', ...args).trim());
}

function findOwnCgroup(): string | null {
  const mount = CGROUP_MOUNTS.find((directory) => existsSync(`${directory}/cgroup.controllers`));
  const own = /^0::(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1];
  return mount === undefined || own === undefined ? null : path.join(mount, own);
}
