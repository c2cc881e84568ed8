// `npm run archives` packs the built commands, their dependencies and Node.js into .release/archives/.
// packages/machine/src/find-release.ts describes the layout.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { exitWithUsage, parseToolArguments } from '@undermoon/testkit';
import { ARCHITECTURES, fetchNode } from './node-runtime.ts';
import { addLicenses, APPS, collectPackages, type Files, writeFiles } from './package-files.ts';
import { readManifest } from './package-tree.ts';

const ROOT = path.resolve(import.meta.dirname, '../../../..');
const OUTPUT = path.join(ROOT, '.release/archives');
const USAGE = `usage: npm run archives [-- --arch ${ARCHITECTURES.join('|')}]`;

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({ args, options: { arch: { type: 'string' } } }),
);
const selected = ARCHITECTURES.filter((arch) => arch === (values.arch ?? arch));
if (selected.length === 0) exitWithUsage(USAGE, `Unknown architecture '${values.arch}'`);

rmSync(OUTPUT, { recursive: true, force: true });
const archives: Files = new Map();
for (const arch of selected) {
  const file = packArchive(arch);
  archives.set(path.basename(file), readFileSync(file));
  console.info(path.relative(ROOT, file));
}
writeFileSync(path.join(OUTPUT, 'SHA256SUMS'), formatChecksums(archives));

function packArchive(arch: string): string {
  const main = path.join(APPS, 'undermoon');
  const { version } = readManifest(main);
  const node = fetchNode(arch, path.join(ROOT, '.tools'));
  const files = collectPackages(main);
  files.set('release.json', `${JSON.stringify({ version, arch })}\n`);
  files.set('node', readFileSync(path.join(node, 'bin/node')));
  addLicenses(files, 'node', node);
  for (const command of readdirSync(APPS)) {
    const entry = `node_modules/${command}/dist/cli.js`;
    if (files.has(entry)) files.set(`bin/${command}`, buildLauncher(entry));
  }
  files.set('SHA256SUMS', formatChecksums(files));

  const name = `undermoon-${version}-linux-${arch}`;
  writeFiles(files, path.join(OUTPUT, name), /^(?:node$|bin\/)/);
  // With these flags of GNU tar, the same files always give the same archive.
  const owner = ['--owner=0', '--group=0', '--numeric-owner', '--mode=u=rwX,go=rX'];
  const flags = ['--sort=name', '--mtime=2000-01-01 00:00Z', ...owner];
  execFileSync('tar', [...flags, '-czf', `${name}.tar.gz`, name], { cwd: OUTPUT });
  rmSync(path.join(OUTPUT, name), { recursive: true });
  return path.join(OUTPUT, `${name}.tar.gz`);
}

function buildLauncher(entry: string): string {
  return `#!/bin/sh
self=$(readlink -f "$0") || exit
exec "\${self%/bin/*}/node" "\${self%/bin/*}/${entry}" "$@"
`;
}

/** The format of `sha256sum`. */
function formatChecksums(files: Files): string {
  return [...files]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, content]) => `${createHash('sha256').update(content).digest('hex')}  ${name}\n`)
    .join('');
}
