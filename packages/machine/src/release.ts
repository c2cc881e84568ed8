// The units run a private copy of Node.js and the packages, so that `npm install` changes nothing that is running and
// a crash never causes an upgrade.
import { copyFileSync, existsSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { copyFile, mkdir, rename, rm, symlink } from 'node:fs/promises';
import path from 'node:path';

import { isProgram, type Release } from './find-release.ts';
import type { Host } from './host.ts';
import { PATHS } from './layout.ts';

export function getCommand(release: string, program: string): [node: string, script: string] {
  return [`${release}/node`, `${release}/${program}/dist/cli.js`];
}

/** Links each package to its dependencies, as pnpm does, so the layout of the source does not matter. */
export async function installRelease(
  host: Host,
  { directory, node, packages }: Release,
): Promise<void> {
  if (host.exists(directory)) return;
  const temporary = host.locate(`${directory}.new`);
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
    await copyFile(node, path.join(temporary, 'node'));
    // A copy keeps the owner, who may be any user, and root will run these files.
    await host.run('chown', '--recursive', 'root:root', temporary);
    await host.run('chmod', '--recursive', 'u=rwX,go=rX', host.locate(PATHS.releases));
    await host.run(...getCommand(temporary, 'undermoon'), '--version');
    await host.run('sync', '--file-system', temporary);
    await rename(temporary, host.locate(directory));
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
export async function deleteReleases(host: Host, except: readonly string[]): Promise<void> {
  for (const name of host.listDirectory(PATHS.releases).toSorted().toReversed()) {
    const directory = path.join(PATHS.releases, name);
    if (except.includes(directory) || !/^\d.*-[\da-f]{8}\b/.test(name)) continue;
    await rename(host.locate(directory), host.locate(`${directory}.old`));
    await host.delete(`${directory}.old`);
  }
}
