import { rename, stat } from 'node:fs/promises';
import path from 'node:path';

import { syncDirectory } from '@undermoon/runtime/node';

import { openArchive } from '../archive/archive.ts';
import { BackupError } from '../errors.ts';
import { getCompression } from './archived-config.ts';
import {
  EXTRACT_OPTIONS,
  extractKeys,
  type ExtractOptions,
  type ExtractReport,
} from './extract.ts';
import { checkBlockers, createExportPlan, type ExportPlan } from './plan.ts';
import { createFileError, withPrivateDirectory } from '../replay/private-directory.ts';
import { SCRATCH_OPTIONS } from '../replay/scratch-server.ts';
import { selectData } from './select-data.ts';

/** Options of `exportBackup`. */
export interface ExportOptions extends ExtractOptions {
  /** The path of the RDB file, which only its owner can read. */
  readonly file: string;
  /** Replaces an existing file, once the new one is complete. Default: false. */
  readonly force?: boolean | undefined;
  /** Accepts the backup of a cluster with a `compression_strategy`, whose strings stay compressed. Default: false. */
  readonly raw?: boolean | undefined;
  /** Called with the plan, even one with blockers, before the file is replaced. Throw to cancel the export. */
  readonly onPlan?: ((plan: ExportPlan) => void | Promise<void>) | undefined;
}

/** The result of `exportBackup`. */
export interface ExportReport extends ExtractReport {
  /** The size of the file. */
  readonly bytes: number;
  readonly plan: ExportPlan;
}

/**
 * Works out what `exportBackup` would write. That takes a replay, and as much disk space as the export.
 * @throws BackupError as `exportBackup` does, except for the plan's `blockers`
 */
export function planExport(options: Omit<ExportOptions, 'onPlan'>): Promise<ExportPlan> {
  return withPlan(options, [], (plan) => Promise.resolve(plan));
}

/**
 * Writes the data of one point in time to a standard RDB file, in the format of the scratch server's version. Databases
 * have the numbers that clients use. Check `leftOut` of the result for data that is missing from the file.
 * @throws BackupError NOT_COVERED, BREAK, STALE, REFUSED (also if no key is selected), DAMAGED,
 * WRONG_KEY, STORE, REPLAY, FILE or INTERRUPTED
 */
export function exportBackup(options: ExportOptions): Promise<ExportReport> {
  return withPlan(options, ['onPlan'], async (plan, report, written) => {
    const { file } = options;
    await options.onPlan?.(plan);
    checkBlockers(plan);
    await checkFile(options);
    try {
      await rename(written, file);
      await syncDirectory(path.dirname(file));
      return { ...report, bytes: (await stat(file)).size, plan };
    } catch (cause) {
      throw createFileError(file, cause);
    }
  });
}

/** Runs `work` while a temporary file has the planned data. */
async function withPlan<T>(
  options: ExportOptions,
  moreOptions: readonly (keyof ExportOptions)[],
  work: (plan: ExportPlan, report: ExtractReport, file: string) => Promise<T>,
): Promise<T> {
  const names = [
    ...EXTRACT_OPTIONS,
    ...SCRATCH_OPTIONS,
    'file',
    'raw',
    'force',
    ...moreOptions,
  ] as const;
  const archive = await openArchive(options, names);
  const { file } = options;
  await checkFile(options);
  const selection = await selectData(archive, options);
  const compression = getCompression(await archive.readConfig(selection.config));
  if (compression !== 'disabled' && options.raw !== true) {
    const message = `the backup has compression_strategy ${compression}, so clients of a plain Redis would read Zstandard frames. Restore it into a cluster, or pass options.raw`;
    throw new BackupError('REFUSED', message);
  }
  return withPrivateDirectory(path.dirname(file), async (directory) => {
    const output = { file: path.join(directory, path.basename(file)), isForImport: false };
    const { report, stats, point } = await extractKeys(archive, selection, output, options);
    const plan = createExportPlan({ point, now: Date.now(), extracted: report, stats }, options);
    return work(plan, report, output.file);
  });
}

async function checkFile({ file, force }: ExportOptions): Promise<void> {
  const existing = await stat(file).catch(() => null);
  if (!file || existing?.isFile() === false) {
    const message = `file: expected the path of a regular file, got ${JSON.stringify(file)}`;
    throw new BackupError('INVALID_ARGUMENT', message);
  }
  if (existing !== null && force !== true)
    throw new BackupError('REFUSED', `${file} already exists. To replace it, pass options.force`);
}
