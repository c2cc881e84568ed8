import { MoveResolver, type LeftOut } from '@undermoon/migration';

import { runOperation } from '../context.ts';
import { AdminError } from '../errors.ts';
import { countEvictedKeys } from '../key-counts.ts';
import { Duplicates } from './duplicates.ts';
import { resolveWritableTarget } from './import-data.ts';
import {
  checkImportOptions,
  COMMON_IMPORT_OPTIONS,
  type CommonImportOptions,
} from './import-options.ts';
import { checkTargetOwners, type ImportTarget } from './import-session.ts';
import { addOutcome, describeRetry, NOTHING_WRITTEN } from './outcome.ts';
import { checkDatabases } from './preflight.ts';
import { checkFiles } from './rdb-files.ts';
import { RdbLoader, type RdbImportReport } from './rdb-loader.ts';
import { fetchTargetClock } from './target-clock.ts';
import { waitUntilReplicated } from './target-replicas.ts';

/** Options of `importRdbFile`. */
export interface RdbImportOptions extends CommonImportOptions {
  /**
   * One path or several, each of a file or of a directory of `.rdb` files, such as `redis-cli --cluster backup`
   * writes. A file is read three times, so it cannot be a pipe.
   */
  readonly path: string | readonly string[];
  /**
   * Called, before anything is written, if a file has or implies data that is not imported, and for each
   * unfinished move between shards that is resolved.
   */
  readonly onWarning?: ((message: string) => void) | undefined;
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
] as const;

/**
 * Loads the keys and function libraries of RDB files into a cluster, including the files of an undermoon cluster of
 * any size. Nothing is written unless all files are intact, `onDuplicate` allows the keys that several have, and the
 * cluster accepts each value. Internal keys are never copied: see `RdbImportReport.leftOut`. No key is ever deleted, so
 * a failed call can be repeated with `onConflict`.
 * @throws AdminError IMPORT, also if the cluster evicts keys meanwhile; INVALID_ARGUMENT, BROKER or INTERRUPTED
 */
export function importRdbFile(options: RdbImportOptions): Promise<RdbImportReport> {
  return runOperation(options, OPTIONS, async (context) => {
    const { signal, access } = context;
    const { onConflict = 'fail', onProgress, onWarning } = options;
    const paths = checkImportOptions(options, 'path', options.path);
    const target = await resolveWritableTarget(context, options);
    const files = await addOutcome(checkFiles(paths, { ...options, signal }), NOTHING_WRITTEN);
    const isSelected = ({ database }: { database: number }): boolean =>
      options.databases === undefined || database in options.databases;
    const internalKeys = files.flatMap((file) => file.internalKeys);
    const createResolver = (): MoveResolver => new MoveResolver(internalKeys, isSelected);
    // The data of a move can be all that a database has.
    const moved = createResolver()
      .neededKeys.filter(isSelected)
      .map(({ database }) => database);
    const databases = [...new Set([...files.flatMap((file) => [...file.databases]), ...moved])];
    await checkDatabases(target, access.proxies, databases);
    const rejected = options.skipUnsupported === true ? new Map<string, LeftOut>() : null;
    const common = {
      databases,
      onConflict,
      signal,
      isTrusted: false,
      rejected,
      onProgress,
      onWarning,
    };
    const mayOverlap = files.length > 1 || options.databases !== undefined;
    const duplicates = mayOverlap ? new Duplicates() : null;
    const restore = async (isDryRun: boolean): Promise<RdbImportReport> => {
      const pass = { ...common, isDryRun, duplicates, resolver: createResolver() };
      const report = await new RdbLoader(pass).load(files, target);
      if (isDryRun) duplicates?.report(options.onDuplicate, onWarning);
      await checkTargetOwners(target);
      return report;
    };
    const load = async (): Promise<RdbImportReport> => {
      const evicted = await countEvictedKeys(target.nodes, target.access);
      const report = await restore(false);
      await checkEvictions(target, evicted);
      await waitUntilReplicated(target, signal);
      return report;
    };
    await addOutcome(restore(true), NOTHING_WRITTEN);
    return addOutcome(load(), describeRetry(onConflict));
  });
}

/**
 * Checks what an import requires of the cluster: that no slots are migrating, that its servers allow the necessary
 * commands, and that it is empty unless `onConflict` says otherwise.
 * @returns How far the masters' clocks are ahead of this host's.
 * @throws AdminError IMPORT, INVALID_ARGUMENT, BROKER or INTERRUPTED
 */
export function checkImportTarget(
  options: CommonImportOptions,
): Promise<{ clockOffsetMs: number }> {
  return runOperation(options, COMMON_IMPORT_OPTIONS, async (context) => {
    checkImportOptions(options, 'cluster', options.cluster);
    const { clockOffsetMs } = await fetchTargetClock(await resolveWritableTarget(context, options));
    return { clockOffsetMs };
  });
}

/** A file does not say whether its server was a cache, so any eviction counts as data loss. */
async function checkEvictions(target: ImportTarget, before: number | null): Promise<void> {
  const after = await countEvictedKeys(target.nodes, target.access);
  if (before !== null && after === before) return;
  const problem =
    before === null || after === null
      ? 'did not report whether it evicted keys'
      : `evicted ${after - before} keys because it ran out of memory. Increase maxmemory`;
  throw new AdminError('IMPORT', `cluster ${target.name} ${problem}`);
}
