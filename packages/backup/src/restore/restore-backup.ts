import path from 'node:path';

import {
  AdminError,
  checkImportTarget,
  importRdbFile,
  runOperation,
  type ClusterOptions,
  type ConflictPolicy,
} from '@undermoon/admin';
import type { ClusterConfig } from '@undermoon/cluster-meta';

import { openArchive } from '../archive/archive.ts';
import { selectPoint } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import {
  findSettingChanges,
  getCompression,
  restoreSettings,
  restoreUsers,
} from './archived-config.ts';
import {
  EXTRACT_OPTIONS,
  extractKeys,
  type ExtractOptions,
  type ExtractReport,
} from './extract.ts';
import { withPrivateDirectory } from './private-directory.ts';
import { getTempDir, SCRATCH_OPTIONS } from './scratch-server.ts';

/** Options of `restoreBackup`. */
export interface RestoreOptions extends ExtractOptions, ClusterOptions {
  /**
   * `skip` keeps a key that the cluster has, and `replace` overwrites it. No key is ever deleted. Default: `fail`, which
   * requires an empty cluster.
   */
  readonly onConflict?: ConflictPolicy | undefined;
  /** Restores the cluster's settings before its keys, except for `backup_archive_id`. Default: false. */
  readonly settings?: boolean | undefined;
  /** Creates or replaces the archived ACL users after the keys, and keeps other users. Default: false. */
  readonly users?: boolean | undefined;
}

/** The result of `restoreBackup`. */
export interface RestoreReport extends ExtractReport {
  /** Number of keys that were skipped because the cluster had them, with `onConflict: 'skip'`. */
  readonly skippedKeys: number;
  /** The names of the settings that were changed. */
  readonly settings: readonly string[];
  /** The names of the users that were restored. */
  readonly users: readonly string[];
}

const OWN_OPTIONS = ['location', 'key', 'cluster', 'onConflict', 'settings', 'users'] as const;

/**
 * Restores one point in time into a cluster of any size. The cluster is not changed until all of the data has been
 * authenticated and replayed, so `tempDir` needs room for the selected keys, uncompressed, and twice that if a
 * move between shards was unfinished. Check `leftOut` of the result for data that could not be restored. After a later failure, repeat
 * the call with the same `at` and with `onConflict`.
 * @throws BackupError as `exportBackup` does; AdminError IMPORT if the cluster is not empty, is migrating slots or
 * rejects a write, and AdminError INTERRUPTED
 */
export function restoreBackup(options: RestoreOptions): Promise<RestoreReport> {
  const names = [...OWN_OPTIONS, ...EXTRACT_OPTIONS, ...SCRATCH_OPTIONS];
  return runOperation(options, names, async ({ broker, signal }) => {
    const { location, key, cluster, credentials, tls, backendTls, onConflict } = options;
    const warn = (message: string): void => options.onWarning?.(message);
    const target = { broker, cluster, credentials, tls, backendTls, signal };
    const archive = await openArchive({ location, key, signal });
    const plan = await selectPoint(archive, options);
    const archived = await archive.readConfig(plan.config);
    await checkImportTarget({ ...target, onConflict });
    const config = (await broker.cluster(cluster))?.config;
    if (config === undefined) throw new BackupError('REFUSED', `cluster ${cluster} was deleted`);
    checkCompression(getCompression(archived), config, options);
    const settings = options.settings === true ? findSettingChanges(archived, config, warn) : {};
    const users = options.users === true ? archived.users : [];
    // Fails before the replay if the token has no access to users.
    if (users.length > 0) await broker.users(cluster);

    return withPrivateDirectory(getTempDir(options), async (directory) => {
      const output = { file: path.join(directory, 'restore.rdb'), isForImport: true };
      const { report: extracted, summary } = await extractKeys(archive, plan, output, options);
      await restoreSettings(target, settings, warn);
      const imported = await importRdbFile({
        ...target,
        path: output.file,
        onConflict,
        summary,
        skipUnsupported: true,
        onProgress: (progress) => options.onProgress?.({ phase: 'import', ...progress }),
      }).catch((cause: unknown) => {
        if (!(cause instanceof AdminError)) throw cause;
        const advice = `To restore the same data, pass options.at ${new Date(plan.time).toISOString()}`;
        throw new AdminError(cause.code, `${cause.message.replace(/\.$/, '')}. ${advice}`, {
          cause,
        });
      });
      await restoreUsers(target, users, warn);
      return {
        ...extracted,
        ...imported,
        expiredKeys: extracted.expiredKeys + imported.expiredKeys,
        leftOut: [...extracted.leftOut, ...imported.leftOut],
        settings: Object.keys(settings),
        users: users.map(({ name }) => name),
      };
    });
  });
}

/** The strategy may change only in an empty cluster, because it decides how existing values are read. */
function checkCompression(
  archived: string,
  { compressionStrategy }: ClusterConfig,
  { cluster, settings, onConflict = 'fail' }: RestoreOptions,
): void {
  if (archived === compressionStrategy || (settings === true && onConflict === 'fail')) return;
  const message = `cannot restore into cluster ${cluster}: its compression_strategy is ${compressionStrategy}, but the backup's is ${archived}. Change the setting, or restore into an empty cluster with options.settings and without options.onConflict`;
  throw new BackupError('REFUSED', message);
}
