import { AdminError } from '@undermoon/admin';
import { invalidArgument, runOperation } from '@undermoon/admin/internal';
import { findPrefixProblem } from '@undermoon/cluster-meta';

import {
  checkImportOptions,
  COMMON_IMPORT_OPTIONS,
  type CommonImportOptions,
} from './import-options.ts';
import { resolveFileTransactions } from './file-transactions.ts';
import { addOutcome, describeRetry, NOTHING_WRITTEN } from './outcome.ts';
import { listLosses, planLoad } from './planned-import.ts';
import { checkFiles } from './rdb-files.ts';
import type { RdbImportReport } from './rdb-loader.ts';
import { fetchTargetClock } from './target-clock.ts';
import { checkMemory } from './target-memory.ts';
import { resolveWritableTarget } from './writable-target.ts';

/** Options of `importRdbFile`. */
export interface RdbImportOptions extends CommonImportOptions {
  /**
   * One path or several, each of a file or of a directory of `.rdb` files, such as `redis-cli --cluster backup`
   * writes. A file is read several times, so it cannot be a pipe.
   */
  readonly path: string | readonly string[];
  /**
   * Called, before anything is written, if a file has cached scripts or copies of migrated keys, and for each
   * unfinished transaction or move between shards that is resolved.
   */
  readonly onWarning?: ((message: string) => void) | undefined;
  /**
   * The key prefixes of the undermoon cluster that the files are from, such as `bull:`. They are needed only to tell which
   * keys are copies, in files that were saved during a slot migration. Pass `[]` if it had none. Default: unknown, and
   * such a file is refused if it has a key in database 0 without a hash tag.
   */
  readonly sourcePrefixes?: readonly string[] | undefined;
  /** Leaves out the values that the cluster cannot read, and lists them in `leftOut`, instead of failing. Default: false. */
  readonly skipUnsupported?: boolean | undefined;
  /** Called while keys are written, with the size of the values. */
  readonly onProgress?: ((progress: { doneBytes: number; totalBytes: number }) => void) | undefined;
}

const OPTIONS = [
  ...COMMON_IMPORT_OPTIONS,
  'path',
  'onWarning',
  'onProgress',
  'skipUnsupported',
  'sourcePrefixes',
] as const;

/**
 * Loads the keys and function libraries of RDB files into a cluster, including the files of an undermoon cluster of
 * any size. Nothing is written unless all files are intact, `onDuplicate` allows the keys that several have, and the
 * cluster accepts each value and has the memory for all.
 * A transaction across shards that was unfinished in the files is completed on a scratch server, or rolled back.
 * Internal keys are never copied: see `RdbImportReport.leftOut`. No key is ever deleted, so
 * a failed call can be repeated with `onConflict`.
 * @throws AdminError IMPORT, also if another import or restore is running, if a directory has other data such as an
 * append-only file, or if the cluster loses keys meanwhile; INVALID_ARGUMENT, BROKER or INTERRUPTED
 */
export function importRdbFile(options: RdbImportOptions): Promise<RdbImportReport> {
  return runOperation(options, OPTIONS, async (context) => {
    const paths = checkImportOptions(options, 'path', options.path);
    const { sourcePrefixes = [] } = options;
    if (!Array.isArray(sourcePrefixes) || findPrefixProblem(sourcePrefixes) !== null)
      throw invalidArgument('sourcePrefixes', 'the key prefixes of a cluster', sourcePrefixes);
    const target = await resolveWritableTarget(context, options);
    const clock = await fetchTargetClock(target);
    const reading = {
      ...options,
      ...clock,
      targetPlacement: target.placement,
      signal: context.signal,
    };
    const checking = checkFiles(paths, reading).then((all) =>
      resolveFileTransactions(all, reading),
    );
    const files = await addOutcome(checking, NOTHING_WRITTEN);
    const plan = await planLoad(context, { ...options, files });
    if (options.force !== true) checkMemory(plan.masters);
    const result = await plan.apply('import');
    const losses = listLosses(result);
    if (losses.length > 0)
      throw new AdminError('IMPORT', `${losses.join('; ')}. ${describeRetry(options.onConflict)}`);
    const { keys, expiredKeys, skippedKeys, leftOut } = result;
    const unread = files.flatMap((file) => file.leftOut);
    return { keys, expiredKeys, skippedKeys, leftOut: [...unread, ...leftOut] };
  });
}
