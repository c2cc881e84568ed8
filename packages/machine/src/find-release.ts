import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';

import { PATHS } from './layout.ts';

interface Package {
  readonly name: string;
  readonly version: string;
  /** The real directory of each installed dependency, by the name under which it is imported. */
  readonly dependencies: Map<string, string>;
}

export interface Release {
  /** Named after the version and a hash of the build. */
  readonly directory: string;
  /** The Node.js executable. */
  readonly node: string;
  /** The package `undermoon` and all that it needs, by real directory. */
  readonly packages: ReadonlyMap<string, Package>;
}

/** Finds the package `undermoon` that contains or depends on the code in `from`. Returns `null` if it is not installed. */
export function findRelease(from: string): Release | null {
  const root = resolvePackage(from, 'undermoon');
  if (root === null) return null;
  const packages = new Map([[root, readPackage(root)]]);
  const hash = createHash('sha256').update(process.version);
  // A breadth-first search: the loop also visits the entries that it adds.
  for (const [directory, { name, version, dependencies }] of packages) {
    hash.update(`${name}@${version}`);
    const dist = path.join(directory, 'dist');
    for (const file of isProgram(name) ? readdirSync(dist).toSorted() : []) {
      if (file.endsWith('.js')) hash.update(readFileSync(path.join(dist, file)));
    }
    for (const next of dependencies.values()) {
      if (!packages.has(next)) packages.set(next, readPackage(next));
    }
  }
  const name = `${packages.get(root)?.version}-${hash.digest('hex').slice(0, 8)}`;
  return { directory: path.join(PATHS.releases, name), node: process.execPath, packages };
}

export function isProgram(name: string): boolean {
  return name.startsWith('undermoon');
}

function readPackage(directory: string): Package {
  const text = readFileSync(path.join(directory, 'package.json'), 'utf8');
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- npm has validated it
  const manifest = JSON.parse(text) as Record<string, object> & { name: string; version: string };
  const dependencies = new Map<string, string>();
  for (const field of ['dependencies', 'peerDependencies', 'peerDependenciesMeta']) {
    for (const name of Object.keys(manifest[field] ?? {})) {
      const found = resolvePackage(directory, name);
      if (found !== null) dependencies.set(name, found);
    }
  }
  return { name: manifest.name, version: manifest.version, dependencies };
}

function resolvePackage(from: string, name: string): string | null {
  const { resolve } = createRequire(path.join(from, 'index.js'));
  const manifest = `${name}/package.json`;
  try {
    // This also finds the package that contains `from`.
    if (isProgram(name)) return path.dirname(resolve(manifest));
  } catch {
    return null;
  }
  // Other packages may not export their manifest.
  const modules = resolve.paths(manifest)?.find((each) => existsSync(path.join(each, manifest)));
  return modules === undefined ? null : realpathSync(path.join(modules, name));
}
