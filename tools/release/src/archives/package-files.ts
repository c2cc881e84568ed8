import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { planPackageTree, readManifest } from './package-tree.ts';

export const APPS: string = path.resolve(import.meta.dirname, '../../../../apps');
const LICENSE = /^(?:licen[cs]e|notice|copying)/i;
/** What a dependency does not need at run time. */
const UNUSED = /^(?:tests?|docs|examples?|benchmarks?|\.github)\/|\.(?:[cm]?ts|map)$/;
/** The comment that esbuild puts before each bundled module. */
const BUNDLED_PACKAGE = /(?<=^\/\/ )\.\.\S*\/node_modules\/(?:@[^/]+\/)?[^/]+/gm;

/** Contents by relative path. */
export type Files = Map<string, Buffer | string>;

/** Returns what these installed packages need at run time, in the versions of the lockfile. Commands must be built. */
export function collectPackages(...roots: readonly string[]): Files {
  const files: Files = new Map([['LICENSE', readFileSync(path.join(APPS, '../LICENSE'))]]);
  for (const [target, source] of planPackageTree(...roots))
    (path.dirname(source) === APPS ? addCommand : addDependency)(files, target, source);
  return files;
}

export function writeFiles(files: Files, directory: string, executables: RegExp): void {
  for (const [file, content] of files) {
    const target = path.join(directory, file);
    mkdirSync(path.dirname(target), { recursive: true });
    writeFileSync(target, content, { mode: executables.test(file) ? 0o755 : 0o644 });
  }
}

function addCommand(files: Files, target: string, source: string): void {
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

export function addLicenses(files: Files, name: string, source: string): void {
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
