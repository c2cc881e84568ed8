// Reports are part of the stored state, so that every broker has them, also after a restart. They change no epoch,
// because no proxy or coordinator has to learn about them.
import type { BackupStatus, StoredBackup } from '@undermoon/broker-api';
import { done, rejected, type StoreCommands, type StoreStep } from '../state/command.ts';
import { withBackup, type StoreState } from '../state/model.ts';
import { clusterNotFound } from './cluster-ops.ts';

type ReportCommand = StoreCommands['report-backup'];

/** Merges an archiver's report into the record of its cluster. */
export function reportBackup(state: StoreState, command: ReportCommand): StoreStep {
  const { name, report } = command;
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (cluster.config.backupArchiveId !== report.archiveId) {
    const message = `this archive is not the backup of cluster ${name}; check the location, or run "undermoon backup init"`;
    return rejected(state, 'ARCHIVE_MISMATCH', message);
  }
  const previous = state.backups?.get(name);
  const merged = mergeReports(previous, toBrokerTime(command));
  return done(merged === previous ? state : withBackup(state, name, merged), []);
}

// Only the age of a point is taken from the archiver's clock. A point in its own future would never become stale.
function toBrokerTime({ report, sentAt, receivedAt }: ReportCommand): StoredBackup {
  if (report.newestTime === null) return { report, restorableAt: null };
  const ageMs = sentAt - report.newestTime;
  if (ageMs >= 0) return { report, restorableAt: receivedAt - ageMs };
  const error = report.error ?? "the archive's newest point is in the future; check the clock";
  return { report: { ...report, error }, restorableAt: null };
}

// The newest point wins, whichever archiver stored it. A report without progress contributes only its error.
function mergeReports(previous: StoredBackup | undefined, next: StoredBackup): StoredBackup {
  if (previous === undefined || previous.restorableAt === null) return next;
  const { mode, maxAgeMs, newestTime, error } = previous.report;
  if (next.report.newestTime === newestTime || (next.restorableAt ?? 0) < previous.restorableAt) {
    if (next.report.error === null || next.report.error === error) return previous;
    return { ...previous, report: { ...previous.report, error: next.report.error } };
  }
  // A snapshot must not hide a stopped continuous backup for a day.
  const keepsLimit = mode === 'continuous' && next.report.mode === 'snapshot';
  return keepsLimit ? { ...next, report: { ...next.report, mode, maxAgeMs } } : next;
}

/** Returns the status of each cluster that has an archive. Nothing else decides whether a backup is stale. */
export function listBackups(state: StoreState, nowMs: number): BackupStatus[] {
  return [...state.clusters.values()]
    .filter(({ config }) => config.backupArchiveId !== undefined)
    .map(({ name: cluster }) => {
      const { report = null, restorableAt = null } = state.backups?.get(cluster) ?? {};
      const ageMs = restorableAt === null ? null : Math.max(0, Math.round(nowMs - restorableAt));
      const isStale = report === null || ageMs === null || ageMs > report.maxAgeMs;
      return { cluster, isStale, ageMs, report };
    });
}
