import path from 'node:path';
import type { ClusterOptions } from '@undermoon/admin';

import { runOperation } from '@undermoon/admin/internal';
import type { ClusterConfig, ClusterUser } from '@undermoon/cluster-meta';
import { formatTime } from '@undermoon/runtime';

import { openArchive } from '../archive/archive.ts';
import { BackupError } from '../errors.ts';
import { checkImportOptions, type ConflictPolicy } from '../import/import-options.ts';
import { addOutcome } from '../import/outcome.ts';
import { planLoad, type LoadPlan } from '../import/planned-import.ts';
import { trustFile } from '../import/rdb-files.ts';
import { fetchTargetClock } from '../import/target-clock.ts';
import { resolveWritableTarget } from '../import/writable-target.ts';
import {
  checkRoles,
  findSettingChanges,
  findUserChanges,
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
import { checkBlockers, createRestorePlan, findDifferences, type RestorePlan } from './plan.ts';
import { withPrivateDirectory } from '../replay/private-directory.ts';
import { getTempDir, SCRATCH_OPTIONS } from '../replay/scratch-server.ts';
import {
  describeMissingPrefixes,
  findPrefixChanges,
  PREFIX_SETTING,
  restorePrefixes,
} from './archived-prefixes.ts';
import { selectData } from './select-data.ts';

/** Options of `restoreBackup`. */
export interface RestoreOptions extends ExtractOptions, ClusterOptions {
  /**
   * `skip` keeps a key that the cluster has, and `replace` overwrites it. No key is ever deleted. Default: `fail`, which
   * requires an empty cluster.
   */
  readonly onConflict?: ConflictPolicy | undefined;
  /** Restores the cluster's settings and key prefixes before its keys, except for `backup_archive_id`. Default: false. */
  readonly settings?: boolean | undefined;
  /** Creates or replaces the archived ACL users after the keys, and keeps other users. Default: false. */
  readonly users?: boolean | undefined;
  /** Restores even if the keys are estimated not to fit into the masters' memory. Default: false. */
  readonly force?: boolean | undefined;
  /** Called with the plan, even one with blockers, before the cluster is changed. Throw to cancel the restore. */
  readonly onPlan?: ((plan: RestorePlan) => void | Promise<void>) | undefined;
}

/** The result of `restoreBackup`. */
export interface RestoreReport extends ExtractReport {
  /** Number of keys that were skipped because the cluster had them, with `onConflict: 'skip'`. */
  readonly skippedKeys: number;
  /** The names of the settings that were changed. */
  readonly settings: readonly string[];
  /** The names of the users that were created or changed. */
  readonly users: readonly string[];
  readonly plan: RestorePlan;
  /** How the result differs from the plan, one sentence each. Keys that have expired since the plan do not count. */
  readonly differences: readonly string[];
}

const OWN_OPTIONS = [
  'location',
  'key',
  'cluster',
  'onConflict',
  'settings',
  'users',
  'force',
] as const;

/**
 * Works out what `restoreBackup` would do, and changes nothing. That takes a replay, and the same disk space. To restore
 * what a plan shows without a second replay, use the `onPlan` option of `restoreBackup`.
 * @throws the errors of `restoreBackup`, except for the plan's `blockers`
 */
export function planRestore(options: Omit<RestoreOptions, 'onPlan'>): Promise<RestorePlan> {
  return withPlan(options, [], (plan) => Promise.resolve(plan));
}

/**
 * Restores one point in time into a cluster of any size. The cluster is not changed until all of the data has been
 * authenticated and replayed, so `tempDir` needs room for the selected keys, uncompressed, and twice that if a
 * move between shards was unfinished. The result is exactly the selected data only if its `leftOut` and
 * `differences` are empty. After a later failure, repeat the call with the same `at` and with `onConflict`.
 * @throws BackupError as `exportBackup` does, and REFUSED if the plan has blockers; AdminError IMPORT if the cluster is
 * not empty, is migrating slots, has another import or restore, lacks a database or rejects a write, and AdminError INTERRUPTED
 */
export function restoreBackup(options: RestoreOptions): Promise<RestoreReport> {
  return withPlan(options, ['onPlan'], async (plan, apply) => {
    await options.onPlan?.(plan);
    checkBlockers(plan);
    return apply();
  });
}

/** Runs `work` while a temporary file has the planned data. Only `apply` changes the cluster. */
function withPlan<T>(
  options: RestoreOptions,
  moreOptions: readonly (keyof RestoreOptions)[],
  work: (plan: RestorePlan, apply: () => Promise<RestoreReport>) => Promise<T>,
): Promise<T> {
  const names = [...OWN_OPTIONS, ...EXTRACT_OPTIONS, ...SCRATCH_OPTIONS, ...moreOptions];
  return runOperation(options, names, async (context) => {
    const { broker, signal } = context;
    const { location, key, cluster, credentials, tls, backendTls, onConflict } = options;
    const warn = (message: string): void => options.onWarning?.(message);
    const target = { broker, cluster, credentials, tls, backendTls, signal };
    const archive = await openArchive({ location, key, signal, onWarning: warn });
    const selection = await selectData(archive, options);
    const archived = await archive.readConfig(selection.config);
    const importing = { ...target, onConflict, force: options.force };
    checkImportOptions(importing, 'cluster', cluster);
    const masters = await resolveWritableTarget(context, importing);
    const { clockOffsetMs } = await fetchTargetClock(masters);
    const config = (await broker.cluster(cluster))?.config;
    if (config === undefined) throw new BackupError('REFUSED', `cluster ${cluster} was deleted`);
    checkCompression(getCompression(archived), config, options);
    const hasSettings = options.settings === true;
    const { placement } = selection.keys;
    const [wanted, present] = [placement.prefixes, masters.placement.prefixes];
    const hasKeys = (onConflict ?? 'fail') !== 'fail';
    const changes = hasSettings
      ? [findSettingChanges(archived, config, warn), findPrefixChanges(wanted, present, hasKeys)]
      : [];
    const settings = changes.flatMap((one) => one.changes);
    const risks = changes.flatMap((one) => one.risks);
    // With one shard, the rules change nothing.
    if (!hasSettings && masters.nodes.length > 1)
      for (const message of describeMissingPrefixes(wanted, present)) warn(message);
    const hasUsers = options.users === true && archived.users.length > 0;
    await checkRoles(broker, cluster, { settings: settings.length > 0, users: hasUsers });
    const current = hasUsers ? (await broker.users(cluster)).users : null;
    const users = current === null ? [] : findUserChanges(archived.users, current);

    return withPrivateDirectory(getTempDir(options), async (directory) => {
      const output = { file: path.join(directory, 'restore.rdb'), isForImport: true };
      const {
        report: extracted,
        stats,
        point,
      } = await extractKeys(archive, selection, output, {
        ...options,
        clockOffsetMs,
        target: masters,
        targetPlacement: hasSettings ? placement : masters.placement,
      });
      const preview = await planLoad(context, {
        ...importing,
        files: [trustFile(output.file, stats.summarize())],
        memory: stats.estimateMemory(),
        skipUnsupported: true,
        onProgress: (progress) => options.onProgress?.({ phase: 'import', ...progress }),
      });
      const now = Date.now() + clockOffsetMs;
      const inputs = { point, now, extracted, stats, preview, settings, risks, users };
      const plan = createRestorePlan(inputs, options);
      return work(plan, async () => {
        // A confirmation can take any time, and the settings must not change if the keys are then refused.
        if (settings.length > 0) await resolveWritableTarget(context, importing);
        return applyPlan(plan, { target, preview, extracted, users: archived.users });
      });
    });
  });
}

/** What a plan was made from. */
interface Prepared {
  readonly target: ClusterOptions;
  readonly preview: LoadPlan;
  readonly extracted: ExtractReport;
  /** All archived users. */
  readonly users: readonly ClusterUser[];
}

async function applyPlan(
  plan: RestorePlan,
  { target, preview, extracted, users }: Prepared,
): Promise<RestoreReport> {
  const prefixes = plan.settings.find(({ name }) => name === PREFIX_SETTING);
  const settingDifferences = await restoreSettings(
    target,
    plan.settings.filter((change) => change !== prefixes),
  );
  if (prefixes !== undefined) await restorePrefixes(target, prefixes);
  const point = plan.before === null ? `at ${formatTime(plan.time)}` : `before ${plan.before}`;
  const advice = `To restore the same data, pass options.${point}`;
  const imported = await addOutcome(preview.apply('restore'), advice);
  const userNames = plan.users.map(({ name }) => name);
  const changed = users.filter(({ name }) => userNames.includes(name));
  const userDifferences = await restoreUsers(target, changed);
  const result = {
    keys: imported.keys,
    skippedKeys: imported.skippedKeys,
    expiredKeys: extracted.expiredKeys + imported.expiredKeys,
    leftOut: [...new Set([...plan.leftOut, ...imported.leftOut])],
  };
  const keyDifferences = findDifferences(plan, { ...imported, ...result });
  return {
    ...extracted,
    ...result,
    settings: plan.settings.map(({ name }) => name),
    users: userNames,
    plan,
    differences: [...keyDifferences, ...settingDifferences, ...userDifferences],
  };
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
