// The last step of an installation from git: lays out the built packages and their dependencies in dist/node_modules,
// which npm then packs.
//
// The root's manifest is written for npm, which installs it from a git URL:
//
// - prepare: Installs from the lockfile, builds, and copies the packages with their dependencies to
//   `dist/node_modules`.
// - devDependencies: `file:catalog` is an empty link for npm, which would otherwise fetch every tool without a
//   lockfile. pnpm reads it as `catalog:`.
// - dependencies: npm puts a link to each library into the project's `node_modules`. pnpm ignores them.
// - bin: The commands, and a link to `dist/node_modules`. The libraries' links go through it, because npm crashes when
//   it upgrades a package that links into itself.
// - prepack: Only pnpm and Yarn run it. It fails, and names the forms that work. So does that of a package that is not
//   built.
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
