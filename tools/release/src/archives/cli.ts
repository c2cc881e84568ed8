// `npm run archives` packs the built commands, their dependencies and Node.js into .release/archives/.
// packages/machine/src/find-release.ts describes the layout.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { exitWithUsage, parseToolArguments } from '@undermoon/testkit';
import { ARCHITECTURES, fetchNode } from './node-runtime.ts';
import { planPackageTree, readManifest } from './package-tree.ts';

const ROOT = path.resolve(import.meta.dirname, '../../../..');
const APPS = path.join(ROOT, 'apps');
const OUTPUT = path.join(ROOT, '.release/archives');
const USAGE = `usage: npm run archives [-- --arch ${ARCHITECTURES.join('|')}]`;
const LICENSE = /^(?:licen[cs]e|notice|copying)/i;
/** What a dependency does not need at run time. */
const UNUSED = /^(?:tests?|docs|examples?|benchmarks?|\.github)\/|\.(?:[cm]?ts|map)$/;
/** The comment that esbuild puts before each bundled module. */
const BUNDLED_PACKAGE = /(?<=^\/\/ )\.\.\S*\/node_modules\/(?:@[^/]+\/)?[^/]+/gm;

/** Contents by relative path. */
type Files = Map<string, Buffer | string>;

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
  const files: Files = new Map();
  files.set('release.json', `${JSON.stringify({ version, arch })}\n`);
  files.set('LICENSE', readFileSync(path.join(ROOT, 'LICENSE')));
  files.set('node', readFileSync(path.join(node, 'bin/node')));
  addLicenses(files, 'node', node);
  for (const [target, source] of planPackageTree(main))
    (path.dirname(source) === APPS ? addCommand : addDependency)(files, target, source);
  files.set('SHA256SUMS', formatChecksums(files));

  const name = `undermoon-${version}-linux-${arch}`;
  for (const [file, content] of files) {
    const target = path.join(OUTPUT, name, file);
    mkdirSync(path.dirname(target), { recursive: true });
    writeFileSync(target, content, { mode: /^(?:node$|bin\/)/.test(file) ? 0o755 : 0o644 });
  }
  // With these flags of GNU tar, the same files always give the same archive.
  const owner = ['--owner=0', '--group=0', '--numeric-owner', '--mode=u=rwX,go=rX'];
  const flags = ['--sort=name', '--mtime=2000-01-01 00:00Z', ...owner];
  execFileSync('tar', [...flags, '-czf', `${name}.tar.gz`, name], { cwd: OUTPUT });
  rmSync(path.join(OUTPUT, name), { recursive: true });
  return path.join(OUTPUT, `${name}.tar.gz`);
}

function addCommand(files: Files, target: string, source: string): void {
  const launcher = `#!/bin/sh
self=$(readlink -f "$0") || exit
exec "\${self%/bin/*}/node" "\${self%/bin/*}/${target}/dist/cli.js" "$@"
`;
  files.set(`bin/${path.basename(target)}`, launcher);
  for (const file of ['package.json', ...listFiles(source, 'dist')]) {
    const content = readFileSync(path.join(source, file));
    files.set(`${target}/${file}`, content);
    for (const bundled of new Set(content.toString().match(BUNDLED_PACKAGE))) {
      const directory = path.join(source, bundled);
      addLicenses(files, readManifest(directory).name, directory);
    }
  }
}

function addDependency(files: Files, target: string, source: string): void {
  for (const file of listFiles(source, '')) {
    if (file.endsWith('.node')) throw new Error(`${source}/${file} fits only one architecture`);
    if (!UNUSED.test(file)) files.set(`${target}/${file}`, readFileSync(path.join(source, file)));
  }
}

function addLicenses(files: Files, name: string, source: string): void {
  const found = readdirSync(source).filter((file) => LICENSE.test(file));
  if (found.length === 0) throw new Error(`${source} has no license file`);
  for (const file of found)
    files.set(`licenses/${name}/${file}`, readFileSync(path.join(source, file)));
}

function listFiles(root: string, directory: string): string[] {
  return readdirSync(path.join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    if (entry.name === 'node_modules') return [];
    const file = path.join(directory, entry.name);
    return entry.isDirectory() ? listFiles(root, file) : [file];
  });
}

/** The format of `sha256sum`. */
function formatChecksums(files: Files): string {
  return [...files]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, content]) => `${createHash('sha256').update(content).digest('hex')}  ${name}\n`)
    .join('');
}
