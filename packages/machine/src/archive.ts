import { statSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import path from 'node:path';
import { getErrorMessage } from '@undermoon/runtime';
import { readIfExists } from '@undermoon/runtime/node';

import { MachineError } from './errors.ts';
import {
  CHECKSUMS,
  findRelease,
  findReleaseProblem,
  hashFile,
  parseChecksums,
} from './find-release.ts';
import type { Host, MachineOptions } from './host.ts';
import { PATHS } from './layout.ts';
import { openMachine, runOnHost } from './machine.ts';
import { getLauncher } from './release.ts';

/** Options of `withArchive`. */
export interface ArchiveOptions extends MachineOptions {
  /** Path of `undermoon-<version>-linux-<arch>.tar.gz`. If a `SHA256SUMS` next to it lists it, that must match. */
  readonly archive: string;
}

/**
 * Unpacks a release archive temporarily, even in a dry run, and checks its checksums, its architecture and that it runs.
 * @param use Gets the path of the archive's `undermoon` command. Upgrade with that, because only the new version knows
 * which units and settings it needs.
 * @throws MachineError REQUIREMENTS if the archive is unusable
 */
export function withArchive<T>(
  options: ArchiveOptions,
  use: (command: string) => Promise<T>,
): Promise<T> {
  return runOnHost(options, ['archive'], async (host) => {
    // Only check that this machine has joined a cluster. The archive's own command checks everything else.
    await openMachine(host, { checksAddress: false });
    await deleteAbandoned(host);
    // Unpack next to the releases, because /tmp may be in memory, or forbid running programs.
    const temporary = `${PATHS.releases}/unpacked-${process.pid}`;
    host.report({ type: 'step', text: `check ${options.archive}` });
    try {
      await host.delete(temporary);
      await unpack(host, path.resolve(options.archive), host.locate(temporary)).catch(
        (cause: unknown) => {
          const message = `cannot use ${options.archive}, so nothing was changed: ${getErrorMessage(cause).trim()}`;
          throw new MachineError('REQUIREMENTS', message, { cause });
        },
      );
      return await use(getLauncher(host.locate(temporary)));
    } finally {
      await host.delete(temporary);
    }
  });
}

async function unpack(host: Host, archive: string, target: string): Promise<void> {
  const expectation = `Pass the file undermoon-<version>-linux-${process.arch}.tar.gz`;
  if (statSync(archive, { throwIfNoEntry: false })?.isFile() !== true)
    throw new Error(`it is not a file. ${expectation}`);
  const list = path.join(path.dirname(archive), CHECKSUMS);
  const listed = parseChecksums((await readIfExists(list))?.toString() ?? '').get(
    path.basename(archive),
  );
  if (listed !== undefined && listed !== hashFile(archive))
    throw new Error(`its checksum differs from the one in ${list}. Copy both files again`);
  await mkdir(target, { recursive: true, mode: 0o700 });
  await host.run('tar', '-xf', archive, '-C', target, '--strip-components=1', '--no-same-owner');
  const release = findRelease(target);
  const problem =
    release === null ? `it contains no release. ${expectation}` : findReleaseProblem(release);
  if (problem !== null) throw new Error(problem);
  await host.run(getLauncher(target), '--version');
}

/** Deletes what killed commands have unpacked. */
async function deleteAbandoned(host: Host): Promise<void> {
  for (const name of host.listDirectory(PATHS.releases)) {
    const pid = /^unpacked-(\d+)$/.exec(name)?.[1];
    if (pid !== undefined && !host.exists(`/proc/${pid}`))
      await host.delete(`${PATHS.releases}/${name}`);
  }
}
