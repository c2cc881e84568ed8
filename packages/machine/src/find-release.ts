// A release is an unpacked archive of `npm run archives`:
//
//   bin/            a launcher for each command
//   node            Node.js, which needs only the C and C++ standard libraries and libatomic
//   node_modules/   the commands and their dependencies
//   release.json    the version and the architecture
//   SHA256SUMS      every other file
import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { closeSync, existsSync, openSync, readFileSync, readSync } from 'node:fs';
import path from 'node:path';

import { PATHS } from './layout.ts';

export const CHECKSUMS = 'SHA256SUMS';

export interface Release {
  /** Where it was found. */
  readonly source: string;
  /** Where it is installed, named after the version and a hash of all files. */
  readonly directory: string;
  /** As in `process.arch`. */
  readonly arch: string;
  /** The SHA-256 of each file, by relative path. */
  readonly checksums: ReadonlyMap<string, string>;
}

/** Reads the release in a directory, or returns `null` if there is none. */
export function findRelease(source: string): Release | null {
  const files = ['release.json', CHECKSUMS].map((name) => path.join(source, name));
  if (!files.every((file) => existsSync(file))) return null;
  const [manifest = '', list = ''] = files.map((file) => readFileSync(file, 'utf8'));
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only `npm run archives` writes the file
  const { version, arch } = JSON.parse(manifest) as { version: string; arch: string };
  const name = `${version}-${createHash('sha256').update(list).digest('hex').slice(0, 8)}`;
  const directory = path.join(PATHS.releases, name);
  return { source: path.resolve(source), directory, arch, checksums: parseChecksums(list) };
}

/** Returns why this machine cannot run a release, or `null`. */
export function findReleaseProblem(release: Release): string | null {
  if (release.arch !== process.arch)
    return `the archive is for ${release.arch}. Use the one for linux-${process.arch}`;
  for (const [name, checksum] of release.checksums) {
    const file = path.join(release.source, name);
    if (!existsSync(file) || hashFile(file) !== checksum)
      return `the archive's file ${name} is missing or has the wrong checksum. Use a new copy of the archive`;
  }
  return null;
}

/** Parses the output of `sha256sum`. */
export function parseChecksums(text: string): Map<string, string> {
  const lines = text.matchAll(/^([\da-f]{64}) [ *](.+)$/gm);
  return new Map(Array.from(lines, ([, checksum = '', name = '']) => [name, checksum]));
}

/** Returns the SHA-256 of a file. It is synchronous, which is several times faster for thousands of small files. */
export function hashFile(file: string): string {
  const hash = createHash('sha256');
  const buffer = Buffer.allocUnsafe(65_536);
  const descriptor = openSync(file, 'r');
  try {
    for (;;) {
      const length = readSync(descriptor, buffer);
      if (length === 0) return hash.digest('hex');
      hash.update(buffer.subarray(0, length));
    }
  } finally {
    closeSync(descriptor);
  }
}
