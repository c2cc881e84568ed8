// The units run a private copy of Node.js and the packages, so that `npm install` changes nothing that is running and
// a crash never causes an upgrade.
import { createHash } from 'node:crypto';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
} from 'node:fs';
import { copyFile, mkdir, rename, rm, symlink } from 'node:fs/promises';
import { createRequire } from 'node:module';
import path from 'node:path';

import { run, type Host } from './host.ts';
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
  /** The package `undermoon` and all that it needs, by real directory. */
  readonly packages: ReadonlyMap<string, Package>;
}

export function getCommand(release: string, program: string): [node: string, script: string] {
  return [`${release}/node`, `${release}/${program}/dist/cli.js`];
}

/** Finds the package `undermoon` that contains or depends on this code. Returns `null` if it is not installed. */
export function findRelease(): Release | null {
  const root = resolvePackage(import.meta.dirname, 'undermoon');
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
  return { directory: path.join(PATHS.releases, name), packages };
}

/** Links each package to its dependencies, as pnpm does, so the layout of the source does not matter. */
export async function installRelease(host: Host, { directory, packages }: Release): Promise<void> {
  if (existsSync(directory)) return;
  const temporary = `${directory}.new`;
  const locate = (source: string): string => {
    const { name = '', version } = packages.get(source) ?? {};
    return path.join(temporary, isProgram(name) ? name : `lib/${name}@${version}`);
  };
  await host.step(`copy Node.js and undermoon to ${directory}`, async () => {
    await rm(temporary, { recursive: true, force: true });
    for (const [source, { dependencies }] of packages) {
      const target = locate(source);
      if (existsSync(target)) continue;
      copyPackageFiles(source, target);
      for (const [name, dependency] of dependencies) {
        const link = path.join(target, 'node_modules', name);
        await mkdir(path.dirname(link), { recursive: true });
        await symlink(path.relative(path.dirname(link), locate(dependency)), link);
      }
    }
    await copyFile(process.execPath, path.join(temporary, 'node'));
    // A copy keeps the owner, who may be any user, and root will run these files.
    await run('chown', '--recursive', 'root:root', temporary);
    await run('chmod', '--recursive', 'u=rwX,go=rX', PATHS.releases);
    await run(...getCommand(temporary, 'undermoon'), '--version');
    await run('sync', '--file-system', temporary);
    await rename(temporary, directory);
  });
}

/** Leaves out dependencies, types and source maps. For thousands of small files, `fs.cp` is much slower. */
function copyPackageFiles(source: string, target: string): void {
  mkdirSync(target, { recursive: true });
  for (const name of readdirSync(source)) {
    if (/^node_modules$|\.(?:[cm]?ts|map)$/.test(name)) continue;
    const copy = statSync(`${source}/${name}`).isDirectory() ? copyPackageFiles : copyFileSync;
    copy(`${source}/${name}`, `${target}/${name}`);
  }
}

/** Renames before it deletes, so that a partly deleted release is never taken for an installed one. */
export async function deleteReleases(except: readonly string[]): Promise<void> {
  for (const name of existsSync(PATHS.releases)
    ? readdirSync(PATHS.releases).toSorted().toReversed()
    : []) {
    const directory = path.join(PATHS.releases, name);
    if (except.includes(directory) || !/^\d.*-[\da-f]{8}\b/.test(name)) continue;
    await rename(directory, `${directory}.old`);
    await rm(`${directory}.old`, { recursive: true });
  }
}

function isProgram(name: string): boolean {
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
