// What the commands of commands/backup.ts do. Each function returns the exit code.
import type { AdminOptions } from '@undermoon/admin';
import * as backup from '@undermoon/backup';
import { formatBytes, formatDuration, formatTime, getErrorMessage } from '@undermoon/runtime';
import { EXIT_CODES } from '@undermoon/settings/cli';

import { usage, type Invocation } from '../command-line.ts';
import { readClusterName, runWithBroker } from '../commands/broker-call.ts';
import { KEY_FLAG, resolveBrokerTarget, withBroker } from '../commands/broker-target.ts';
import { requireConfirmation, requireTerminal } from '../commands/confirm.ts';
import {
  describeLeftOut,
  describeSkipped,
  INCOMPLETE_EXIT_CODE,
  readConflictPolicy,
  reportLeftOut,
} from '../commands/import.ts';
import { readSnapshotSource } from '../commands/snapshot-source.ts';
import { formatCommand, repeatFlags } from '../commands/suggested-commands.ts';
import { CommandError } from '../errors.ts';
import { formatAmount } from '../output/units.ts';
import { readDuration, readTime, readUploadInterval } from '../time-flags.ts';
import { formatList } from './list.ts';
import { printMasterComparison } from './master-comparison.ts';
import { createLogger, createServiceLogger, type BackupOutput } from './output.ts';
import { describeDanger, formatPlan } from './plan.ts';
import { runWithArchive, runWithCluster, type Archive } from './run-with-archive.ts';
import { formatEntry, LOG_HEADER, readDatabasesAndShards, listUndoAdvice } from './undo.ts';

const NO_BACKUPS =
  'nothing to restore yet. Use "undermoon backup run" or "undermoon backup snapshot"';

/** `undermoon backup init`. */
export function init(invocation: Invocation): Promise<number> {
  return runWithCluster(invocation, async (options, output) => {
    const { cluster, location, key } = options;
    const result = await backup.initBackup({ ...options, force: invocation.has('force') });
    output.print(
      { cluster, ...result },
      `cluster ${cluster} has its backup archive in ${result.location}`,
      `${result.isKeyNew ? 'Generated the key' : 'The key is'} ${key.file}. Keep a copy on another machine, apart from the archive: nothing can be restored without it.`,
      '\nNext, start the continuous backup (or schedule "backup snapshot"):',
      formatBackupCommand(invocation, ['run', cluster, location, '--keep', '7d']),
    );
  });
}

/** `undermoon backup run`. */
export function run(invocation: Invocation): Promise<number> {
  const keepMs = readKeep(invocation);
  const snapshotIntervalMs = readDuration(invocation, 'snapshot-interval');
  const uploadIntervalMs = readUploadInterval(invocation);
  const snapshotFrom = readSnapshotSource(invocation);
  return runWithCluster(invocation, async (options, output) => {
    const logger = createServiceLogger(output);
    let newest: string | undefined;
    const onRestorable = (time: number): void => {
      output.clearProgress();
      if (newest === undefined) logger.info({ from: formatTime(time) }, 'the backup is restorable');
      newest = formatTime(time);
    };
    const { onProgress } = output;
    await backup.runBackup({
      ...options,
      keepMs,
      snapshotIntervalMs,
      uploadIntervalMs,
      snapshotFrom,
      logger,
      onProgress,
      onRestorable,
    });
    if (newest === undefined) logger.warn({}, 'stopped without a new restorable point');
    else logger.info({ to: newest }, 'stopped at the last restorable point');
  });
}

/** `undermoon backup snapshot`. */
export function snapshot(invocation: Invocation): Promise<number> {
  const keepMs = readKeep(invocation);
  const maxAgeMs = readDuration(invocation, 'max-age');
  const snapshotFrom = readSnapshotSource(invocation);
  return runWithCluster(invocation, async (options, output) => {
    const { onProgress, onWarning } = output;
    const logger = createLogger((text, { level }) => level === 'info' || onWarning(text));
    const result = await backup.takeSnapshot({
      ...options,
      keepMs,
      maxAgeMs,
      snapshotFrom,
      logger,
      onProgress,
    });
    output.print(
      { cluster: options.cluster, ...result },
      `backed up cluster ${options.cluster} as of ${formatTime(result.time)}; without a newer backup, it counts as stale at ${formatTime(result.staleAt)}`,
    );
  });
}

/** `undermoon backup list`. */
export function list(invocation: Invocation): Promise<number> {
  return runWithArchive(invocation, async (archive, output) => {
    const result = await backup.listBackups(archive);
    result.problems.forEach(output.onWarning);
    const title = `backup of cluster ${result.cluster} in ${result.location}`;
    const newest = result.periods.at(-1)?.to;
    if (newest === undefined) return output.print(result, `${title}: ${NO_BACKUPS}`);
    const table = formatList(result);
    output.print(result, `${title}: the newest point is ${formatAge(newest)} old\n`, table);
  });
}

function formatAge(time: number): string {
  return formatDuration(Math.max(0, Date.now() - time));
}

/** `undermoon backup log`. */
export function log(invocation: Invocation): Promise<number> {
  const query = {
    command: invocation.text('command') ?? undefined,
    match: invocation.text('key') ?? undefined,
    ...readDatabasesAndShards(invocation),
    from: readTime(invocation, 'since', { needsZone: true }),
    to: readTime(invocation, 'until', { needsZone: true }),
    values: invocation.has('values'),
  };
  return runWithArchive(invocation, async (archive, output) => {
    const { cluster, periods, problems } = await backup.listBackups(archive);
    problems.forEach(output.onWarning);
    const newest = periods.at(-1)?.to;
    if (newest === undefined) return output.explain(NO_BACKUPS);
    const closed = new AbortController();
    process.stdout.once('error', () => closed.abort());
    const { onProgress } = output;
    const summary = new backup.WriteSummary();
    const advise = (): void =>
      output.explain(
        ...listUndoAdvice(summary, query, (flags) =>
          formatBackupCommand(invocation, ['restore', archive.location, cluster, ...flags]),
        ),
      );
    try {
      for await (const entry of backup.searchLog({ ...archive, ...query, onProgress })) {
        if (closed.signal.aborted) return;
        if (summary.seconds.size === 0) output.explain(LOG_HEADER);
        summary.add(entry);
        output.print(...formatEntry(entry));
      }
    } catch (error) {
      // The writes after a damaged part of the log have been listed too.
      if (
        error instanceof backup.BackupError &&
        error.code === 'DAMAGED' &&
        summary.seconds.size > 0
      )
        advise();
      throw error;
    }
    if (summary.seconds.size > 0) return advise();
    output.explain(`no matching writes; the archive ends at ${formatTime(newest)}`);
  });
}

/** `undermoon backup restore`. */
export async function restore(invocation: Invocation): Promise<number> {
  const options = {
    ...readSelection(invocation),
    cluster: readClusterName(invocation, 1),
    onConflict: readConflictPolicy(invocation),
    settings: invocation.has('settings'),
    users: invocation.has('users'),
    force: invocation.has('force'),
  };
  const { cluster } = options;
  const isDryRun = invocation.has('dry-run');
  const isReplacing = options.onConflict === 'replace';
  // The prompt comes only after the replay, which can be long.
  if (isReplacing && !isDryRun && !invocation.has('yes')) requireTerminal();
  return runWithBroker(invocation, ({ admin }) =>
    runWithArchive(invocation, async (archive, output) => {
      const { onProgress, onWarning } = output;
      const all = { ...admin, ...archive, ...options, onProgress };
      const title = `restore into cluster ${cluster}`;
      if (isDryRun) return showDryRun(output, title, { cluster }, await backup.planRestore(all));
      const onPlan = async (plan: backup.RestorePlan): Promise<void> => {
        showPlan(output, title, plan);
        const danger = plan.blockers.length > 0 ? null : describeDanger(plan, isReplacing);
        if (danger !== null)
          await requireConfirmation(invocation, `${danger} Restore into cluster ${cluster}?`);
      };
      const report = await backup.restoreBackup({ ...all, onPlan });
      const { leftOut, differences, plan } = report;
      const outcome =
        differences.length > 0
          ? ', but the result differs from the plan'
          : describeLeftOut(leftOut);
      const text = `cluster ${cluster} restored ${describeKeys(report)}${describeSkipped(report.skippedKeys)}${outcome}`;
      output.print({ cluster, ...report }, text);
      if (options.settings)
        output.explain(`changed settings: ${report.settings.join(', ') || 'none'}`);
      if (options.users) output.explain(`changed users: ${report.users.join(', ') || 'none'}`);
      const planned = new Set(plan.leftOut.map(({ message }) => message));
      reportLeftOut(leftOut.filter(({ message }) => !planned.has(message)));
      for (const difference of differences) onWarning(difference);
      if (differences.length > 0) return EXIT_CODES.partial;
      return leftOut.length > 0 ? INCOMPLETE_EXIT_CODE : 0;
    }),
  );
}

/** `undermoon backup export`. */
export function exportFile(invocation: Invocation): Promise<number> {
  const file = invocation.args[1] ?? '';
  const options = {
    ...readSelection(invocation),
    file,
    raw: invocation.has('raw'),
    force: invocation.has('force'),
  };
  return runWithArchive(invocation, async (archive, output) => {
    const all = { ...archive, ...options, onProgress: output.onProgress };
    const title = `export to ${file}`;
    if (invocation.has('dry-run'))
      return showDryRun(output, title, { file }, await backup.planExport(all));
    const report = await backup.exportBackup({
      ...all,
      onPlan: (plan) => showPlan(output, title, plan),
    });
    const text = `wrote ${file} (${formatBytes(report.bytes)}) with ${describeKeys(report)}${describeLeftOut(report.leftOut)}`;
    output.print({ file, ...report }, text);
    return report.leftOut.length > 0 ? INCOMPLETE_EXIT_CODE : 0;
  });
}

function showPlan(output: BackupOutput, title: string, plan: backup.ExportPlan): void {
  output.announce(`${formatPlan(title, plan)}\n`);
  reportLeftOut(plan.leftOut);
}

/** Returns the exit code that the command would have if all went as planned. */
function showDryRun(
  output: BackupOutput,
  title: string,
  target: object,
  plan: backup.ExportPlan,
): number {
  output.print({ ...target, plan }, formatPlan(title, plan), '\nDry run: nothing was changed.');
  const exitCode = reportLeftOut(plan.leftOut);
  if (plan.blockers.length > 0) throw new backup.BackupError('REFUSED', plan.blockers.join('. '));
  return exitCode;
}

function describeKeys({ keys, time, before, expiredKeys }: backup.ExtractReport): string {
  const expired = ` (${expiredKeys} more had expired; see --ttl)`;
  const point = before === null ? formatTime(time) : `just before ${before}`;
  return `${formatAmount(keys, 'key')} as of ${point}${expiredKeys > 0 ? expired : ''}`;
}

/** `undermoon backup verify`. */
export function verify(invocation: Invocation): Promise<number> {
  if (!invocation.has('replay')) return runVerify(invocation);
  return runWithBroker(invocation, ({ admin }) => runVerify(invocation, admin));
}

function runVerify(invocation: Invocation, masters?: AdminOptions): Promise<number> {
  const options = { ...readScratchOptions(invocation), replay: invocation.has('replay'), masters };
  const target = resolveBrokerTarget(invocation);
  return runWithArchive(invocation, async (archive, output) => {
    const { onProgress } = output;
    const report = await backup.verifyBackup({ ...archive, ...options, onProgress });
    const { objects, bytes, replays, comparisons, newestIntactTime: time, problems } = report;
    const replayed = `, with ${formatAmount(replays, 'replay')} and ${formatAmount(comparisons, 'snapshot comparison')}`;
    const checked = `checked ${formatAmount(objects, 'object')} (${formatBytes(bytes)})${options.replay ? replayed : ''}`;
    output.print(report, checked, ...problems.map(({ message }) => message));
    output.explain(
      time === null
        ? 'no point can be restored'
        : `the newest point that can be restored is ${formatAge(time)} old: --at ${formatTime(time)}`,
    );
    if (objects === 0) output.explain('no object is readable, so archive.json may be altered');
    const lockedCount = problems.filter(({ needsKey }) => needsKey).length;
    if (lockedCount > 0) {
      const message = `${archive.key.file} lacks the key of ${formatAmount(lockedCount, 'object')}, so the result is incomplete and is not recorded. Add the earlier keys to it, and keep them until those objects have expired`;
      throw new CommandError('FAILED', message);
    }
    await recordVerification(target, report, output);
    const damage = `${archive.location} has ${formatAmount(problems.length, 'problem')}. Put back the objects, or let their points expire, or start a new archive with "undermoon backup init <name> <new-location> --force". A running archiver takes new snapshots once the broker has this result. Without an archiver, run "undermoon backup snapshot"`;
    const { incomplete, leftOut } = report;
    reportLeftOut(leftOut);
    const differs = report.masters !== null && printMasterComparison(output, report.masters);
    if (incomplete !== null) {
      const period = `from ${formatTime(incomplete.from)} to ${formatTime(incomplete.to)}`;
      const advice = options.replay ? '' : '. "undermoon backup verify --replay" names them';
      output.onWarning(`points ${period} can lack writes that a replica rejected${advice}`);
    }
    if (problems.length > 0) throw new CommandError('FAILED', damage);
    if (incomplete !== null || leftOut.length > 0 || differs) return INCOMPLETE_EXIT_CODE;
    output.explain(
      options.replay
        ? `${archive.location} is intact`
        : `every object in ${archive.location} is intact; --replay also checks that the logs can be replayed`,
    );
    return 0;
  });
}

/** A verification needs no cluster, so a broker that is unavailable changes no exit code. */
async function recordVerification(
  target: ReturnType<typeof resolveBrokerTarget>,
  report: backup.VerifyReport,
  output: BackupOutput,
): Promise<void> {
  try {
    const isRecorded = await withBroker(target, (broker) =>
      backup.recordVerification({ broker, report }),
    );
    output.explain(
      isRecorded
        ? 'the broker has recorded the result'
        : `the result is not recorded, because the broker knows no archiver of cluster ${report.cluster} with this archive and location`,
    );
  } catch (error) {
    if (target.chosenBy !== 'the default')
      output.onWarning(`the broker has not recorded the result: ${getErrorMessage(error)}`);
  }
}

/** The minimum rejects `6m` from someone who means months. */
function readKeep(invocation: Invocation): number | undefined {
  return readDuration(invocation, 'keep', '1h');
}

function readSelection(invocation: Invocation): Omit<backup.ExtractOptions, keyof Archive> {
  const ttl = invocation.text('ttl') ?? 'absolute';
  if (ttl !== 'absolute' && ttl !== 'remaining')
    throw usage(`--ttl: expected absolute or remaining, got ${JSON.stringify(ttl)}`);
  const at = readTime(invocation, 'at', { needsZone: true });
  const match = invocation.text('match') ?? undefined;
  const allowStale = invocation.has('allow-stale');
  const allowEmpty = invocation.has('allow-empty');
  const position = {
    before: invocation.text('before') ?? undefined,
    touched: invocation.has('touched'),
    command: invocation.text('command') ?? undefined,
  };
  const filter = { match, ...readDatabasesAndShards(invocation) };
  return {
    at,
    allowStale,
    allowEmpty,
    ttl,
    ...position,
    ...filter,
    ...readScratchOptions(invocation),
  };
}

function readScratchOptions(invocation: Invocation): backup.ScratchOptions {
  const read = (flag: string): string | undefined => invocation.text(flag) ?? undefined;
  return { engine: read('engine'), scratch: read('scratch'), tempDir: read('temp-dir') };
}

/** Formats another backup command to paste, with the key and connection flags of this one. */
function formatBackupCommand(invocation: Invocation, args: readonly string[]): string {
  const flags = [...repeatFlags(invocation, [KEY_FLAG]), ...repeatFlags(invocation)];
  return formatCommand(invocation, ['backup', ...args, ...flags]);
}
