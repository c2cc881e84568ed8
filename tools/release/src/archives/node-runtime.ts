import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';

/** The npm packages `node-linux-<arch>` repackage the official builds. */
const VERSION = '26.15.1';
/** From `npm view node-linux-<arch>@<version> dist.integrity`. */
const INTEGRITY: Readonly<Record<string, string>> = {
  x64: 'sha512-82fwYN3CqtVzekJVN9X42nvUc15qwR7kfgT0+njmxH/edUbwyqicOE+8pZ0CMxFqb1lZRi6kUjpoN7JQ5fkmLQ==',
  arm64:
    'sha512-NK7EaNKQmgpHGI3bk48eZsXdgLUlg5Bj3kFw0xZqdDcNnZqlIZzcmUeR9NmMTIanFSIpVzrcTi9zOzfdFoyxFQ==',
};

/** As in `process.arch`. */
export const ARCHITECTURES: readonly string[] = Object.keys(INTEGRITY);

/** Downloads the pinned Node.js into `cache` unless it is there. Returns a directory with `bin/node` and `LICENSE`. */
export function fetchNode(arch: string, cache: string): string {
  const name = `node-linux-${arch}`;
  const directory = path.join(cache, `archive-${name}-${VERSION}`);
  if (existsSync(directory)) return directory;
  mkdirSync(cache, { recursive: true });
  const cwd = mkdtempSync(`${directory}.partial-`);
  try {
    execFileSync('npm', ['pack', '--loglevel=error', `${name}@${VERSION}`], { cwd });
    const tarball = path.join(cwd, `${name}-${VERSION}.tgz`);
    const actual = `sha512-${createHash('sha512').update(readFileSync(tarball)).digest('base64')}`;
    if (actual !== INTEGRITY[arch])
      throw new Error(`${name}@${VERSION} has the hash ${actual} instead of ${INTEGRITY[arch]}`);
    execFileSync('tar', ['-xzf', tarball, 'package/bin/node', 'package/LICENSE'], { cwd });
    if (!existsSync(directory)) renameSync(path.join(cwd, 'package'), directory);
    return directory;
  } finally {
    rmSync(cwd, { recursive: true });
  }
}
