import type { BackupStatus } from '@undermoon/broker-api/client';
import { formatDuration } from '@undermoon/runtime';

import { createProblem, type Problem } from './problem.ts';

/** The location comes from an archiver, and the fix is pasted into a shell. */
const PLAIN_LOCATION = /^[\w/][\w/:.@-]*$/;

/** Warns about a backup. It does not make the cluster unhealthy, so no operation waits for a backup. */
export function findBackupWarnings(backup: BackupStatus): Problem[] {
  return [...findStaleness(backup), ...findDamage(backup), ...findRetentionFailure(backup)];
}

function findStaleness(backup: BackupStatus): Problem[] {
  const { cluster, isStale, ageMs, report } = backup;
  if (!isStale) return [];
  const state = ageMs === null ? 'has no restorable point yet' : `is ${formatDuration(ageMs)} old`;
  const cause = report?.error ? `; the archiver's last error: ${trimPeriod(report.error)}` : '';
  const location = formatLocation(backup);
  const start =
    report?.mode === 'snapshot'
      ? `Run "undermoon backup snapshot ${cluster} ${location} --key-file <file>" and check its schedule`
      : `Check the archiver's log, or start it with "undermoon backup run ${cluster} ${location} --key-file <file>"`;
  return [
    createProblem('BACKUP_STALE', 'warning', cluster, {
      cluster,
      message: `the backup of cluster ${cluster} ${state}${cause}`,
      fix: `${start}. If you no longer want a backup, run "undermoon cluster config unset ${cluster} backup_archive_id"`,
    }),
  ];
}

function findDamage(backup: BackupStatus): Problem[] {
  const { cluster, damage, report } = backup;
  const [first] = damage;
  if (first === undefined) return [];
  const location = formatLocation(backup);
  const others = damage.length > 1 ? ` (and at least ${damage.length - 1} more)` : '';
  const replay = damage.some(({ needsReplay }) => needsReplay) ? ' --replay' : '';
  const snapshot =
    report?.mode === 'snapshot'
      ? `Take a new backup with "undermoon backup snapshot ${cluster} ${location} --key-file <file>"`
      : 'A running archiver takes new snapshots by itself';
  return [
    createProblem('BACKUP_DAMAGED', 'warning', cluster, {
      cluster,
      message: `the backup of cluster ${cluster} is damaged, so some points cannot be restored: ${trimPeriod(first.message)}${others}`,
      fix: `${snapshot}. "undermoon backup verify ${location}${replay} --key-file <file>" names the objects and the newest intact point. Put them back from a copy and verify again, or let them expire, or run "undermoon backup init ${cluster} <new-location> --force --key-file <file>" and back up to that`,
    }),
  ];
}

function findRetentionFailure({ cluster, retentionError }: BackupStatus): Problem[] {
  if (retentionError === null) return [];
  return [
    createProblem('BACKUP_RETENTION_FAILING', 'warning', cluster, {
      cluster,
      message: `expired backups of cluster ${cluster} are not deleted: ${trimPeriod(retentionError)}`,
      fix: 'Remove the cause, such as a missing s3:DeleteObject permission, or run the archiver without --keep. It tries again every minute, or with the next snapshot',
    }),
  ];
}

function formatLocation({ report }: BackupStatus): string {
  return report && PLAIN_LOCATION.test(report.location) ? report.location : '<location>';
}

function trimPeriod(text: string): string {
  return text.replace(/\.$/, '');
}
