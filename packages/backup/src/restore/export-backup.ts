import { rename, stat } from 'node:fs/promises';
import path from 'node:path';

import { syncDirectory } from '@undermoon/runtime/node';

import { openArchive } from '../archive/archive.ts';
import { selectPoint } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import { getCompression } from './archived-config.ts';
import {
  EXTRACT_OPTIONS,
  extractKeys,
  type ExtractOptions,
  type ExtractReport,
} from './extract.ts';
import { createFileError, withPrivateDirectory } from './private-directory.ts';
import { SCRATCH_OPTIONS } from './scratch-server.ts';

/** Options of `exportBackup`. */
export interface ExportOptions extends ExtractOptions {
  /** The path of the RDB file, which only its owner can read. An existing file is replaced when the new one is complete. */
  readonly file: string;
  /** Accepts the backup of a cluster with a `compression_strategy`, whose strings stay compressed. Default: false. */
  readonly raw?: boolean | undefined;
}

/** The result of `exportBackup`. */
export interface ExportReport extends ExtractReport {
  /** The size of the file. */
  readonly bytes: number;
}

/**
 * Writes the data of one point in time to a standard RDB file, in the format of the scratch server's version. Databases
 * have the numbers that clients use. Check `leftOut` of the result for data that is missing from the file.
 * @throws BackupError NOT_COVERED, BREAK, STALE, REFUSED, DAMAGED, WRONG_KEY, STORE, REPLAY, FILE or INTERRUPTED
 */
export async function exportBackup(options: ExportOptions): Promise<ExportReport> {
  const archive = await openArchive(options, [
    ...EXTRACT_OPTIONS,
    ...SCRATCH_OPTIONS,
    'file',
    'raw',
  ]);
  const { file } = options;
  if (!file || (await stat(file).catch(() => null))?.isFile() === false)
    throw new BackupError(
      'INVALID_ARGUMENT',
      `file: expected the path of a regular file, got ${JSON.stringify(file)}`,
    );
  const plan = await selectPoint(archive, options);
  const compression = getCompression(await archive.readConfig(plan.config));
  if (compression !== 'disabled' && options.raw !== true) {
    const message = `the backup has compression_strategy ${compression}, so clients of a plain Redis would read Zstandard frames. Restore it into a cluster, or pass options.raw`;
    throw new BackupError('REFUSED', message);
  }
  return withPrivateDirectory(path.dirname(file), async (directory) => {
    const output = { file: path.join(directory, path.basename(file)), isForImport: false };
    const { report } = await extractKeys(archive, plan, output, options);
    try {
      await rename(output.file, file);
      await syncDirectory(path.dirname(file));
      return { ...report, bytes: (await stat(file)).size };
    } catch (cause) {
      throw createFileError(file, cause);
    }
  });
}
