import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import type { Pin } from './pins.ts';

/** Downloads a package and unpacks it into `directory`. Throws if its checksum differs. */
export function fetchCondaPackage({ url, sha256 }: Pin, directory: string): void {
  mkdirSync(directory, { recursive: true });
  const run = (command: string, ...args: string[]): unknown =>
    execFileSync(command, args, { cwd: directory });
  // Unlike fetch, curl uses the system's proxy settings and certificates.
  run('curl', '-fsSL', '--connect-timeout', '10', '--speed-time', '30', '-o', 'package.zip', url);
  const content = readFileSync(path.join(directory, 'package.zip'));
  const actual = createHash('sha256').update(content).digest('hex');
  if (actual !== sha256) throw new Error(`${url} has the SHA-256 ${actual} instead of ${sha256}`);
  run('unzip', '-q', 'package.zip');
  for (const part of ['info', 'pkg'])
    run('tar', '--no-same-owner', '-xf', `${part}-${path.basename(url, '.conda')}.tar.zst`);
}
