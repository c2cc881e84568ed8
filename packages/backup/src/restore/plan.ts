// What a restore or an export will do, whether it may, and whether it did. Nothing here has effects.
import type { SettingsPlan } from '@undermoon/admin';
import { parseMemorySize } from '@undermoon/cluster-meta';
import { formatTime } from '@undermoon/runtime';

import type { KeyCount } from '../archive/key-counts.ts';
import type { PointCaveats } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import { listLosses, type LoadPlan, type LoadResult } from '../import/planned-import.ts';
import { describeShortage, type MasterMemory } from '../import/target-memory.ts';
import type { UserChange } from './archived-config.ts';
import type { ExtractOptions, ExtractReport } from './extract.ts';
import type { KeyStats } from './key-stats.ts';
import type { DataSelection } from './select-data.ts';

/** How many keys a sentence names. It counts the others. */
const KEYS_NAMED_MAX = 10;

/** What happens to the selected keys of one database. */
export interface DatabasePlan {
  readonly database: number;
  /** Number of keys that will be written, including the overwritten ones. */
  readonly keys: number;
  /** The size of their names and values in RDB encoding, which is compressed in an export. */
  readonly bytes: number;
  /** Number of keys that existed at the point, but have expired since. */
  readonly expiredKeys: number;
  /** Number of keys that the cluster has and keeps, with `onConflict: 'skip'`. */
  readonly skippedKeys: number;
  /** Number of keys that the cluster has and loses its value of, with `onConflict: 'replace'`. */
  readonly overwrittenKeys: number;
}

/** What an export will write. The counts come from a replay, and are exact. */
export interface ExportPlan extends ExtractReport, PointCaveats {
  /** The age of the point when the plan was made: by the cluster's clock for a restore, otherwise by this host's. */
  readonly ageMs: number;
  /** The keys of the selected databases around their largest changes, up to the newest point. Other filters do not apply. */
  readonly keyCounts: readonly KeyCount[];
  /** The databases with selected keys, in ascending order. */
  readonly databases: readonly DatabasePlan[];
  /** Number of function libraries. */
  readonly libraries: number;
  /** Why the plan will be refused, each with what to do about it. Empty if it can be carried out. */
  readonly blockers: readonly string[];
}

/** What a restore will do to its cluster. */
export interface RestorePlan extends ExportPlan {
  /** The memory of each master, with the limit and the policy that it has once the settings are restored. */
  readonly masters: readonly MasterMemory[];
  /** The settings that will change. `null` means not stored. */
  readonly settings: SettingsPlan['changes'];
  /** How those changes endanger data or clients. */
  readonly risks: readonly string[];
  /** The ACL users that will be created or changed. */
  readonly users: readonly UserChange[];
}

interface ExportInputs {
  readonly point: DataSelection;
  readonly now: number;
  readonly extracted: ExtractReport;
  readonly stats: Pick<KeyStats, 'databases' | 'libraries'>;
}

interface RestoreInputs extends ExportInputs, Pick<RestorePlan, 'settings' | 'risks' | 'users'> {
  readonly preview: LoadPlan;
}

interface PlanOptions extends Pick<ExtractOptions, 'allowEmpty' | 'at'> {
  readonly onConflict?: string | undefined;
  readonly force?: boolean | undefined;
}

const sumKeys = (databases: readonly DatabasePlan[], name: 'keys' | 'skippedKeys'): number =>
  databases.reduce((sum, counts) => sum + counts[name], 0);
const formatKeys = (count: number): string => `${count} ${count === 1 ? 'key' : 'keys'}`;

export function createExportPlan(
  { point, now, extracted, stats }: ExportInputs,
  options: PlanOptions,
): ExportPlan {
  const { isMixed, newer, breaks, warnings, keyCounts } = point;
  return {
    ...extracted,
    ageMs: Math.max(0, now - point.time),
    isMixed,
    newer,
    breaks,
    warnings,
    keyCounts,
    databases: [...stats.databases]
      .map(([database, counts]) => ({ database, ...counts, skippedKeys: 0, overwrittenKeys: 0 }))
      .toSorted((a, b) => a.database - b.database),
    libraries: stats.libraries,
    blockers: findEmptyBlockers({ ...extracted, libraries: stats.libraries }, options),
  };
}

export function createRestorePlan(inputs: RestoreInputs, options: PlanOptions): RestorePlan {
  const { preview, settings, risks, users } = inputs;
  const extracted = createExportPlan(inputs, options);
  const databases = extracted.databases.map((selected) => {
    const found = preview.exceptions.get(selected.database);
    if (found === undefined) return selected;
    const overwrittenKeys = options.onConflict === 'replace' ? found.existingKeys : 0;
    const skippedKeys = found.existingKeys - overwrittenKeys;
    const keys = selected.keys - skippedKeys - found.rejectedKeys;
    const bytes = selected.bytes - found.unwrittenBytes;
    return { ...selected, keys, bytes, skippedKeys, overwrittenKeys };
  });
  const keys = sumKeys(databases, 'keys');
  const report = { ...extracted, keys, leftOut: [...extracted.leftOut, ...preview.rejected] };
  if ((report.before ?? options.at) !== undefined && sumKeys(databases, 'skippedKeys') > 0) {
    const message = `the restore skips ${formatKeys(preview.existing.count)} that the cluster has: ${preview.existing.format(KEYS_NAMED_MAX)}. To overwrite their current values, pass --on-conflict replace`;
    // This is also how a failed restore of everything is repeated, which must be able to succeed.
    if (report.before === null && inputs.point.keys.isUnfiltered)
      report.warnings = [...report.warnings, message];
    else report.leftOut.push({ database: null, key: null, command: null, message });
  }
  const masters = preview.masters.map((master) => applySettings(master, settings));
  const blockers = [
    ...findEmptyBlockers({ ...report, keys: keys + sumKeys(databases, 'skippedKeys') }, options),
    ...(options.force === true ? [] : findMemoryBlockers(masters, settings)),
  ];
  return { ...report, databases, masters, settings, risks, users, blockers };
}

/** Refuses a selection without keys, which is nearly always a wrong point or pattern. */
function findEmptyBlockers(
  report: ExtractReport & { readonly libraries: number },
  options: PlanOptions,
): string[] {
  const { keys, expiredKeys, leftOut } = report;
  if (keys > 0 || options.allowEmpty === true) return [];
  // A selection with only function libraries is valid, because that undoes a FUNCTION command.
  if (report.before !== null && report.libraries > 0) return [];
  const time = formatTime(report.time);
  let reason = `the point of ${time} has none, or none that match. To bring back deleted keys, pass an earlier time from the plan as options.at, or find the deletion with "undermoon backup log"`;
  if (report.before !== null) reason = 'none of them existed before the write';
  if (leftOut.length > 0) reason = 'all of the data is left out';
  if (expiredKeys > 0)
    reason = `${formatKeys(expiredKeys)} of ${time} ${expiredKeys === 1 ? 'has' : 'have'} expired since. To get expired keys, pass options.ttl remaining`;
  return [`no keys are selected: ${reason}. To accept an empty result, pass options.allowEmpty`];
}

function applySettings(master: MasterMemory, settings: RestorePlan['settings']): MasterMemory {
  const find = (setting: string): string | null =>
    settings.find(({ name }) => name === setting)?.to?.toLowerCase() ?? null;
  return {
    ...master,
    maxBytes: parseMemorySize(find('maxmemory') ?? '') ?? master.maxBytes,
    evictionPolicy: find('maxmemory-policy') ?? master.evictionPolicy,
  };
}

function findMemoryBlockers(
  masters: readonly MasterMemory[],
  settings: RestorePlan['settings'],
): string[] {
  const isRestored = settings.some(({ name }) => name === 'maxmemory');
  const shortage = describeShortage(masters, isRestored);
  if (shortage === null) return [];
  const advice = isRestored
    ? 'That is with the maxmemory of the backup, so add shards, or restore without options.settings'
    : 'Increase maxmemory, add shards, or select fewer keys';
  return [`${shortage}. ${advice}. To try anyway, pass options.force`];
}

/** @throws BackupError REFUSED */
export function checkBlockers({ blockers }: ExportPlan): void {
  if (blockers.length > 0)
    throw new BackupError('REFUSED', `${blockers.join('. ')}. Nothing was changed`);
}

/** Compares what the servers accepted and still have with the plan. `result` includes what the plan already left out. */
export function findDifferences(plan: RestorePlan, result: LoadResult): string[] {
  const { keys, skippedKeys, unwritten } = result;
  const plannedSkips = sumKeys(plan.databases, 'skippedKeys');
  const rejectedKeys = result.leftOut.length - plan.leftOut.length;
  // A key that has expired since the plan is neither written nor skipped.
  const handledKeys = keys + skippedKeys + rejectedKeys + result.expiredKeys - plan.expiredKeys;
  const differences: string[] = [];
  if (keys > plan.keys || skippedKeys > plannedSkips || handledKeys < plan.keys + plannedSkips)
    differences.push(
      `wrote ${formatKeys(keys)} and skipped ${skippedKeys}, instead of ${plan.keys} and ${plannedSkips}. Clients may have created or deleted some since the plan`,
    );
  if (plan.before !== null && keys + rejectedKeys < plan.keys)
    differences.push(
      `the undo did not write keys that exist or have expired: ${unwritten.format(KEYS_NAMED_MAX)}`,
    );
  if (rejectedKeys > 0)
    differences.push(`the servers rejected ${formatKeys(rejectedKeys)} of the plan`);
  return [...differences, ...listLosses(result)];
}
