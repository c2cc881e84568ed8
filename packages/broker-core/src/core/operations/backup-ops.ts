// Reports are part of the stored state, so that every broker has them, also after a restart. They change no epoch,
// because no proxy or coordinator has to learn about them, unless they fence the cluster.
import type {
  BackupFindings,
  BackupStatus,
  BackupVerification,
  StoredBackup,
} from '@undermoon/broker-api';
import { BACKUP_DAMAGE_MAX } from '@undermoon/broker-api/internal';
import type { ClusterName } from '@undermoon/cluster-meta';
import { done, rejected, type StoreCommands, type StoreStep } from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import { withBackup, type StoreState } from '../state/model.ts';
import { clusterNotFound } from './cluster-ops.ts';
import { supersede } from './role-ops.ts';

type ReportCommand = StoreCommands['report-backup'];
type Progress = StoredBackup & { readonly report: ReportCommand['report'] };

const NO_BACKUP: StoredBackup = { report: null, restorableAt: null };
const NO_FINDINGS: BackupFindings = {
  damage: [],
  sampledAt: null,
  verifiedAt: null,
  retentionError: null,
};

/** Merges an archiver's report into the record of its cluster. */
export function reportBackup(state: StoreState, command: ReportCommand): StoreStep {
  const { name, report, isAdmin } = command;
  const isFencing = report.isSuperseded === true && canFence(state, name, isAdmin);
  const step = updateBackup(state, name, report.archiveId, (stored) => {
    const isNews = isFencing && stored.isSuperseded !== true;
    const previous = isNews ? { ...stored, isSuperseded: true } : stored;
    const merged = mergeReports(previous, toBrokerTime(command));
    return merged === previous ? previous : { ...previous, ...merged };
  });
  return step.outcome.ok && isFencing ? supersede(step.state, name) : step;
}

/** Lets the archivers of the cluster's current archive fence it, or ends that. They notice the new epoch. */
export function enableStandby(
  state: StoreState,
  { name, isEnabled }: StoreCommands['enable-standby'],
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (cluster.config.backupArchiveId === undefined) {
    const message = `cluster ${name} has no archive that a standby could follow; run "undermoon backup init" first`;
    return rejected(state, 'ARCHIVE_MISMATCH', message);
  }
  const previous = state.backups?.get(name) ?? NO_BACKUP;
  if ((previous.isStandbyEnabled ?? false) === isEnabled) return done(state, []);
  const next = withBackup(state, name, { ...previous, isStandbyEnabled: isEnabled });
  return done(bumpCluster(next, cluster), [{ kind: 'config-changed', name }]);
}

/** A `backup` token must not stop a cluster's writes by itself. Only an administrator can have demoted the cluster. */
function canFence(state: StoreState, name: ClusterName, isAdmin: boolean): boolean {
  const isDemoted = state.clusters.get(name)?.config.role !== undefined;
  return isAdmin || isDemoted || state.backups?.get(name)?.isStandbyEnabled === true;
}

/** Merges the result of a verification or of the retention into the record of its cluster. */
export function reportBackupCheck(
  state: StoreState,
  { name, check, receivedAt }: StoreCommands['report-backup-check'],
): StoreStep {
  return updateBackup(state, name, check.archiveId, (previous) => {
    const before = previous.checks ?? NO_FINDINGS;
    const { verification, retentionError = before.retentionError } = check;
    const verified = verification && mergeVerification(before, verification, receivedAt);
    return { ...previous, checks: { ...before, ...verified, retentionError } };
  });
}

function updateBackup(
  state: StoreState,
  name: ClusterName,
  archiveId: string,
  update: (previous: StoredBackup) => StoredBackup,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (cluster.config.backupArchiveId !== archiveId) {
    const message = `this archive is not the backup of cluster ${name}; check the location, or run "undermoon backup init"`;
    return rejected(state, 'ARCHIVE_MISMATCH', message);
  }
  const previous = state.backups?.get(name) ?? NO_BACKUP;
  const next = update(previous);
  return done(next === previous ? state : withBackup(state, name, next), []);
}

// A finding ends only when a verification has looked at its object. A clean sample says nothing about the others.
function mergeVerification(
  previous: BackupFindings,
  { scope, damage, resolved }: BackupVerification,
  time: number,
): Partial<BackupFindings> {
  const checked = new Set([...resolved, ...damage.map(({ object }) => object)]);
  const unchecked = previous.damage.filter(
    ({ object, needsReplay }) =>
      !checked.has(object) && (scope === 'sample' || (scope === 'all' && needsReplay)),
  );
  return {
    damage: [...damage, ...unchecked].slice(0, BACKUP_DAMAGE_MAX),
    ...(scope === 'sample' ? { sampledAt: time } : { verifiedAt: time }),
  };
}

// Only the age of a point is taken from the report. A point in its own future would never become stale.
function toBrokerTime({ report, sentAt, receivedAt }: ReportCommand): Progress {
  if (report.newestTime === null) return { report, restorableAt: null };
  const ageMs = sentAt - report.newestTime;
  if (ageMs >= 0) return { report, restorableAt: receivedAt - ageMs };
  const error = report.error ?? "the archive's newest point is in the future; check the clock";
  return { report: { ...report, error }, restorableAt: null };
}

// The newest point wins, whichever archiver stored it. A report without progress contributes only its error.
function mergeReports(previous: StoredBackup, next: Progress): StoredBackup {
  if (previous.report === null || previous.restorableAt === null) return next;
  const { mode, maxAgeMs, newestTime, error } = previous.report;
  if (next.report.newestTime === newestTime || (next.restorableAt ?? 0) < previous.restorableAt) {
    if (next.report.error === null || next.report.error === error) return previous;
    return { ...previous, report: { ...previous.report, error: next.report.error } };
  }
  // A snapshot must not hide a stopped continuous backup for a day.
  const keepsLimit = mode === 'continuous' && next.report.mode === 'snapshot';
  return keepsLimit ? { ...next, report: { ...next.report, mode, maxAgeMs } } : next;
}

/**
 * Returns the status of each cluster that has an archive. Nothing else decides whether a backup is stale.
 * @param isAdmin True if the caller has an `admin` token.
 */
export function listBackups(state: StoreState, nowMs: number, isAdmin = false): BackupStatus[] {
  const getAge = (time: number | null): number | null =>
    time === null ? null : Math.max(0, Math.round(nowMs - time));
  return [...state.clusters.values()]
    .filter(({ config }) => config.backupArchiveId !== undefined)
    .map(({ name: cluster }) => {
      const {
        report = null,
        restorableAt = null,
        checks = NO_FINDINGS,
      } = state.backups?.get(cluster) ?? {};
      const { damage, retentionError, sampledAt, verifiedAt } = checks;
      const ageMs = getAge(restorableAt);
      const isStale = report === null || ageMs === null || ageMs > report.maxAgeMs;
      return {
        cluster,
        isStale,
        ageMs,
        report,
        damage,
        retentionError,
        sampleAgeMs: getAge(sampledAt),
        verificationAgeMs: getAge(verifiedAt),
        canFence: canFence(state, cluster, isAdmin),
      };
    });
}
