// The last step of an installation from git: lays out the built packages and their dependencies in dist/node_modules,
// which npm then packs. tools/release/README.md explains how they reach the project.
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { planPackageTree } from '../archives/package-tree.ts';
import { HOST_PLATFORM } from '../valkey/pins.ts';
import { listPublicPackages, ROOT } from '../workspace.ts';

const OUTPUT = path.join(ROOT, 'dist');
/** A package's own dependencies have their places in the tree, and npm would apply an ignore file again. */
const SKIPPED = /^(?:node_modules|\.npmignore|\.gitignore)$/;

const own = listPublicPackages().map((pkg) => pkg.path);
const server = path.join(ROOT, `node_modules/@undermoon/valkey-${HOST_PLATFORM}`);
const roots = existsSync(path.join(server, 'package.json')) ? [...own, server] : own;

rmSync(OUTPUT, { recursive: true, force: true });
for (const [target, source] of planPackageTree(...roots))
  (own.includes(source) ? copyOwnPackage : copyDependency)(source, path.join(OUTPUT, target));

function copyDependency(source: string, target: string): void {
  const filter = (file: string): boolean => !SKIPPED.test(path.basename(file));
  cpSync(source, target, { recursive: true, filter });
}

function copyOwnPackage(source: string, target: string): void {
  for (const name of ['dist', 'README.md'])
    cpSync(path.join(source, name), path.join(target, name), { recursive: true });
  const text = readFileSync(path.join(source, 'package.json'), 'utf8');
  // npm reads the manifests of linked packages, and would look up their dependencies in the registry.
  const omitted = /^(?:dependencies|(?:dev|bundle)Dependencies|scripts|@undermoon\/source)$/;
  const manifest: unknown = JSON.parse(text, (key, value: unknown) =>
    omitted.test(key) ? undefined : value,
  );
  writeFileSync(path.join(target, 'package.json'), JSON.stringify(manifest, null, 2));
}
