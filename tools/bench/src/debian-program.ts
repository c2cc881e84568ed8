import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { findInPath } from './find-program.ts';

/** A program that the benchmarks compare with. */
export interface DebianProgram {
  /** Its own package, then those of libraries that a minimal system may lack. */
  readonly packages: readonly [string, ...string[]];
  /** The path of the executable within the package. */
  readonly file: string;
  readonly versionFlag: string;
}

export const NUTCRACKER: DebianProgram = {
  packages: ['nutcracker'],
  file: 'usr/sbin/nutcracker',
  versionFlag: '--version',
};

export const STUNNEL: DebianProgram = {
  packages: ['stunnel4', 'libwrap0'],
  file: 'usr/bin/stunnel4',
  versionFlag: '-version',
};

/**
 * Returns the path of a program. If it is not in PATH, unpacks its Debian packages into `toolsFolder`, which, unlike
 * installing them, starts no service.
 */
export function ensureProgram(
  { packages, file, versionFlag }: DebianProgram,
  toolsFolder: string,
  note: (text: string) => void,
): string {
  const name = path.basename(file);
  const installed = findInPath(name);
  if (installed !== null) return installed;
  const hint = `the comparison needs ${name}: \`sudo apt-get install ${packages[0]}\` on Debian or Ubuntu, or put the program into PATH`;
  const folder = path.join(toolsFolder, name);
  const launcher = path.join(folder, name);
  if (!existsSync(launcher)) {
    if (findInPath('apt-get') === null) throw new Error(hint);
    note(`fetching the Debian package ${packages[0]}`);
    unpack(packages, folder, hint);
    const script = `#!/bin/sh\nhere=$(dirname "$0")\nexport LD_LIBRARY_PATH=$(echo "$here"/usr/lib/*-linux-*)\nexec "$here/${file}" "$@"\n`;
    writeFileSync(launcher, script, { mode: 0o755 });
  }
  try {
    // Fails if a shared library is missing.
    execFileSync(launcher, [versionFlag], { stdio: 'pipe' });
  } catch (cause) {
    throw new Error(`${launcher} does not run; ${hint}`, { cause });
  }
  return launcher;
}

function unpack(packages: readonly string[], folder: string, hint: string): void {
  mkdirSync(folder, { recursive: true });
  const download = (): void => {
    execFileSync('apt-get', ['download', ...packages], { cwd: folder, stdio: 'pipe' });
  };
  try {
    download();
  } catch (cause) {
    if (process.getuid?.() !== 0) throw new Error(hint, { cause });
    execFileSync('apt-get', ['update', '-qq'], { stdio: 'pipe' });
    download();
  }
  for (const file of readdirSync(folder).filter((name) => name.endsWith('.deb'))) {
    execFileSync('dpkg-deb', ['-x', file, '.'], { cwd: folder, stdio: 'pipe' });
  }
}
