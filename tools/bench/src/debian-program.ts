import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { unpackFromApt } from '../../bootstrap/debian-servers.mjs';
import { findInPath } from './find-program.ts';

/** The programs that the benchmarks compare with: their paths within their Debian packages, and how to try them. */
const PROGRAMS = {
  nutcracker: { file: 'usr/sbin/nutcracker', versionFlag: '--version' },
  stunnel4: { file: 'usr/bin/stunnel4', versionFlag: '-version' },
};

/** Returns the path of a program. If it is not in PATH, unpacks its Debian packages into `root`/.tools. */
export function ensureProgram(
  name: keyof typeof PROGRAMS,
  root: string,
  note: (text: string) => void,
): string {
  const installed = findInPath(name);
  if (installed !== null) return installed;
  const hint = `the comparison needs ${name}: \`sudo apt-get install ${name}\` on Debian or Ubuntu, or put the program into PATH`;
  if (!unpackFromApt(name, { root, env: process.env, note })) throw new Error(hint);
  const { file, versionFlag } = PROGRAMS[name];
  const launcher = path.join(root, '.tools', name, name);
  const script = `#!/bin/sh\nhere=$(dirname "$0")\nexport LD_LIBRARY_PATH=$(echo "$here"/usr/lib/*-linux-*)\nexec "$here/${file}" "$@"\n`;
  writeFileSync(launcher, script, { mode: 0o755 });
  try {
    // Fails if a shared library is missing.
    execFileSync(launcher, [versionFlag], { stdio: 'pipe' });
  } catch (cause) {
    throw new Error(`${launcher} does not run; ${hint}`, { cause });
  }
  return launcher;
}
