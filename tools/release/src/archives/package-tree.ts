import { existsSync, readFileSync, realpathSync } from 'node:fs';
import path from 'node:path';

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly dependencies?: object;
  readonly peerDependencies?: object;
  readonly peerDependenciesMeta?: Record<string, { optional?: boolean }>;
}

export function readManifest(directory: string): Manifest {
  return JSON.parse(readFileSync(path.join(directory, 'package.json'), 'utf8')) as Manifest;
}

/**
 * Lays out packages and their required dependencies, in the installed versions, as npm would: without links, and nested
 * only where versions conflict.
 * @returns The source directory for each target, such as `node_modules/a/node_modules/b`.
 */
export function planPackageTree(...roots: readonly string[]): Map<string, string> {
  const tree = new Map(roots.map((root) => [`node_modules/${readManifest(root).name}`, root]));
  // A breadth-first search: the loop also visits the entries that it adds.
  for (const [target, source] of tree) {
    const { dependencies, peerDependencies = {}, peerDependenciesMeta } = readManifest(source);
    const peers = Object.keys(peerDependencies).filter(
      (name) => peerDependenciesMeta?.[name]?.optional !== true,
    );
    for (const name of [...Object.keys(dependencies ?? {}), ...peers]) {
      const installed = listLookupPaths(source, name).find((each) => existsSync(each));
      if (installed === undefined) throw new Error(`${source} lacks ${name}. Run "pnpm install"`);
      const wanted = realpathSync(installed);
      const visible = listLookupPaths(target, name).find((each) => tree.has(each));
      if (visible === undefined) tree.set(`node_modules/${name}`, wanted);
      else if (tree.get(visible) !== wanted) tree.set(`${target}/node_modules/${name}`, wanted);
    }
  }
  return tree;
}

/** Lists where Node.js looks for a package, nearest first. */
function listLookupPaths(from: string, name: string): string[] {
  const parent = path.dirname(from);
  const above = parent === from ? [] : listLookupPaths(parent, name);
  return [path.join(from, 'node_modules', name), ...above];
}
