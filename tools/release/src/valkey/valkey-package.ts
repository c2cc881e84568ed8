// The npm packages with Valkey. packages/local-cluster/src/engine.ts relies on their names and layout.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { addLicenses, APPS, type Files, writeFiles } from '../archives/package-files.ts';
import { readManifest } from '../archives/package-tree.ts';
import { capture, type WorkspacePackage } from '../workspace.ts';
import { fetchCondaPackage } from './conda-package.ts';
import { findMissingLibraries } from './linkage.ts';
import { HOST_PLATFORM, type Pin, readPins } from './pins.ts';

/** The packages that get the Valkey packages as optional dependencies when they are packed. */
export const VALKEY_DEPENDENTS: ReadonlySet<string> = new Set([
  'undermoon',
  '@undermoon/local-cluster',
]);
const PROGRAMS = ['bin/valkey-server', 'bin/valkey-cli', 'bin/valkey-benchmark'];

export interface ValkeyPackage extends WorkspacePackage {
  readonly platform: string;
  readonly sources: readonly Pin[];
}

/** Lists the package of each pinned platform, or none if none of `dependents` needs them. */
export function listValkeyPackages(dependents: readonly { name: string }[]): ValkeyPackage[] {
  if (!dependents.some(({ name }) => VALKEY_DEPENDENTS.has(name))) return [];
  const { version } = readManifest(path.join(APPS, 'undermoon'));
  return Object.entries(readPins()).map(([platform, sources]) => ({
    name: `@undermoon/valkey-${platform}`,
    version,
    path: path.resolve(import.meta.dirname, '../..'),
    private: false,
    platform,
    sources,
  }));
}

/** Writes a package into `directory`. The manifest comes last, so that an incomplete package is never resolved. */
export function buildValkeyPackage(pkg: ValkeyPackage, directory: string): void {
  const isLinux = pkg.platform.startsWith('linux');
  const libraries = ['ssl', 'crypto'].map(
    (name) => `lib/lib${name}.${isLinux ? 'so.3' : '3.dylib'}`,
  );
  writeFiles(collectFiles(pkg, libraries), directory, /^bin\//);

  const binaries = [...PROGRAMS, ...libraries];
  const toolPrefix = pkg.platform === HOST_PLATFORM ? '' : 'llvm-';
  // A change to a macOS binary would invalidate its signature.
  if (isLinux) capture(`${toolPrefix}strip`, binaries, directory);
  for (const file of binaries) {
    const headers = capture(`${toolPrefix}objdump`, ['-p', file], directory);
    const missing = findMissingLibraries(file, headers, binaries);
    if (missing.length > 0) throw new Error(`${pkg.name}: ${file} needs ${missing.join(', ')}`);
  }
  writeFileSync(path.join(directory, 'package.json'), formatValkeyManifest(pkg));
}

export function formatValkeyManifest({ name, version, platform, sources }: ValkeyPackage): string {
  const [os, cpu] = platform.split('-');
  const manifest = {
    name,
    version,
    description: `Valkey for undermoon's local clusters on ${platform}.`,
    license: 'BSD-3-Clause AND Apache-2.0 AND BSD-2-Clause AND MIT AND ISC AND BSL-1.0 AND Zlib',
    os: [os],
    cpu: [cpu],
    ...(os === 'linux' && { libc: ['glibc'] }),
    // Yarn would otherwise keep the programs in a zip file.
    preferUnplugged: true,
    sources,
  };
  return `${JSON.stringify(manifest, null, 2)}\n`;
}

function collectFiles(pkg: ValkeyPackage, libraries: readonly string[]): Files {
  const files: Files = new Map([['README.md', formatReadme(pkg)]]);
  // conda-forge's package lacks the notices of Lua, jemalloc and the other libraries in Valkey.
  files.set('licenses/NOTICES.txt', readFileSync(path.join(import.meta.dirname, 'NOTICES.txt')));
  const downloads = mkdtempSync(path.join(tmpdir(), 'undermoon-valkey-'));
  try {
    for (const pin of pkg.sources) {
      const source = path.join(downloads, pin.name);
      fetchCondaPackage(pin, source);
      addLicenses(files, pin.name, path.join(source, 'info/licenses'));
      // Reading follows symbolic links, which npm would drop.
      for (const file of pin.name === 'openssl' ? libraries : PROGRAMS)
        files.set(file, readFileSync(path.join(source, file)));
    }
    return files;
  } finally {
    rmSync(downloads, { recursive: true });
  }
}

function formatReadme({ name, platform }: ValkeyPackage): string {
  return `# ${name}

conda-forge's builds of [Valkey](https://valkey.io) and OpenSSL for ${platform}. \`undermoon up\` and
\`@undermoon/local-cluster\` run this server if there is none in \`PATH\`. It is meant for development and tests.

\`package.json\` lists the sources with their checksums, and \`licenses/\` has their licenses.
`;
}
