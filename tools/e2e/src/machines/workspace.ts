import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

const ROOT = path.resolve(import.meta.dirname, '../../../..');
const DEBIAN = path.join(ROOT, '.tools/debian');
const REDIS8 = path.join(ROOT, '.tools/redis8');
const CGROUP_MOUNTS = ['/sys/fs/cgroup', '/sys/fs/cgroup/unified'];

/** Where the machines have Redis 8. */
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
  /** A directory of npm tarballs. Default: runs `npm run tarballs`. */
  readonly tarballs?: string | undefined;
}

/** Returns the reason why machines cannot be booted, or `null`. */
export function findWorkspaceBlocker(): string | null {
  if (findOwnCgroup() === null) return 'cgroup v2 is not mounted';
  const missing = [DEBIAN, REDIS8].find((directory) => !existsSync(directory));
  return missing === undefined ? null : `${missing} could not be installed`;
}

/** Installs Node.js and undermoon in a layer above Debian. Everything is deleted when this process exits. */
export function createWorkspace({ etcd, tarballs = packTarballs() }: WorkspaceOptions): Workspace {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-machines-'));
  const cgroup = `${findOwnCgroup()}/${path.basename(directory)}`;
  process.on('exit', () => {
    rmSync(directory, { recursive: true, maxRetries: 10 });
    spawnSync('find', [cgroup, '-type', 'd', '-delete']);
  });
  const layer = path.join(directory, 'packages');
  const prefix = path.join(layer, 'usr/local');
  cpSync(process.execPath, path.join(prefix, 'bin/node'));
  cpSync(REDIS8, path.join(layer, 'opt/redis8'), { recursive: true, verbatimSymlinks: true });
  if (etcd !== undefined) cpSync(etcd, path.join(layer, 'usr/bin/etcd'), { dereference: true });
  // The machines cannot reach a registry, so npm runs on the host.
  const files = readdirSync(tarballs).map((name) => path.resolve(tarballs, name));
  const flags = ['--prefix', prefix, '--prefer-offline', '--loglevel=error'];
  execFileSync('npm', ['install', '--global', ...flags, ...files]);
  return { directory, cgroup, layers: [layer, DEBIAN] };
}

function packTarballs(): string {
  execFileSync('npm', ['run', 'tarballs'], { cwd: ROOT });
  return path.join(ROOT, '.release/npm');
}

function findOwnCgroup(): string | null {
  const mount = CGROUP_MOUNTS.find((directory) => existsSync(`${directory}/cgroup.controllers`));
  const own = /^0::(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1];
  return mount === undefined || own === undefined ? null : path.join(mount, own);
}
