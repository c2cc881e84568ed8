// The units run a copy of the release in /opt, so that they depend on no other Node.js, and a crash never causes an
// upgrade.
import { copyFileSync, mkdirSync } from 'node:fs';
import { readlink, rename, rm, symlink } from 'node:fs/promises';
import path from 'node:path';

import { CHECKSUMS, findReleaseProblem, type Release } from './find-release.ts';
import type { Host } from './host.ts';
import { PATHS } from './layout.ts';

export function getCommand(release: string, program: string): [node: string, script: string] {
  return [`${release}/node`, `${release}/node_modules/${program}/dist/cli.js`];
}

export function getLauncher(release: string): string {
  return `${release}/bin/undermoon`;
}

/** Copies only the files that the release lists, because everyone can read the copy. It replaces a damaged copy. */
export async function installRelease(host: Host, release: Release): Promise<void> {
  const { source, directory, checksums } = release;
  const target = host.locate(directory);
  if (source === target || findReleaseProblem({ ...release, source: target }) === null) return;
  const temporary = `${target}.new`;
  const discard = (): Promise<void> => rm(temporary, { recursive: true, force: true });
  const copy = async (): Promise<void> => {
    await discard();
    for (const name of [CHECKSUMS, ...checksums.keys()]) {
      mkdirSync(path.dirname(`${temporary}/${name}`), { recursive: true });
      copyFileSync(`${source}/${name}`, `${temporary}/${name}`);
    }
    // A copy keeps the owner, who may be any user, and root will run these files.
    await host.run('chown', '--recursive', 'root:root', temporary);
    await host.run('chmod', '--recursive', 'u=rwX,go=rX', temporary);
    await host.run('chmod', '755', host.locate(PATHS.releases));
    await host.run(getLauncher(temporary), '--version');
    await host.run('sync', '--file-system', temporary);
    await host.delete(directory);
    await rename(temporary, target);
  };
  // A partial copy must not keep a disk full that Redis may share.
  await host.step(`copy the release to ${directory}`, async () => {
    try {
      await copy();
    } finally {
      await discard();
    }
  });
}

/** Puts the `undermoon` command of an installed release on the `PATH`. */
export async function linkCommand(host: Host, release: string): Promise<void> {
  const link = host.locate(PATHS.command);
  if ((await readlink(link).catch(() => null)) === getLauncher(release)) return;
  await host.step(`link ${PATHS.command}`, async () => {
    mkdirSync(path.dirname(link), { recursive: true });
    await rm(`${link}.new`, { force: true });
    await symlink(getLauncher(release), `${link}.new`);
    await rename(`${link}.new`, link);
  });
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
